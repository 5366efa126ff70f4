package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
)

// position is the end of the log in the bucket, as far as this broker knows.
type position struct {
	timeline.Timeline
	since    queend.LSN // of the last object
	lastKey  queend.LSN // of the last object, or 0
	nextKey  queend.LSN
	logBytes int64 // of the objects from the newest base on, at the time of join, and of all later ones
	lookedAt int64 // Config.Now when the objects from nextKey on were last listed
}

// join finds the position in the timeline of a row.
func (svc *Shipper) join(ctx context.Context, r row) error {
	t := timeline.Timeline{Store: svc.engine.Bucket, ID: r.Timeline}
	owner, err := svc.describeOwner(ctx, r)
	if err != nil {
		return err
	}
	hint := svc.hint()
	wasThere := hint.Base.Timeline == t.ID
	if wasThere {
		if _, err := t.Owner(ctx); errors.Is(err, timeline.ErrMissing) {
			svc.reportLoss("the OWNER")
		} else if err != nil && !errors.Is(err, timeline.ErrDamaged) { // the check replaces a damaged one
			return err
		}
	}
	if err := t.Claim(ctx, owner); err != nil {
		return err
	}
	newest, err := newestBase(ctx, t)
	if err != nil {
		return err
	}
	p := position{Timeline: t, nextKey: max(newest.Log, timeline.FirstKey)}
	if err := svc.catchUp(ctx, &p); err != nil {
		return err
	}
	if wasThere && hint.LSN >= max(p.nextKey, r.Since) {
		svc.reportLoss("the end of the log")
	}
	if p.lastKey == 0 && newest.Log != 0 {
		if err := svc.mustHave(ctx, newest.LSN); errors.Is(err, errForked) {
			return svc.noteFork()
		} else if err != nil {
			return err
		}
		if err := svc.noteGap(errors.New("the log after the newest base has been deleted from the bucket")); err != nil {
			return err
		}
	}
	svc.log.position = p
	return nil
}

// describeOwner returns the OWNER of a row's timeline. It fails for a wrong bucket, which would look right with one.
func (svc *Shipper) describeOwner(ctx context.Context, r row) (owner timeline.Owner, err error) {
	began := time.UnixMicro(svc.state.Clock.Wall(r.Began)).UTC()
	owner = timeline.Owner{ID: r.Owner, Cluster: svc.engine.Replica != nil, Began: began, Origin: r.Origin}
	if !owner.Cluster {
		if owner.Directory, err = filepath.Abs(svc.engine.Config.Dir); err != nil {
			return owner, err
		}
	}
	return owner, svc.checkOffloaded(ctx)
}

// catchUp moves a position past the objects that others have written.
func (svc *Shipper) catchUp(ctx context.Context, p *position) error {
	var last queend.LSN
	var size int64
	now := svc.engine.Config.Now()
	err := p.Logs(ctx, p.nextKey, func(e timeline.LogEntry) bool {
		last, size = e.Key, size+e.Size
		return true
	})
	if err == nil && last != 0 {
		err = svc.continueAfter(ctx, p, last)
	}
	if err == nil {
		p.logBytes, p.lookedAt = p.logBytes+size, now
	}
	return err
}

// continueAfter moves a position past an object that this broker is not known to have written (OS10). If the
// object cannot be compared with its own log, its records must not follow directly, so it begins a new period.
func (svc *Shipper) continueAfter(ctx context.Context, p *position, key queend.LSN) error {
	object, err := p.ReadLog(ctx, key)
	next := key + 1 // every writer chooses this after a damaged object
	if err == nil {
		next, err = object.Last+1, svc.compare(ctx, &object)
	} else if errors.Is(err, timeline.ErrDamaged) { // its key still proves that a record with this number was made
		err = cmp.Or(svc.mustHave(ctx, key), err)
	}
	switch {
	case errors.Is(err, errForked):
		return svc.noteFork()
	case errors.Is(err, timeline.ErrDamaged), errors.Is(err, store.ErrNotInLog):
		err = svc.noteGap(err)
	}
	if err == nil {
		p.since, p.lastKey, p.nextKey = object.Since, key, next
		svc.noteReached(object.LastTime)
	}
	return err
}

// mustHave returns errForked if the log ends before a record that has been seen in the bucket. A leader that is
// confirmed after that has every committed record, and a deposed one gets another error.
func (svc *Shipper) mustHave(ctx context.Context, lsn queend.LSN) error {
	if err := svc.engine.AwaitAll(ctx); err != nil {
		return err
	}
	if lsn > svc.engine.Log.Durable() {
		return errForked
	}
	return nil
}

// compare returns errForked unless an object has records of this broker's log. If the log has dropped some, the last
// one is enough, because its timestamp and contents depend on all that came before.
func (svc *Shipper) compare(ctx context.Context, object *timeline.Log) error {
	if err := svc.mustHave(ctx, object.Last); err != nil {
		return err
	}
	records, err := object.Records()
	if err != nil {
		return err
	}
	for _, from := range []queend.LSN{object.First, object.Last} {
		same := true
		err = svc.store.ReadLog(log.Span{First: from, Last: object.Last}, func(lsn queend.LSN, raw []byte) bool {
			rec, err := state.WithoutLocal(raw)
			same = err == nil && bytes.Equal(rec, records[lsn-object.First])
			return same
		})
		if !same {
			return errForked
		}
		if !errors.Is(err, store.ErrNotInLog) {
			return err
		}
	}
	return fmt.Errorf("the bucket ends with record %d, and this broker has gone on without it, or from a snapshot: %w", object.Last, err)
}
