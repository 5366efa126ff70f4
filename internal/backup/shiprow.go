package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
)

// row is the value of state.TimelineRow: what every leader must know of the backup.
type row struct {
	Timeline queend.ID `json:"timeline"`
	Owner    queend.ID `json:"owner"` // see store.Store.Owner
	Began    int64     `json:"began"` // the steady time of the record with which the timeline began
	// Since is the record with which the timeline began, or began again after a gap.
	Since  queend.LSN `json:"since"`
	GapAt  int64      `json:"gapAt,omitempty"` // the steady time of the last gap
	Forked bool       `json:"forked,omitempty"`

	Origin timeline.Origin `json:"origin,omitzero"`
	Left   timeline.Origin `json:"left,omitzero"` // the origin of the next timeline, once the state has left this one
}

// sameShipment reports whether the log goes on in the same way under two rows.
func (r *row) sameShipment(other *row) bool {
	return r.Timeline == other.Timeline && r.Since == other.Since && r.Forked == other.Forked
}

var errForked = errors.New(`the bucket has records that this broker has not made, so a copy of its data runs elsewhere, or ran after the copy was made; ` +
	`uploads have stopped: restore from the bucket to get those records, or run "queend bucket new-timeline" to go on without them`)

// readRow returns the zero value if there is no timeline yet. The caller holds the lock.
func (svc *Shipper) readRow() (row, error) { return getRow[row](svc.state, state.TimelineRow) }

// getRow returns the value of a hidden row, or the zero value.
func getRow[T any](s *state.State, key state.Key) (value T, err error) {
	if stored, found := s.Rows.Get(key); found {
		err = json.Unmarshal([]byte(stored.Value), &value)
	}
	return value, err
}

func setRow(s *state.State, rec *state.Record, key state.Key, value any) error {
	text, err := json.Marshal(value)
	if err == nil {
		s.SetHiddenRow(rec, key, string(text))
	}
	return err
}

// commit commits the events that plan adds to a record, given the present row and the LSN of the record.
func (svc *Shipper) commit(job engine.TaskKind, plan func(rec *state.Record, r row, lsn queend.LSN) error) error {
	var err error
	svc.engine.LockedFor(job, func() {
		var r row
		rec := svc.engine.Begin()
		if r, err = svc.readRow(); err == nil {
			err = plan(rec, r, svc.engine.Log.Last()+1)
		}
		if err == nil {
			svc.engine.Commit(rec)
		}
	})
	return err
}

// lastLog names the last log object of a timeline.
type lastLog struct {
	timeline queend.ID
	key      queend.LSN
}

// beginTimeline begins a new timeline if the present row meets a condition. It also succeeds those in over.
func (svc *Shipper) beginTimeline(
	job engine.TaskKind, owner queend.ID, over []lastLog, when func(row) bool,
) (bool, error) {
	var begun bool
	var id queend.ID
	err := svc.commit(job, func(rec *state.Record, r row, lsn queend.LSN) error {
		if begun = when(r); !begun {
			return nil
		}
		id = svc.engine.MintID(rec.Timestamp)
		t := NewTimeline{
			ID: id, Owner: owner, Since: lsn, Origin: r.Left, Adopts: svc.store.Objects.AnyInBucket() != nil,
		}
		switch {
		case r.Timeline.IsZero() && svc.beganEmpty: // with all of its records, it can be restored before it has a base
			t.Since = 1
		case r.Left.Parent.IsZero():
			t.Origin = r.leftAt(0, 0)
		// The log has the records since the restore, so none is left out.
		case r.Left.Restored && svc.engine.Replica == nil:
			t.Since = r.Left.LSN + 1
		default:
			t.Origin.Restored = false
		}
		for _, last := range over {
			t.Origin.Replace(last.timeline, last.key)
		}
		svc.engine.SetShipped(0) // until this record is committed; see target
		return AddTimeline(svc.state, rec, t)
	})
	if begun && err == nil {
		svc.engine.Config.Log.Info("backup: a new timeline begins", "bucket", svc.engine.Config.Objects.URL, "timeline",
			id.String())
	}
	return begun, err
}

