package ship

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/state"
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
}

var errForked = errors.New(`the bucket has records that this broker has not made, so a copy of its data runs elsewhere, or ran after the copy was made; ` +
	`uploads have stopped: restore from the bucket to get those records, or run "queend bucket new-timeline" to go on without them`)

// readRow returns the zero value if there is no timeline yet. The caller holds the lock.
func (svc *Service) readRow() (r row, err error) {
	if stored, found := svc.State.Rows.Get(state.TimelineRow); found {
		err = json.Unmarshal([]byte(stored.Value), &r)
	}
	return r, err
}

// changeRow commits the row as change leaves it, unless that returns false. change gets the LSN and the
// timestamp of the record.
func (svc *Service) changeRow(change func(r *row, lsn queend.LSN, now int64) bool) error {
	err := svc.RequireFormat(state.FormatKeyed)
	if err != nil {
		return err
	}
	svc.Locked(func() {
		var r row
		var value []byte
		rec := svc.Begin()
		if r, err = svc.readRow(); err != nil || !change(&r, svc.Log.Last()+1, rec.Timestamp) {
			return
		}
		if value, err = json.Marshal(r); err == nil {
			svc.State.SetHiddenRow(rec, state.TimelineRow, string(value))
			svc.Commit(rec)
		}
	})
	return err
}

// beginTimeline begins a new timeline if the present row meets a condition.
func (svc *Service) beginTimeline(owner queend.ID, when func(row) bool) (begun bool, err error) {
	var id queend.ID
	err = svc.changeRow(func(r *row, lsn queend.LSN, now int64) bool {
		if begun = when(*r); begun {
			id = svc.MintID(now)
			*r = row{Timeline: id, Owner: owner, Began: now, Since: lsn}
			svc.SetShipped(lsn - 1)
		}
		return begun
	})
	if begun && err == nil {
		svc.Config.Log.Info("backup: a new timeline begins", "bucket", svc.Config.Objects.URL, "timeline", id.String())
	}
	return begun, err
}

// NewTimeline lets a broker that has found a fork upload again. It leaves the old timeline to the other writer.
func (svc *Service) NewTimeline(ctx context.Context) (Status, error) {
	if !svc.enabled() {
		return Status{}, engine.Refuse(engine.CodeConflict, "this broker has no bucket: QUEEN_OBJECT_URL is not set")
	}
	owner, err := svc.store.Owner()
	if err != nil {
		return Status{}, err
	}
	begun, err := svc.beginTimeline(owner, func(r row) bool { return r.Forked })
	if begun && err == nil { // the row has changed, even if the caller stops waiting for it
		svc.Report(engine.JobBackupLog, nil)
		svc.Report(engine.JobBackupBase, nil)
		svc.resumed.Store(true)
	}
	if err == nil {
		err = svc.AwaitAll(ctx)
	}
	if err != nil {
		return Status{}, err
	}
	if !begun {
		return Status{}, engine.Refuse(engine.CodeConflict, "this broker has found no fork, so it keeps its timeline")
	}
	return svc.Status(), nil
}

// noteFork stops all uploads and deletions for good. It must be durable, because the records that prove it will be
// dropped.
func (svc *Service) noteFork() error {
	err := svc.changeRow(func(r *row, _ queend.LSN, _ int64) bool {
		r.Forked = true
		return true
	})
	if err == nil {
		svc.SetShipped(engine.NothingToShip)
	}
	return cmp.Or(err, errForked)
}

// noteGap reports that the log cannot be continued, and begins a new period (OS11).
func (svc *Service) noteGap(why error) error {
	svc.Config.Log.Error("backup: the log in the bucket has a gap; later moments can be restored once a new base is complete", "cause", why)
	return svc.beginPeriod(true)
}

// beginPeriod makes the log go on with a new record, and a base due.
func (svc *Service) beginPeriod(gap bool) error {
	return svc.changeRow(func(r *row, lsn queend.LSN, now int64) bool {
		if r.Since = lsn; gap {
			r.GapAt = now
		}
		svc.SetShipped(lsn - 1)
		return true
	})
}
