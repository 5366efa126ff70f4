package backup

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// An object goes in two steps. It is retired once the bucket has the records that have made it unused, and deleted once
// the bucket has no base from before that (OS28, OS29). More than a day lies between the two. In that time a copy of
// this broker finds that it has other records, and leaves its mark (OS31).

const (
	cleanupInterval = state.Hour
	// deletionsPerRound bounds how long ago the marks were read when an object is deleted.
	deletionsPerRound = 256
)

// cleaned is what the last complete cleanup has seen. Another is due when any of it changes.
type cleaned struct {
	at       int64 // a value of Config.Now
	timeline queend.ID
	forked   bool
	horizon  int64
}

// Kept describes the objects that wait to be deleted only because another broker uses them.
type Kept struct {
	Bytes int64
	Marks []string // the keys of the marks of others, also while nothing waits
}

func (svc *Offloader) cleanUpIfDue(now int64) error {
	none := false
	svc.engine.LockedFor(engine.TaskOffload, func() { none = svc.state.Objects.Len() == 0 })
	if none {
		svc.noteKept(Kept{})
		return nil
	}
	l, err := svc.lineage()
	seen := cleaned{svc.cleaned.at, l.Timeline, l.Forked, svc.shipper.Horizon()}
	if err != nil || seen == svc.cleaned && now-seen.at < cleanupInterval {
		return err
	}
	done, err := svc.cleanUp(seen.horizon)
	if seen.at = now; done && err == nil {
		svc.cleaned = seen
	}
	return err
}

// cleanUp reports whether nothing is left to do for now.
func (svc *Offloader) cleanUp(horizon int64) (done bool, err error) {
	var unused []queend.FileID
	svc.eachObject(func(o *state.Object) bool {
		if o.Runs == 0 && o.RetiredAt == 0 {
			unused = append(unused, o.Number)
		}
		return true
	})
	_, unpublished := svc.shipper.Publish(engine.WithTask(svc.engine.Tasks.Context, engine.TaskOffload), true)
	l, err := svc.lineage()
	if err != nil || unpublished != nil && !l.Forked {
		return false, cmp.Or(err, unpublished)
	}
	shared, err := l.Mark(svc.engine.Tasks.Context, svc.engine.Bucket)
	if err != nil || unpublished != nil { // after a fork, the mark is all that it writes
		return true, err
	}
	for some := range slices.Chunk(unused, runsPerRecord) {
		svc.change(some, func(o *state.ObjectInfo, now int64) { o.RetiredAt = now })
	}
	return svc.deleteRetired(&l, shared, horizon)
}

// deleteRetired deletes the objects that were retired before the horizon, and that no other broker uses.
func (svc *Offloader) deleteRetired(l *Lineage, shared Sharing, horizon int64) (done bool, err error) {
	var due []state.ObjectInfo
	kept := Kept{Marks: shared.Marks}
	svc.eachObject(func(o *state.Object) bool {
		switch {
		case o.RetiredAt == 0 || o.RetiredAt >= horizon:
		case o.Number <= shared.Through:
			kept.Bytes += o.Bytes
		case len(due) < deletionsPerRound:
			due = append(due, o.ObjectInfo)
		}
		return true
	})
	svc.noteKept(kept)
	for _, o := range due {
		if !l.Includes(o.Timeline) { // it came with a backup file, and only a copy from an unfinished upload is this broker's
			o.Timeline = l.Timeline
		}
		if err := svc.engine.Bucket.Delete(svc.engine.Tasks.Context, store.ObjectKey(&o)); err != nil {
			return false, err
		}
		svc.engine.LockedFor(engine.TaskOffload, func() {
			rec := svc.engine.Begin()
			rec.Add(&state.ObjectGone{Number: o.Number})
			svc.engine.Commit(rec)
		})
	}
	return len(due) < deletionsPerRound, nil
}

func (svc *Offloader) noteKept(kept Kept) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.kept = kept
}
