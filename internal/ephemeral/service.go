// Package ephemeral keeps queues that exist only in memory (docs/rules/ephemeral-rules.md). Their pushes, pops and
// acks use neither the log nor the state lock. Only declarations and the switch are durable.
//
// A queue is one sequence of messages, and a partition is an index into it that exists while it has messages. A group
// is a position in that sequence, so a push or a drop costs the same for any number of groups. Every collection is a
// B-tree, because a Go map never shrinks, and because a long walk can release the lock and resume at a key.
//
//	push.go, pop.go, ack.go   the traffic
//	declare.go                configure, reset, delete and the switch
//	inspect.go                listings and statistics
//	queue.go, group.go        messages, and what a group has read of them
//	deliveries.go             leases and redeliveries
//	waiters.go                the pops that wait
//	memory.go                 what everything costs, and creating and removing queues within the bounds
//	expiry.go                 all that happens because time passes
//	options.go, names.go      the options of a queue, and the checks of names and ids
package ephemeral

import (
	"container/list"
	"context"
	"errors"
	"runtime"
	"sync"

	"github.com/tidwall/btree"

	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/state"
)

// Service holds the ephemeral queues of all tenants. It is safe for concurrent use.
type Service struct {
	engine *engine.Engine
	rows   *kv.Service
	limits *engine.EphemeralConfig
	now    func() int64  // Config.Now, because Engine.Now needs the state lock
	run    string        // drawn by Load, and part of every message id
	Signal chan struct{} // wakes the goroutine that calls Tick
	pause  func()        // what yield does without the lock

	mu        sync.Mutex                // guards the rest; may be taken under the state lock
	queues    btree.Map[string, *queue] // by queueKey
	idle      list.List                 // the queues that isIdle describes, least recently used first
	alarms    *btree.BTreeG[*queue]     // the queues in which something will expire, earliest first
	lines     *btree.BTreeG[place]      // the parked pops
	deadlines *btree.BTreeG[*Poll]      // the same pops, by wakeAt
	nextTick  int64                     // Tick runs at this time or earlier
	serial    uint64                    // the last number that a message, queue, partition, group or pop has got
	totals    Stats
	peak      int64 // of totals.Bytes, since OnShrink was last called
	work      int   // see yield
	off       bool  // the switch
	stopping  bool  // no pop may wait
}

// New returns a Service. Call Load before it serves requests.
func New(e *engine.Engine, rows *kv.Service) *Service {
	return &Service{
		engine: e, rows: rows, limits: &e.Config.Ephemeral, now: e.Config.Now, pause: runtime.Gosched,
		Signal: make(chan struct{}, 1), nextTick: state.Never,
		alarms: newTree(alarmsFirst), lines: newTree(place.before), deadlines: newTree(wakesFirst),
	}
}

// treeDegree is small because most trees have few items, and a root keeps the size that it once had.
const treeDegree = 4

func newTree[T any](less func(a, b T) bool) *btree.BTreeG[T] {
	return btree.NewBTreeGOptions(less, btree.Options{Degree: treeDegree, NoLocks: true})
}

func (svc *Service) nextSerial() uint64 {
	svc.serial++
	return svc.serial
}

// stepsPerHold is how many entities a long job handles before it lets others have the lock.
const stepsPerHold = 512

// messagesPerHold is the same for a walk over the messages of a queue. It is as many as one request may have, so a
// queue of the default length is always walked in one hold.
const messagesPerHold = maxItems

// yield counts steps of work, and releases the lock for a moment after enough of them. The caller must not rely on
// anything that it has read before.
func (svc *Service) yield(steps int) {
	svc.work += steps
	if svc.work < stepsPerHold {
		return
	}
	svc.work = 0
	svc.mu.Unlock()
	svc.pause()
	svc.mu.Lock()
}

// confirmLead proves that a cluster member has led at some time since the request arrived (E20). It comes before the
// operation, so that a refused request has done nothing and can be repeated at the next leader. It waits for a round
// of heartbeats, but for no record.
func (svc *Service) confirmLead(ctx context.Context) error {
	if svc.engine.Replica == nil {
		return nil
	}
	switch err := svc.engine.Await(ctx, 0); {
	case errors.Is(err, engine.ErrRetired):
		return engine.ErrNotLeader
	case errors.Is(err, engine.ErrDeadline):
		return engine.ErrReadDeadline
	default:
		return err
	}
}
