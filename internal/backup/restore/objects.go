package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"queend"
	"queend/internal/backup"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/state"
	"queend/internal/store"
)

// The source of a restore deletes the objects with offloaded messages once it no longer needs them. A state that has
// messages only there therefore gets its timeline from the restore, and not at its first start. That timeline has copies
// of the objects, or adopts them (OS31). A broker that resumes starts at once, so the adoption is left to it.

// Objects describes what a restore has done about the offloaded messages that are only in the bucket. It is zero if there
// are none.
type Objects struct {
	Timeline queend.ID // that the restore has begun, if it has
	Count    int
	Bytes    int64
	Missing  int         // of those that stay where they are
	Adopted  []queend.ID // the timelines in which those may be

	mark   timeline.Mark // in source, if they were taken over
	source queend.ID
}

// eventsPerRecord bounds the records that change objects.
const eventsPerRecord = 500

// ownObjects makes the state independent of the source's deletions. It notes in r.objects what it may have written.
func (r *restorer) ownObjects(ctx context.Context, rebuild *store.Rebuild, route *route, at timeline.Origin) error {
	// The source may have uploaded files of the base. After a take-over nobody else would delete those objects.
	var sources []queend.ID
	if r.TakeOver || r.Resume {
		for l := &route.leg; l != nil; l = l.next {
			sources = append(sources, l.Timeline)
		}
	}
	adopted := func(o *state.Object) bool { return slices.Contains(sources, o.Timeline) }
	if err := rebuild.Objects.RetireFiles(adopted); err != nil {
		return err
	}
	if rebuild.Objects.AnyInBucket() == nil {
		return forgetUnused(rebuild)
	}
	if r.Resume {
		return r.countMissing(ctx, rebuild)
	}
	owner, err := r.newOwner(rebuild)
	if err != nil {
		return err
	}
	owner.Origin = at
	r.objects = Objects{Timeline: rebuild.Engine.MintID(owner.Began.UnixMicro())}
	begin := r.copyObjects
	if r.TakeOver {
		begin = r.adoptObjects
	}
	err = begin(ctx, rebuild, &owner)
	if err == nil {
		err = r.timeline(r.objects.Timeline).Claim(ctx, owner)
	}
	if objstore.IsDenied(err) {
		return fmt.Errorf("the restored state has offloaded messages, so the restore needs the right to write to the bucket: %w", err)
	}
	return err
}

// newOwner gives the directory its file OWNER.
func (r *restorer) newOwner(rebuild *store.Rebuild) (owner timeline.Owner, err error) {
	owner.Began = r.Now().UTC()
	if owner.Directory, err = filepath.Abs(cmp.Or(r.Home, r.Dir)); err != nil {
		return owner, err
	}
	owner.ID, err = (&datadir.Dir{Path: r.Dir}).Owner(func() queend.ID { return rebuild.Engine.MintID(owner.Began.UnixMicro()) })
	return owner, err
}

// needed lists the objects that are only in the bucket, and counts them in r.objects.
func (r *restorer) needed(rebuild *store.Rebuild) []state.ObjectInfo {
	objects := rebuild.Objects.InBucket()
	for i := range objects {
		r.objects.Count, r.objects.Bytes = r.objects.Count+1, r.objects.Bytes+objects[i].Bytes
	}
	return objects
}

// copyObjects begins a timeline that has copies of the objects in use.
func (r *restorer) copyObjects(ctx context.Context, rebuild *store.Rebuild, owner *timeline.Owner) error {
	sources := r.needed(rebuild)
	copies := slices.Clone(sources)
	r.advance(func(p *Progress) { *p = Progress{Copying: true, Total: r.objects.Bytes} })
	// A failure lets the running copies end, so that none arrives after Discard.
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(downloads)
	for i := 0; i < len(copies) && failed.Err() == nil; i++ {
		copies[i].Timeline = r.objects.Timeline
		group.Go(func() error { return r.copyObject(ctx, &sources[i], &copies[i]) })
	}
	if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
		return err
	}
	absent, err := store.AbsentObjects(ctx, r.bucket, copies)
	if err != nil {
		return err
	} else if len(absent) > 0 {
		i := slices.Index(copies, absent[0])
		return errLost(&sources[i], fmt.Sprintf("does not have its %d bytes", sources[i].Bytes))
	}
	if err := applyEach(rebuild, copies, func(o state.ObjectInfo) state.Event { return &state.ObjectSet{ObjectInfo: o} }); err != nil {
		return err
	}
	if err := forgetUnused(rebuild); err != nil {
		return err
	}
	return r.addTimeline(rebuild, owner)
}

func (r *restorer) copyObject(ctx context.Context, from, to *state.ObjectInfo) error {
	err := r.bucket.Copy(ctx, store.ObjectKey(from), store.ObjectKey(to))
	if errors.Is(err, objstore.ErrNotFound) {
		return errLost(from, "is missing")
	} else if err == nil {
		r.advance(func(p *Progress) { p.Bytes += from.Bytes })
	}
	return err
}

