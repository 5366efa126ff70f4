package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
)

// logJob is the state of the job that ships the log.
type logJob struct {
	user     engine.TaskKind // who is shipping; bases and offloading do that too
	probeKey string
	probed   bool
	forked   bool
	recalled bool                // recallLag has run
	hint     *datadir.Shipped    // nil until it is read
	owner    queend.ID           // zero until it is needed
	position position            // has no ID before the first join
	writer   *timeline.LogWriter // nil until it is needed

	// Config.Now, and the bytes that the log had written, when the last shipment began. 0 makes the next one due.
	began    int64
	logBytes uint64
}

// ShipIfDue ships the new records once per interval, and whenever they fill an object (OS8).
func (svc *Shipper) ShipIfDue() error {
	if !svc.enabled() {
		return nil
	}
	ctx := engine.WithTask(svc.engine.Tasks.Context, engine.TaskBackupLog)
	return svc.withLogJob(ctx, func() error {
		j, now := &svc.log, svc.engine.Config.Now()
		switch {
		case svc.resumed.Swap(false):
			j.forked, j.began = false, 0
		case j.forked: // it has been reported, and only an operator can end it
			return errForked
		case !svc.engine.Plans():
			return svc.engine.Tasks.Attempt(engine.TaskBackupLog, func() error { return svc.probe(ctx) })
		case svc.engine.Tasks.Failing(engine.TaskBackupLog) || j.position.ID.IsZero() || j.began == 0:
		case svc.caughtUp():
			return nil
		case svc.hurried.Swap(false):
		case now-j.began < svc.engine.Config.Objects.BackupSeconds*state.Second && svc.engine.Log.Stats().Bytes-j.logBytes < timeline.LogBytes:
			return nil
		}
		return svc.engine.Tasks.Attempt(engine.TaskBackupLog, func() error {
			err := svc.ship(ctx, false)
			j.forked = errors.Is(err, errForked)
			return err
		})
	})
}

// ShipSoon makes the next shipment due.
func (svc *Shipper) ShipSoon() { svc.hurried.Store(true) }