// NewTimeline lets a broker that has found a fork upload again. It leaves the old timeline to the other writer.
func (svc *Shipper) NewTimeline(ctx context.Context) (Status, error) {
	if !svc.enabled() {
		return Status{}, engine.Refuse(engine.CodeConflict, "this broker has no bucket: QUEEN_OBJECT_URL is not set")
	}
	owner, err := svc.store.Owner(engine.Request)
	if err != nil {
		return Status{}, err
	}
	var begun bool
	if svc.FindRivals == nil {
		begun, err = svc.beginTimeline(engine.Request, owner, nil, func(r row) bool { return r.Forked })
	} else {
		begun, err = svc.takeOver(ctx, owner)
	}
	if begun && err == nil { // the row has changed, even if the caller stops waiting for it
		svc.engine.Tasks.Report(engine.TaskBackupLog, nil)
		svc.engine.Tasks.Report(engine.TaskBackupBase, nil)
		svc.resumed.Store(true)
	}
	if err == nil {
		err = svc.engine.AwaitAll(ctx)
	}
	if err != nil {
		return Status{}, err
	}
	if !begun {
		return Status{}, engine.Refuse(engine.CodeConflict, "this broker has found no fork, so it keeps its timeline")
	}
	return svc.Status(), nil
}

// takeOver ends a fork of either kind with a timeline that succeeds all in the bucket (OS35).
func (svc *Shipper) takeOver(ctx context.Context, owner queend.ID) (begun bool, err error) {
	if !svc.snapshot().hasRivals && !svc.Status().Forked {
		return false, nil
	}
	err = svc.withLogJob(ctx, func() error { // so the present timeline does not grow meanwhile
		over, err := lastLogs(ctx, svc.engine.Bucket)
		if err != nil {
			svc.engine.Config.Log.Warn("backup: no new timeline has begun", "error", err)
			return engine.Refuse(engine.CodeStorageUnavailable, "the bucket cannot be listed; the cause is in the log")
		}
		hasRivals := svc.snapshot().hasRivals
		begun, err = svc.beginTimeline(engine.Request, owner, over, func(r row) bool { return r.Forked || hasRivals })
		if begun && err == nil {
			svc.update(func(p *progress) { p.hasRivals, p.unmendable = false, nil })
		}
		return err
	})
	return begun, err
}

// lastLogs lists the logs of all timelines that have one.
func lastLogs(ctx context.Context, bucket objstore.Store) (all []lastLog, err error) {
	timelines, err := timeline.All(ctx, bucket)
	if err != nil {
		return nil, err
	}
	for _, t := range timelines {
		last := lastLog{timeline: t.ID}
		err := t.Logs(ctx, timeline.FirstKey, func(e timeline.LogEntry) bool {
			last.key = e.Key
			return true
		})
		if err != nil {
			return nil, err
		}
		if last.key != 0 {
			all = append(all, last)
		}
	}
	return all, nil
}

// noteFork stops all uploads and deletions for good. It must be durable, because the records that prove it will be
// dropped.
func (svc *Shipper) noteFork() error {
	err := svc.commit(svc.log.user, func(rec *state.Record, r row, _ queend.LSN) error {
		r.Forked, r.Left = true, r.leftAt(0, 0)
		if p := &svc.log.position; p.ID == r.Timeline {
			r.Left.LSN = p.nextKey - 1
		}
		return setRow(svc.state, rec, state.TimelineRow, r)
	})
	if err == nil {
		svc.engine.SetShipped(engine.NothingToShip)
	}
	return cmp.Or(err, errForked)
}

// noteGap reports that the log cannot be continued, and begins a new period (OS11).
func (svc *Shipper) noteGap(why error) error {
	svc.engine.Config.Log.Error("backup: the log in the bucket has a gap; later moments can be restored once a new base is complete", "cause", why)
	return svc.beginPeriod(true)
}

// beginPeriod makes the log go on with a new record, and a base due.
func (svc *Shipper) beginPeriod(gap bool) error {
	return svc.commit(svc.log.user, func(rec *state.Record, r row, lsn queend.LSN) error {
		if r.Since = lsn; gap {
			r.GapAt = rec.Timestamp
		}
		return setRow(svc.state, rec, state.TimelineRow, r)
	})
}