func errLost(o *state.ObjectInfo, why string) error {
	return fmt.Errorf("%w: the object %s with offloaded messages %s; put it back if you can. Otherwise, once its broker is gone for good, a restore with -take-over gives all other messages",
		timeline.ErrDamaged, store.ObjectKey(o), why)
}

// adoptObjects begins a timeline that uses the objects where they are, and will delete them.
func (r *restorer) adoptObjects(ctx context.Context, rebuild *store.Rebuild, owner *timeline.Owner) error {
	if err := r.addTimeline(rebuild, owner); err != nil {
		return err
	}
	lineage, err := backup.ReadLineage(rebuild.Engine.State)
	if err != nil {
		return err
	}
	for _, a := range lineage.Ancestors {
		r.objects.Adopted = append(r.objects.Adopted, a.Timeline)
	}
	parent := lineage.Ancestors[len(lineage.Ancestors)-1]
	r.objects.source = parent.Timeline
	r.objects.mark = timeline.Mark{Through: parent.Through, User: parent.Heir}
	if _, err := lineage.Mark(ctx, r.bucket); err != nil {
		return err
	}
	return r.countMissing(ctx, rebuild)
}

// countMissing looks for the objects in use in the listings of their folders.
func (r *restorer) countMissing(ctx context.Context, rebuild *store.Rebuild) error {
	needed := r.needed(rebuild)
	if r.Drill {
		return r.countUnreadable(ctx, needed)
	}
	absent, err := store.AbsentObjects(ctx, r.bucket, needed)
	r.objects.Missing = len(absent)
	return err
}

// countUnreadable reads the last byte of each object, and asks for one more to see that it is the last.
func (r *restorer) countUnreadable(ctx context.Context, objects []state.ObjectInfo) error {
	var unreadable atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(aheadObjects)
	for i := range objects {
		group.Go(func() error {
			end, err := r.bucket.GetRange(ctx, store.ObjectKey(&objects[i]), objects[i].Bytes-1, 2)
			if !isAnswer(err) {
				return err
			}
			if len(end) != 1 {
				unreadable.Add(1)
			}
			return nil
		})
	}
	err := group.Wait()
	r.objects.Missing = int(unreadable.Load())
	return err
}

func (r *restorer) addTimeline(rebuild *store.Rebuild, owner *timeline.Owner) error {
	rec := state.NewRecord(rebuild.Engine.State.LastTimestamp)
	t := backup.NewTimeline{ID: r.objects.Timeline, Owner: owner.ID, Adopts: r.TakeOver}
	t.Origin, t.Since = owner.Origin, owner.Origin.LSN+1
	if err := backup.AddTimeline(rebuild.Engine.State, rec, t); err != nil {
		return err
	}
	return rebuild.Add(rec)
}

// forgetUnused leaves the objects without runs to the source. The restored broker would otherwise adopt them, and its mark
// would keep the source from deleting them.
func forgetUnused(rebuild *store.Rebuild) error {
	var unused []queend.FileID
	for o := range rebuild.Engine.State.Objects.All() {
		if o.Runs == 0 {
			unused = append(unused, o.Number)
		}
	}
	return applyEach(rebuild, unused, func(number queend.FileID) state.Event { return &state.ObjectGone{Number: number} })
}

// applyEach applies an event for each item.
func applyEach[T any](rebuild *store.Rebuild, items []T, event func(T) state.Event) error {
	for some := range slices.Chunk(items, eventsPerRecord) {
		rec := state.NewRecord(rebuild.Engine.State.LastTimestamp)
		for _, item := range some {
			rec.Add(event(item))
		}
		if err := rebuild.Add(rec); err != nil {
			return err
		}
	}
	return nil
}

// Discard deletes what a restore has written to the bucket, because its directory will not be used. It goes on after ctx
// has ended, which may be the reason, but gives up at its first failure.
func (o *Objects) Discard(ctx context.Context, bucket objstore.Store) error {
	if o.Timeline.IsZero() {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	source := timeline.Timeline{Store: bucket, ID: o.source}
	if o.mark.Through != 0 {
		if err := source.RemoveMark(ctx, o.mark); err != nil {
			return fmt.Errorf("the bucket may still have the mark %s, which you can delete: %w", source.MarkKey(o.mark), err)
		}
	}
	if err := removeTimeline(ctx, timeline.Timeline{Store: bucket, ID: o.Timeline}); err != nil {
		return fmt.Errorf("the bucket may still have the folder %s/, which you can delete: %w", o.Timeline, err)
	}
	return nil
}

// removeTimeline deletes only what exists, so that it does not fail if the credentials could write nothing.
func removeTimeline(ctx context.Context, t timeline.Timeline) error {
	if err := t.Unclaim(ctx); err != nil {
		return err
	}
	copies, err := t.Objects(ctx)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(downloads)
	for name := range copies {
		group.Go(func() error { return t.Store.Delete(ctx, t.ObjectKey(name)) })
	}
	return group.Wait()
}
