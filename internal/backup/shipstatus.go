package backup

import (
	"cmp"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
)

// Status describes the continuous backup (OS34). Its times are wall times in microseconds, and 0 means none.
type Status struct {
	URL      string // empty without a bucket; the other fields are then zero
	Error    string // why the last attempt has failed, if it has
	Finding  bool   // Error is what the check has found, and the uploads work
	Requests []objstore.RequestCount

	Timeline queend.ID // zero until one has begun
	GapAt    int64     // when records were last lost before they were shipped
	Forked   bool      // another broker writes to the timeline, so this one has stopped

	// Ships is false on a follower, which has none of the following.
	Ships     bool
	Checking  bool  // it has not yet found out what the bucket has, as after a start, so Reaches and BaseAt may be 0 despite a base
	Reaches   int64 // every write that was acknowledged before this can be restored; 0 if the present cannot be
	Lag       int64 // the age of the oldest record that has not been shipped, in microseconds
	BaseAt    int64 // when the newest base was made
	BaseBytes int64

	PassedOver queend.ID // the timeline of another backup that keeps this broker from beginning one, or zero (OS36)
}

// progress is what the jobs tell each other and Status.
type progress struct {
	position position
	base     timeline.Base // the newest that has been checked, without its files
	horizon  int64         // see Horizon
	reached  int64         // the wall time before which all records are in the bucket, or 0
	started  int64         // the wall time from which the lag counts until that is known

	passedOver queend.ID // see Status
	hasRivals  bool      // the last check has found some
	unmendable error     // what the last check has found that no base can mend

	seen      datadir.BaseID // the newest base that this node has known of, also before its start or as a follower
	newest    timeline.Base  // baseJob.newest without its files
	baseFails bool           // the check has found that it cannot be restored
}

// knowsNewest reports whether the bases of the present timeline have been listed.
func (p *progress) knowsNewest() bool {
	return !p.position.ID.IsZero() && p.newest.Timeline == p.position.ID
}

// lacksBase reports whether it is known that the present cannot be restored without a new base.
func (p *progress) lacksBase() bool {
	isUseless := p.baseFails || p.newest.Since < p.position.since
	return p.knowsNewest() && isUseless
}

// lacksSince returns the wall time from which on the bucket may lack records.
func (p *progress) lacksSince() int64 { return cmp.Or(p.reached, p.started) }

// Summary is what a leader tells the other members of the backup (OS8).
type Summary struct {
	LacksSince int64          `json:"lacksSince,omitempty"` // the wall time from which on the bucket may lack records
	LacksBase  bool           `json:"lacksBase,omitempty"`
	Unmendable bool           `json:"unmendable,omitempty"` // the check has found what no base can mend
	Checking   bool           `json:"checking,omitempty"`   // its first check, or one after CheckSoon, has not ended
	Base       datadir.BaseID `json:"base,omitzero"`
}

// Summary takes no lock of the broker.
func (svc *Shipper) Summary() Summary {
	checking := svc.checkWanted.Load() // before the snapshot, which then has the findings
	p := svc.snapshot()
	checking = checking || p.base.Timeline.IsZero()
	return Summary{
		LacksSince: p.lacksSince(), LacksBase: p.lacksBase(), Unmendable: p.unmendable != nil, Base: p.seen,
		Checking: checking && !svc.engine.Tasks.Failing(engine.TaskBackupLog),
	}
}

// Follow lets a follower remember the leader's base.
func (svc *Shipper) Follow(leader Summary) {
	svc.update(func(p *progress) { p.seen = cmp.Or(leader.Base, p.seen) })
}

func (svc *Shipper) update(change func(*progress)) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	change(&svc.progress)
}

func (svc *Shipper) snapshot() (p progress) {
	svc.update(func(now *progress) { p = *now })
	return p
}

// Writing returns the timeline to which the log is shipped, or false while that does not work.
func (svc *Shipper) Writing() (queend.ID, bool) {
	id := svc.snapshot().position.ID
	return id, !id.IsZero() && !svc.engine.Tasks.Failing(engine.TaskBackupLog)
}

// Horizon returns a steady time such that no earlier moment can be restored, or 0. It lies before the window by at least
// a day (OS16).
func (svc *Shipper) Horizon() int64 { return svc.snapshot().horizon }

func (svc *Shipper) noteReached(wall int64) { svc.update(func(p *progress) { p.reached = wall }) }

func (svc *Shipper) noteBase(b timeline.Base) {
	b.Files = nil
	svc.update(func(p *progress) { p.base = b })
}

// notePosition publishes a position, and lets the log before it be dropped.
func (svc *Shipper) notePosition(at position, since queend.LSN) {
	svc.update(func(p *progress) { p.position = at })
	svc.engine.LockedFor(svc.log.user, func() {
		if r, err := svc.readRow(); err == nil && r.Timeline == at.ID {
			svc.engine.SetShipped(max(at.nextKey, since) - 1)
		}
	})
}

func (svc *Shipper) now() (steady int64) {
	svc.engine.LockedFor(engine.TaskBackupBase, func() { steady = svc.engine.Now() })
	return steady
}

func (svc *Shipper) wallNow(job engine.TaskKind) (wall int64) {
	svc.engine.LockedFor(job, func() { wall = svc.engine.WallNow() })
	return wall
}

// Status waits for neither the log nor the bucket.
func (svc *Shipper) Status() Status {
	if !svc.enabled() {
		return Status{}
	}
	failure := svc.engine.Tasks.FirstFailure(engine.TaskBackupLog, engine.TaskBackupBase, engine.TaskBackupCheck)
	s := Status{
		URL: svc.engine.Config.Objects.URL, Requests: svc.engine.Bucket.Counts(), Ships: svc.engine.Plans(),
		Error: failure.Error, Finding: failure.Kind == engine.TaskBackupCheck.String(),
	}
	var r row
	var now int64
	svc.engine.Locked(func() {
		r, _ = svc.readRow() //nolint:errcheck // the log's job reports it
		now = svc.engine.WallNow()
	})
	s.Timeline, s.GapAt, s.Forked = r.Timeline, svc.state.Clock.Wall(r.GapAt), r.Forked
	if !s.Ships {
		return s
	}
	p := svc.snapshot()
	s.PassedOver = p.passedOver
	if p.position.ID == r.Timeline && svc.engine.Log.Durable() < p.position.nextKey {
		p.reached = now
	}
	s.Lag = max(now-cmp.Or(p.reached, p.started, now), 0)
	s.Checking = p.base.Timeline != r.Timeline && !r.Forked
	if p.base.Timeline == r.Timeline && p.base.LSN != 0 {
		s.BaseAt, s.BaseBytes = svc.state.Clock.Wall(p.base.Began), p.base.Bytes
		if p.base.Since == r.Since && !r.Forked && !svc.engine.Tasks.Failing(engine.TaskBackupCheck) {
			s.Reaches, s.Checking = p.reached, p.reached == 0
		}
	}
	return s
}
