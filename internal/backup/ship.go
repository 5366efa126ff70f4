package backup

import (
	"context"
	"sync"
	"sync/atomic"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// The code in ship*.go keeps the continuous backup in a bucket (OS8 to OS16). One job uploads the log (shiplog.go).
// Another uploads a base now and then (shipbase.go), checks that the bucket still has it (shipcheck.go), and deletes
// what has expired (shipprune.go). No request waits for either.
//
// More than one writer may be at work: a leader that does not know yet that it is deposed, or a broker that was
// started from a copy of the directory. The bucket decides between them, because each creates the next log object
// only if its key is free. The loser compares that object with its own records (shipposition.go).

// Shipper runs the two jobs. In a cluster, only the leader uploads.
type Shipper struct {
	engine *engine.Engine
	state  *state.State
	store  *store.Store

	// FindRivals returns the timelines that keep a restore from choosing this broker's. It is nil unless the broker
	// relies on that choice (OS36). Only the check calls it.
	FindRivals func(context.Context, timeline.Timeline) ([]queend.ID, error)

	shipping chan struct{} // is full while log is in use; a caller can give up waiting for it
	log      logJob
	resumed  atomic.Bool // NewTimeline has ended the pause of the log's job

	beganEmpty bool // it is a single node whose directory had no record at the start

	hurried     atomic.Bool // see ShipSoon
	checkWanted atomic.Bool // see CheckSoon
	finishing   atomic.Bool // Finish has begun
	ends        logEnds

	basing chan struct{} // is full while base is in use
	base   baseJob

	mu       sync.Mutex // is never held while another lock is taken
	progress progress
}

// NewShipper returns a Shipper. Without a bucket it does nothing.
func NewShipper(e *engine.Engine, st *store.Store) *Shipper {
	return &Shipper{
		engine: e, state: e.State, store: st, shipping: make(chan struct{}, 1), basing: make(chan struct{}, 1),
	}
}

func (svc *Shipper) enabled() bool { return svc.engine.Bucket != nil }

// lacksSetting reports whether the broker has no bucket, and was not told to do without one.
func (svc *Shipper) lacksSetting() bool { return !svc.enabled() && !svc.engine.Config.Objects.Off }

// Lead notes that this broker begins to plan, and with that to ship.
func (svc *Shipper) Lead() {
	now := svc.wallNow(engine.Request)
	svc.update(func(p *progress) { p.started = now })
	begun := false
	svc.engine.Locked(func() {
		if _, begun = svc.state.Rows.Get(state.TimelineRow); !begun { // a timeline needs no record from before it
			svc.engine.SetShipped(engine.NothingToShip)
		} else if svc.engine.Shipped() == engine.NothingToShip { // the last leader's report may be older than the row
			svc.engine.SetShipped(0)
		}
	})
	if err := svc.checkSetting(); err != nil { // the backup has begun since this member has started
		svc.engine.Tasks.Report(engine.TaskBackupLog, err)
	} else if begun && svc.lacksSetting() {
		svc.engine.Config.Log.Warn("backup: this copy of another broker's data uploads nothing without QUEEN_OBJECT_URL")
	}
}

// probe checks once that the bucket works, and that it refuses to create a key twice (OS6). Followers do that too,
// so that a wrong setting shows before they lead.
func (svc *Shipper) probe(ctx context.Context) error {
	if svc.log.probed {
		return nil
	}
	if svc.log.probeKey == "" { // the same for every attempt, so that failed ones leave one object at most
		svc.log.probeKey = "probe/" + svc.engine.NewID(svc.log.user).String()
	}
	err := objstore.Probe(ctx, svc.engine.Bucket, svc.log.probeKey)
	svc.log.probed = err == nil
	return err
}
