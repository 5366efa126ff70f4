package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"queend"
	"queend/internal/backup"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/internal/store"
)

// replay applies the log after a base, and finishes the directory.
func (r *restorer) replay(ctx context.Context, rebuild *store.Rebuild, route *route) (res Result, err error) {
	r.source, res.AtEnd = route.leg.History, true
	for l := &route.leg; l != nil && res.AtEnd && err == nil; l = l.next {
		res.AtEnd, err = r.applyLog(ctx, rebuild, l)
	}
	if res.Time = reached(rebuild); errors.Is(err, timeline.ErrDamaged) || errors.Is(err, errGap) || errors.Is(err, datadir.ErrDamaged) {
		unreachable := &Unreachable{Cause: err}
		if rebuild.Engine.Log.Last() != 0 { // the empty base is no moment
			unreachable.Last = res.Time
		}
		err = unreachable
	}
	if err == nil {
		res.LSN, res.Digest, err = rebuild.Checkpointer.Digest(ctx)
	}
	if err == nil {
		if pending, _ := rebuild.Engine.State.SpoolPartitions(); pending != nil {
			res.Spooled = int64(pending.Retained())
		}
		err = r.leave(ctx, rebuild, route, r.origin(&res))
	}
	if err != nil {
		err = errors.Join(err, rebuild.Abandon())
	} else {
		err = rebuild.Finish()
	}
	if err != nil {
		return Result{}, errors.Join(err, r.objects.Discard(ctx, r.Bucket))
	}
	res.Objects = r.objects
	return res, nil
}

// leave adds the records with which the restored state leaves its source. The first one says where (OS35).
func (r *restorer) leave(ctx context.Context, rebuild *store.Rebuild, route *route, at timeline.Origin) error {
	rec := state.NewRecord(rebuild.Engine.State.LastTimestamp)
	if err := backup.Leave(rebuild.Engine.State, rec, at); err != nil {
		return err
	}
	if !r.Resume {
		rebuild.Engine.State.SetHiddenRow(rec, state.HoldRow, "true")
	}
	if err := rebuild.Add(rec); err != nil {
		return err
	}
	return r.ownObjects(ctx, rebuild, route, at)
}

// reached returns the time of the last record that has been applied.
func reached(rebuild *store.Rebuild) time.Time {
	return instant(rebuild.Engine.State.Clock.Wall(rebuild.Engine.State.LastTimestamp))
}

// applyLog applies the records of a leg up to the moment, and reports whether the leg has ended before a later one. It
// follows the objects by their keys, so it notices one that is missing.
func (r *restorer) applyLog(ctx context.Context, rebuild *store.Rebuild, l *leg) (atEnd bool, err error) {
	next := l.firstKey
	first, _ := slices.BinarySearchFunc(l.logs, next, func(e timeline.LogEntry, key queend.LSN) int {
		return cmp.Compare(e.Key, key)
	})
	for read := range readAhead(ctx, r.timeline(l.Timeline), l.logs[first:]) {
		switch last := rebuild.Engine.Log.Last(); {
		case l.endsAt(last):
			return true, nil
		case reached(rebuild).Equal(r.To):
			return false, nil
		case read.key < next: // left by a writer that has lost a race
			continue
		case read.key > last+1:
			return false, errMissing(last + 1)
		case errors.Is(read.err, timeline.ErrDamaged) && read.followedAt != 0 && read.followedAt <= last+1:
			continue // the base has all of its records
		case read.err != nil:
			return false, read.err
		case read.log.Since != l.since:
			return false, errGap
		}
		if done, err := r.applyObject(rebuild, l, &read.log); done || err != nil {
			return false, err
		}
		next = read.log.Last + 1
		r.advance(func(p *Progress) { p.Reached = reached(rebuild) })
	}
	known := l.through
	if l.next == nil && len(l.bases) > 0 {
		known = l.bases[len(l.bases)-1].LSN
	}
	if last := rebuild.Engine.Log.Last(); last < known { // the log once went further
		if reached(rebuild).Equal(r.To) {
			return false, nil
		}
		return false, errMissing(last + 1)
	}
	return true, ctx.Err()
}

func errMissing(lsn queend.LSN) error {
	return fmt.Errorf("%w: the log object with record %d is missing", timeline.ErrDamaged, lsn)
}

// applyObject applies the new records of an object, and reports whether it has found one after the moment.
func (r *restorer) applyObject(rebuild *store.Rebuild, l *leg, object *timeline.Log) (done bool, err error) {
	if object.Last <= rebuild.Engine.Log.Last() {
		return false, nil
	}
	records, err := object.Records()
	if err != nil {
		return false, err
	}
	for _, rec := range records[rebuild.Engine.Log.Last()+1-object.First:] {
		if l.endsAt(rebuild.Engine.Log.Last()) {
			break
		}
		timestamp, err := state.RecordTimestamp(rec)
		if err != nil {
			return false, fmt.Errorf("%w: %w", timeline.ErrDamaged, err)
		}
		if !r.To.IsZero() && rebuild.Engine.State.Clock.Wall(timestamp) > r.To.UnixMicro() {
			return true, nil
		}
		// Without the copy, one message in a tail would keep the whole object in memory.
		if err := rebuild.Apply(slices.Clone(rec)); err != nil {
			return false, err
		}
		r.source = l.History
	}
	return false, nil
}

// readLog is the result of reading a log object.
type readLog struct {
	key        queend.LSN
	followedAt queend.LSN // the next key in the listing, or 0
	log        timeline.Log
	err        error
}

// The limits of the objects that are read at once. Most are small, so their latency would dominate.
const (
	aheadObjects = 32
	aheadBytes   = 16 << 20
)

// readAhead yields log objects in order, and reads them in batches.
func readAhead(ctx context.Context, t timeline.Timeline, logs []timeline.LogEntry) iter.Seq[*readLog] {
	return func(yield func(*readLog) bool) {
		for len(logs) > 0 {
			var batch []*readLog
			var reading sync.WaitGroup
			for size := int64(0); len(logs) > 0 && len(batch) < aheadObjects && size < aheadBytes; {
				read := &readLog{key: logs[0].Key}
				if batch, size, logs = append(batch, read), size+logs[0].Size, logs[1:]; len(logs) > 0 {
					read.followedAt = logs[0].Key
				}
				reading.Go(func() { read.log, read.err = t.ReadLog(ctx, read.key) })
			}
			reading.Wait()
			for _, read := range batch {
				if !yield(read) {
					return
				}
			}
		}
	}
}
