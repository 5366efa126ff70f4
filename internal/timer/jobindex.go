package timer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"hash/maphash"
	"maps"
	"math/bits"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// A timer is a scheduled job (J1), whose id is in its body. A queue gets an index of those ids when one is first looked
// up, so that delayed pushes cost nothing more without look-ups. A delayed push without an id of its own has its key as
// its id, and needs no entry.

// jobIndex finds the timers of one queue by the hashes of their jobs. The state lock guards it.
type jobIndex struct {
	hashes   map[string]uint64 // by the key of the timer
	entries  sortedSet         // a hash followed by a key
	after    string            // the last key that IndexJobs has read
	complete bool
}

// sortedSet is a *btree.Set, whose methods every package that can reach the field would otherwise compile again.
type sortedSet interface {
	Insert(string)
	Delete(string)
	Ascend(first string, yield func(string) bool)
}

var jobSeed = maphash.MakeSeed()

func jobHash(home string, txn []byte) uint64 {
	return maphash.String(jobSeed, home) ^ bits.RotateLeft64(maphash.Bytes(jobSeed, txn), 1)
}

const hashBytes = 8

func indexEntry(hash uint64, key string) string {
	return string(binary.BigEndian.AppendUint64(nil, hash)) + key
}

func (x *jobIndex) set(key string, body *produce.TimerBody) {
	x.remove(key)
	if string(body.TxnID) == key {
		return
	}
	hash := jobHash(state.JobHome(body.Partition), body.TxnID)
	entry := indexEntry(hash, key)
	x.hashes[entry[hashBytes:]] = hash
	x.entries.Insert(entry)
}

func (x *jobIndex) remove(key string) {
	if hash, found := x.hashes[key]; found {
		delete(x.hashes, key)
		x.entries.Delete(indexEntry(hash, key))
	}
}

// MaxPerJob bounds the timers with one id that a look-up reads.
const MaxPerJob = 64

func (x *jobIndex) appendKeys(keys []string, home string, txn []byte) []string {
	prefix := indexEntry(jobHash(home, txn), "")
	x.entries.Ascend(prefix, func(entry string) bool {
		key, matches := strings.CutPrefix(entry, prefix)
		if matches {
			keys = append(keys, key)
		}
		return matches && len(keys) < MaxPerJob
	})
	return keys
}

// indexTimer indexes a timer with a new body, which is still in the tail. The caller holds the lock.
func (svc *Service) indexTimer(t *state.Timer) {
	x := svc.jobs[t.Queue()]
	if x == nil {
		return
	}
	if p := svc.state.Partitions.Get(t.Body.Partition); p != nil && p.InTail(t.Body.Offset) {
		if body, err := produce.DecodeTimerBody(new(p.Tail.Message(t.Body.Offset))); err == nil {
			x.set(t.Name, &body)
		}
	}
}

// Set follows a new or replaced timer. The caller holds the lock.
func (svc *Service) Set(t *state.Timer) {
	svc.Added(t.FiresAt(svc.state.Clock.Offset()))
	svc.indexTimer(t)
}

// Removed takes a timer out of the index. The caller holds the lock.
func (svc *Service) Removed(key state.Key) {
	if x := svc.jobs[state.QueueKey{Tenant: key.Tenant, Name: key.Space}]; x != nil {
		x.remove(key.Name)
	}
}

// HasTimers reports whether a queue has any. The caller holds the lock.
func (svc *Service) HasTimers(queue state.QueueKey) bool {
	if prefix, ok := keyOf(queue.Tenant, queue.Name, ""); ok && svc.state.Timers.Len() > 0 {
		for range svc.state.Timers.WithPrefix(prefix, "") {
			return true
		}
	}
	return false
}

// dropEmptyIndexes forgets the queues without timers. The caller holds the lock.
func (svc *Service) dropEmptyIndexes() {
	maps.DeleteFunc(svc.jobs, func(queue state.QueueKey, _ *jobIndex) bool { return !svc.HasTimers(queue) })
}

// indexStep is how many timers IndexJobs indexes in one hold of the lock.
const indexStep = 4096

// IndexJobs completes the index of a queue. If ctx ends first, the next call goes on from there. The caller must not
// hold the lock.
func (svc *Service) IndexJobs(ctx context.Context, queue state.QueueKey) error {
	for ctx.Err() == nil {
		if complete, err := svc.indexSome(queue); complete || err != nil {
			return err
		}
	}
	return engine.ErrReadDeadline
}

