package timer

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/retention"
	"queend/internal/state"
	"queend/sched"
)

// A round takes the timers that are due, reads their bodies together, and fires them in steps. Each
// step is one record and one hold of the lock.
const (
	roundTimers = 16384
	roundBytes  = 16 << 20
	stepTimers  = 64
	roundQueues = 256
	stepBytes   = 4 << 20
)

// holdTime is how long to wait before firing again after a temporary refusal, such as a full disk (T15).
const holdTime = state.Second

// hold pauses the firing of a full queue's timers, so that their bodies are not read only to be refused.
// It ends early when the backlog changes, or when another timer becomes the first, which may need less room.
type hold struct {
	refused state.Address // the body of the timer that found no room
	until   int64
}

// BacklogChanging lets the timers of a full queue try again. The caller holds the lock.
func (svc *Service) BacklogChanging(q *state.Queue) {
	if len(svc.full) > 0 && svc.full[q.QueueKey].until != 0 {
		svc.full[q.QueueKey] = hold{} // keep the key until the next round, so that later timers cannot fire first
		svc.Wake()
	}
}

// Added makes sure that Fire runs no later than firesAt. The caller holds the lock.
//
// An entry of the wheel cannot be cancelled, so none is more than a minute away. Otherwise each near
// timer would leave another entry for a distant one behind.
func (svc *Service) Added(firesAt int64) {
	if firesAt >= svc.armedAt {
		return
	}
	if at := min(firesAt, svc.engine.Now()+state.Minute); at < svc.armedAt {
		svc.armedAt = at
		svc.engine.Wheel.Schedule(at, sched.Key{Kind: svc.wheelKind})
	}
}

func (svc *Service) onWheel(now int64, _ sched.Key) {
	if now >= svc.armedAt {
		svc.armedAt = state.Never
		svc.Wake()
	}
}

// Wake makes the background goroutine call Fire. It never blocks.
func (svc *Service) Wake() { engine.Notify(svc.Signal) }

// Fire fires timers until none is due, and returns when that is durable. A timer that cannot fire is
// not an error, because it stays pending and is tried again (T15).
func (svc *Service) Fire() error {
	svc.firing.Lock()
	defer svc.firing.Unlock()
	if !svc.engine.Plans() {
		return nil
	}
	w := writes{svc: svc}
	for !svc.engine.Tasks.Stopping() {
		svc.engine.Clock.NoteStep(engine.TaskTimers) // so that nothing fires early after a step backwards
		rewinding := svc.rewind()
		due, size, now := svc.takeDue()
		if len(due) == 0 && rewinding {
			continue
		} else if len(due) == 0 {
			break
		}
		if err := w.admit(size); err != nil {
			return cmp.Or(w.await(), err)
		}
		svc.fireRound(due, now)
	}
	svc.removeUnusedPartitions()
	svc.producer.ForgetDeletions()
	return w.await()
}

// heldBack reports whether no timer at all may fire (T19). The caller holds the lock.
func (svc *Service) heldBack() bool {
	return svc.state.Maintenance || svc.state.Switches.NoFiring || svc.state.Held() || svc.engine.Disk.Refusal() != nil
}

// takeDue returns the timers of a round, by queue and in firing order, the size of their bodies, and
// the wall time. The queues share the round, so that a burst in one does not keep the others waiting.
func (svc *Service) takeDue() (due []state.Timer, size, wallNow int64) {
	type share struct {
		timers iter.Seq2[int64, state.Timer]
		limit  retention.Size
	}
	var queues []share
	var now int64
	svc.engine.LockedFor(engine.TaskTimers, func() {
		now = svc.engine.Now()
		wallNow = now + svc.state.Clock.Offset()
		keys := svc.dueQueues(now)
		for _, q := range keys {
			// One timer more than fits is taken, because a duplicate needs no room.
			room, n := svc.producer.Capacity.Room(svc.state.Queue(q.Tenant, q.Name)), int64(len(keys))
			limit := retention.Size{Messages: min(room.Messages, roundTimers/n-1) + 1, Bytes: min(room.Bytes, roundBytes/n-1) + 1}
			queues = append(queues, share{svc.state.TimersByFiring(q), limit})
			delete(svc.full, q)
		}
		maps.DeleteFunc(svc.full, func(_ state.QueueKey, h hold) bool { return h.until <= now })
	})
	for _, q := range queues {
		end, byteEnd := len(due)+int(q.limit.Messages), min(size+q.limit.Bytes, roundBytes)
		for firesAt, t := range q.timers {
			if firesAt > now || len(due) == end || size >= byteEnd {
				break
			}
			due, size = append(due, t), size+t.BodyBytes
		}
	}
	return due, size, wallNow
}

// dueQueues returns the queues that have timers to fire, and sets the wheel for the others. The caller
// holds the lock.
func (svc *Service) dueQueues(now int64) (queues []state.QueueKey) {
	seen := map[state.QueueKey]bool{} // a queue has a first timer of each kind
	for firesAt, t := range svc.state.FirstTimers() {
		switch h := svc.full[t.Queue()]; {
		case firesAt > now:
			svc.Added(firesAt)
			return queues
		case svc.heldBack():
			svc.Added(now + holdTime)
			return nil
		case seen[t.Queue()]:
		case h.until > now && h.refused == t.Body:
			svc.Added(h.until)
		case len(queues) == roundQueues:
			return queues
		default:
			queues = append(queues, t.Queue())
		}
		seen[t.Queue()] = true
	}
	return queues
}

// writes holds the write budget for the rounds that are not known to be durable.
type writes struct {
	svc      *Service
	bytes    int64
	releases []func()
}

// admit reserves the write budget for a round. It first waits for the earlier rounds if they are
// large, or use the budget up.
func (w *writes) admit(size int64) error {
	if w.bytes >= stepBytes || !w.svc.engine.Admission.Fits(size) {
		if err := w.await(); err != nil {
			return err
		}
	}
	release, err := w.svc.engine.Admission.Admit(context.Background(), size)
	if err == nil {
		w.bytes, w.releases = w.bytes+size, append(w.releases, release)
	}
	return err
}

// await waits until the rounds are durable, and returns their write budget.
func (w *writes) await() error {
	if len(w.releases) == 0 {
		return nil
	}
	err := w.svc.engine.Log.Wait(context.Background(), w.svc.engine.Log.Last())
	for _, release := range w.releases {
		release()
	}
	*w = writes{svc: w.svc}
	return err
}

// fireRound fires the timers that takeDue has returned at a wall time.
func (svc *Service) fireRound(timers []state.Timer, now int64) {
	var failed error
	// Preparing a step at a time leaves the lock free between two steps, so that requests get it.
	for due := range slices.Chunk(svc.readBodies(engine.TaskTimers, timers), stepTimers) {
		firings := make([]firing, len(due))
		for i := range due {
			svc.useNewestKey(&due[i])
			svc.prepare(&firings[i], &due[i], now)
			failed = cmp.Or(failed, due[i].err)
		}
		for firings = svc.passOver(firings); len(firings) > 0; {
			n := stepLength(firings)
			svc.fireStep(firings[:n])
			firings = firings[n:]
		}
	}
	svc.engine.Tasks.Report(engine.TaskTimers, failed)
}
