package backup

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

var errNoBucket = errors.New(
	"only a bucket can replace the files in cold/ of a cluster; set QUEEN_OBJECT_URL on all members")

// RewriteErased replaces the objects that hold removed messages of the partitions that an erasure covers (OS41). It
// tells note how many it has searched. Objects that are made meanwhile have none, because the messages are already
// removed.
func (svc *Offloader) RewriteErased(erased store.Redactor, note func(done, total int)) error {
	var numbers []queend.FileID
	svc.running.Lock() // an upload in progress may have copied the messages
	svc.eachObject(func(o *state.Object) bool {
		if o.Runs > 0 && erased.Covers(o.Queue, nil) {
			numbers = append(numbers, o.Number)
		}
		return true
	})
	svc.running.Unlock()
	for i, number := range numbers {
		note(i, len(numbers))
		if err := svc.rewriteIfErased(number, erased); err != nil {
			return err
		}
	}
	return nil
}

func (svc *Offloader) rewriteIfErased(number queend.FileID, erased store.Redactor) error {
	svc.running.Lock()
	defer svc.running.Unlock()
	var o state.Object
	svc.engine.LockedFor(engine.TaskErase, func() {
		if found := svc.state.Objects.Get(number); found != nil {
			o = *found
		}
	})
	if o.Runs == 0 {
		return nil
	}
	dirty, err := svc.store.Merger.ObjectHoldsErased(number, erased)
	if dirty && err == nil {
		err = svc.rewrite(&o)
	}
	if err != nil && svc.store.Objects.IsLost(number) {
		return fmt.Errorf("%w; put it back, or purge its messages: %s", err, svc.describeRuns(&o))
	}
	return err
}

// namedPartitions is how many describeRuns names.
const namedPartitions = 10

// describeRuns says which messages an object has. It asks the partitions, because the object cannot be read.
func (svc *Offloader) describeRuns(o *state.Object) string {
	var q *state.Queue
	svc.engine.LockedFor(engine.TaskErase, func() { q = svc.state.Queues[o.Queue] })
	if q == nil {
		return "their queue is deleted"
	}
	var names []string
	var count int
	var end int64
	for walk, more := q.Walk(), true; more; {
		svc.engine.LockedFor(engine.TaskErase, func() {
			for _, p := range svc.state.Partitions.PeekAll(walk.Next(store.ScanStepFor(q))) {
				for _, run := range slices.Backward(p.Cold()) {
					if run.File == o.Number {
						names = append(names[:min(count, namedPartitions-1)], p.Name)
						count, end = count+1, max(end, svc.state.Clock.Wall(run.LastTime)+state.Second)
						break
					}
				}
			}
			more = !walk.Done()
		})
	}
	return fmt.Sprintf("those before %s in queue %q, partitions %q (%d of %d)",
		time.UnixMicro(end).UTC().Format(time.RFC3339), q.Name, names, len(names), count)
}

// rewriteFile is rewrite for a single node without a bucket, whose objects are files (OS30).
func (svc *Offloader) rewriteFile(old *state.Object, data []byte) error {
	if svc.engine.Replica != nil {
		return errNoBucket
	}
	o := svc.beginObject(old.Timeline, old.Queue)
	w := svc.store.Objects.NewWriter(o.Number, old.LiveBytes)
	if err := w.AddRetained(&old.ObjectInfo, data); err != nil {
		return err
	}
	data, runs, err := w.Finish()
	if err != nil || len(runs) == 0 {
		return err
	}
	if err := svc.store.Objects.WriteFile(o.Number, data); err != nil {
		return err
	}
	svc.change([]queend.FileID{o.Number}, func(o *state.ObjectInfo, _ int64) { o.Bytes = int64(len(data)) })
	for some := range slices.Chunk(runs, runsPerRecord) {
		svc.engine.LockedFor(engine.TaskOffload, func() {
			rec := svc.engine.Begin()
			rec.Add(&state.ObjectRuns{Number: o.Number, Runs: some})
			svc.engine.Commit(rec)
		})
	}
	return nil
}