func (svc *Service) indexSome(queue state.QueueKey) (complete bool, err error) {
	svc.indexing.Lock()
	defer svc.indexing.Unlock()
	var x *jobIndex
	var timers []state.Timer
	svc.engine.Locked(func() { x, timers = svc.nextToIndex(queue) })
	if len(timers) == 0 {
		return true, nil
	}
	var read []*stored
	for t := range svc.withBodies(engine.Request, timers) {
		if t.retry {
			return false, t.err
		}
		own := &stored{Timer: t.Timer, err: t.err} // without the payload, which would keep its block in memory
		own.body.Partition, own.body.TxnID = t.body.Partition, bytes.Clone(t.body.TxnID)
		read = append(read, own)
	}
	svc.engine.Locked(func() {
		for _, t := range read {
			if now, found := svc.state.Timers.Get(t.Key); found && now.Body == t.Body && t.err == nil {
				x.set(t.Name, &t.body)
			}
		}
		x.after = timers[len(timers)-1].Name
	})
	return false, nil
}

func (svc *Service) nextToIndex(queue state.QueueKey) (x *jobIndex, timers []state.Timer) {
	x = svc.jobs[queue]
	if x == nil {
		x = &jobIndex{hashes: map[string]uint64{}, entries: new(btree.Set[string])}
		svc.jobs[queue] = x
	}
	for t := range svc.state.Timers.WithPrefix(state.Key{Tenant: queue.Tenant, Space: queue.Name}, x.after) {
		if x.complete || len(timers) == indexStep {
			break
		}
		timers = append(timers, t)
	}
	x.complete = len(timers) == 0
	return x, timers
}

// Job is a pending timer with its body.
type Job struct {
	state.Timer
	Message produce.TimerBody
}

// JobID returns the transaction id of the next message.
func (t *Job) JobID() []byte {
	if t.Message.Cron == "" {
		return t.Message.TxnID
	}
	return slotTxn(t.Message.TxnID, t.Due)
}

// Load reads the body of a timer in the rounds of a plan. The caller holds the lock.
func (svc *Service) Load(messages *store.MessageLoader, t state.Timer) (s Job, found, ready bool) {
	p := svc.state.Partitions.Get(t.Body.Partition)
	if p == nil {
		return s, false, true
	}
	m, found, ready := messages.Get(p, t.Body.Offset)
	if !found || !ready {
		return s, false, ready
	}
	body, err := produce.DecodeTimerBody(&m)
	return Job{t, body}, err == nil, true // a listing of timers reports the damage
}

// OfJob returns the timers that will push a job, the next one first. indexed is false if IndexJobs must run first, and
// ready if the loader must. The caller holds the lock.
func (svc *Service) OfJob(
	messages *store.MessageLoader, queue state.QueueKey, home string, txn []byte,
) (all []Job, indexed, ready bool) {
	if !svc.HasTimers(queue) {
		return nil, true, true
	}
	x := svc.jobs[queue]
	if x == nil || !x.complete {
		return nil, false, true
	}
	keys := append(x.appendKeys(nil, home, txn), string(txn))
	if slot := bytes.LastIndexByte(txn, slotLayout[0]); slot >= 0 {
		keys = x.appendKeys(append(keys, string(txn[:slot])), home, txn[:slot])
	}
	slices.Sort(keys)
	ready = true
	for _, key := range slices.Compact(keys) {
		timer, pending := svc.find(queue.Tenant, queue.Name, key)
		if !pending {
			continue
		}
		t, found, loaded := svc.Load(messages, timer)
		ready = ready && loaded
		if found && state.JobHome(t.Message.Partition) == home && bytes.Equal(t.JobID(), txn) {
			all = append(all, t)
		}
	}
	offset := svc.state.Clock.Offset()
	slices.SortStableFunc(all, func(a, b Job) int { return cmp.Compare(a.FiresAt(offset), b.FiresAt(offset)) })
	return all, true, ready
}

// Cancels reports whether an annotation for the key of a timer is about its present body. An imported annotation has no
// id.
func Cancels(annotation *state.JobAnnotation, body *produce.TimerBody) bool {
	if annotation.ID.IsZero() {
		return annotation.TxnID == string(body.TxnID)
	}
	return annotation.ID == body.ID
}

// carryCancels moves the notes that cancel a timer for single groups to the message that it pushes (J6).
func (svc *Service) carryCancels(rec *state.Record, f *firing, to func() state.Address) {
	if svc.state.JobAnnotations.Len() == 0 {
		return
	}
	q := svc.state.Queue(f.Tenant, f.Space)
	if q == nil {
		return
	}
	for annotation := range svc.state.AnnotationsFrom(state.AnnotationKey{
		Kind: state.TimerCancellation, Queue: q.ID, Timer: f.Name,
	}) {
		if annotation.Queue != q.ID || annotation.Timer != f.Name {
			return
		}
		rec.Add(&state.AnnotationGone{AnnotationKey: annotation.AnnotationKey})
		if Cancels(&annotation, &f.body) {
			annotation.Kind, annotation.At, annotation.Timer, annotation.ID = state.Cancellation, to(), "", queend.ID{}
			rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
		}
	}
}