func (svc *Shipper) withLogJob(ctx context.Context, work func() error) error {
	select {
	case svc.shipping <- struct{}{}:
		defer func() { <-svc.shipping }()
		svc.log.user = engine.TaskOf(ctx)
		if !svc.log.recalled && svc.engine.Plans() {
			svc.log.recalled = true
			svc.recallLag()
		}
		defer svc.keepHint()
		return work()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// caughtUp reports whether the bucket has every record, and then notes that the backup reaches the present.
func (svc *Shipper) caughtUp() bool {
	now := svc.wallNow(svc.log.user)
	if svc.engine.Log.Last() >= svc.log.position.nextKey {
		return false
	}
	svc.noteReached(now)
	return true
}

// shipNow is ship for a caller outside the log's job. It returns the position afterwards. A failure makes that job
// due, which then reports it.
func (svc *Shipper) shipNow(ctx context.Context, look bool) (p position, err error) {
	err = svc.withLogJob(ctx, func() error {
		err := svc.ship(ctx, look)
		if err != nil {
			svc.log.began = 0
		}
		p = svc.log.position
		return err
	})
	return p, err
}

// Publish ships all records so far, and returns the timeline. With look, it also finds a fork if it has nothing to ship.
// Once it has succeeded, any copy of this broker that has other records will find a fork.
func (svc *Shipper) Publish(ctx context.Context, look bool) (queend.ID, error) {
	p, err := svc.shipNow(ctx, look)
	return p.ID, err
}

// ship uploads all records so far. With look, it first lists what other writers have added, which otherwise shows
// only when an upload finds its key taken.
func (svc *Shipper) ship(ctx context.Context, look bool) error {
	j := &svc.log
	j.began, j.logBytes = svc.engine.Config.Now(), svc.engine.Log.Stats().Bytes
	// The first timeline waits for a bucket that works, because the log is kept for it. A later one begins at once, so
	// that its start tells a restore from when on there were two histories.
	probeErr := svc.probe(ctx)
	if err := cmp.Or(svc.ownTimeline(ctx, probeErr == nil), probeErr); err != nil {
		return err
	}
	to, err := svc.target(ctx)
	for ; err == nil; to, err = svc.retarget(ctx, to) {
		p := &j.position
		switch {
		case p.ID != to.Timeline:
			err, look = svc.join(ctx, to.row), false
		case look, svc.engine.Config.Now()-p.lookedAt >= restoreTime: // another writer may have taken the next key and deleted it
			err, look = svc.catchUp(ctx, p), false
		case p.nextKey <= to.last:
			err = svc.shipObject(ctx, p, to)
		default:
			svc.noteReached(to.wall)
			return nil
		}
		if err != nil {
			break
		}
		svc.notePosition(*p, to.committedSince())
	}
	return err
}

// ownTimeline begins a timeline unless the row names one of this directory or cluster (OS7).
func (svc *Shipper) ownTimeline(ctx context.Context, mayBeFirst bool) error {
	had := false
	svc.engine.LockedFor(svc.log.user, func() { _, had = svc.state.Rows.Get(state.TimelineRow) })
	tooEarly := !had && !mayBeFirst
	if !svc.log.owner.IsZero() || tooEarly {
		return nil
	}
	if !had {
		if err := svc.checkPrefixIsFree(ctx); err != nil {
			return err
		}
	}
	owner, err := svc.store.Owner(svc.log.user)
	if err != nil {
		return err
	}
	notOwn := func(r row) bool { return r.Timeline.IsZero() || r.Owner != owner }
	if _, err := svc.beginTimeline(svc.log.user, owner, nil, notOwn); err != nil {
		return err
	}
	svc.log.owner = owner
	return nil
}

// target is what a shipment must bring into the bucket.
type target struct {
	row
	last queend.LSN // it is synced, so no crash can give the log another record with this number
	wall int64      // the wall time at which that was the last record
}

func (svc *Shipper) target(ctx context.Context) (to target, err error) {
	svc.engine.LockedFor(svc.log.user, func() {
		to.last, to.wall = svc.engine.Log.Last(), svc.engine.WallNow()
		// The other members may have stopped, so no more may commit.
		if svc.engine.Replica != nil && svc.finishing.Load() {
			to.last = svc.engine.Log.Durable()
		}
		if to.row, err = svc.readRow(); to.Forked {
			svc.engine.SetShipped(engine.NothingToShip)
		}
	})
	if err = cmp.Or(err, svc.engine.Log.Wait(ctx, to.last)); err == nil {
		err = cmp.Or(svc.store.SyncLog(), svc.engine.AwaitSynced(to.last))
	}
	if err == nil && to.Forked {
		err = errForked
	}
	if err == nil && svc.engine.Shipped() < to.committedSince() {
		svc.engine.SetShipped(to.Since - 1)
	}
	return to, err
}

// committedSince returns the first record of the period if that is committed, or else 0. Only then may the position
// advance to it, because members keep that as a hint, also after a change of leader.
func (to *target) committedSince() queend.LSN {
	if to.Since > to.last {
		return 0
	}
	return to.Since
}

// retarget keeps a target unless the row has changed. Under steady load a shipment would otherwise never end.
func (svc *Shipper) retarget(ctx context.Context, to target) (target, error) {
	var r row
	var err error
	svc.engine.LockedFor(svc.log.user, func() { r, err = svc.readRow() })
	if err != nil || r.sameShipment(&to.row) {
		return to, err
	}
	return svc.target(ctx)
}

// shipObject uploads the next object, or moves the position past that of another writer.
func (svc *Shipper) shipObject(ctx context.Context, p *position, to target) error {
	h, data, err := svc.encode(timeline.Header{Timeline: p.ID, Since: to.Since, First: max(p.nextKey, to.Since)}, to.last)
	switch {
	case errors.Is(err, store.ErrNotInLog) && p.lastKey == 0: // the bucket has nothing that a gap could follow
		return svc.beginPeriod(false)
	case errors.Is(err, store.ErrNotInLog):
		return svc.noteGap(fmt.Errorf("record %d: %w", h.First, err))
	case err != nil:
		return err
	}
	switch err := p.CreateLog(ctx, p.nextKey, data); {
	case errors.Is(err, objstore.ErrExists):
		return svc.continueAfter(ctx, p, p.nextKey)
	case err != nil:
		return err
	}
	p.since, p.lastKey, p.nextKey, p.logBytes = h.Since, p.nextKey, h.Last+1, p.logBytes+int64(len(data))
	svc.noteReached(h.LastTime)
	svc.ends.put(p.ID, p.lastKey, logEnd{h.Last, int64(len(data))})
	return nil
}

// encode returns an object with as many records from h.First through last as fit, and its complete header.
func (svc *Shipper) encode(h timeline.Header, last queend.LSN) (_ timeline.Header, data []byte, err error) {
	if svc.log.writer == nil {
		svc.log.writer = timeline.NewLogWriter()
	}
	w := svc.log.writer
	w.Begin()
	var invalid error
	var first, latest int64
	err = svc.store.ReadLog(log.Span{First: h.First, Last: last}, func(lsn queend.LSN, raw []byte) bool {
		rec, err := state.WithoutLocal(raw)
		if err == nil {
			latest, err = state.RecordTimestamp(rec)
		}
		first, invalid = cmp.Or(first, latest), err
		h.Last = lsn
		return err == nil && w.Add(rec)
	})
	if err = cmp.Or(err, invalid); err != nil {
		return h, nil, err
	}
	h.Format = uint16(svc.engine.Format())
	h.FirstTime, h.LastTime = svc.state.Clock.Wall(first), svc.state.Clock.Wall(latest)
	data, err = w.Finish(h)
	return h, data, err
}
