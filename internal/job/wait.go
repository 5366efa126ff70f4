package job

import (
	"cmp"
	"math"
	"slices"

	"github.com/tidwall/btree"

	"queend"
	"queend/internal/engine"
	"queend/internal/membudget"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// watch is the wait of one request for one job.
type watch struct {
	queue queend.QueueID
	at    state.Address
	group string
	timer *state.Key // in place of the above, for a scheduled job

	number uint64 // makes it unique
	waiter *delivery.Waiter
	ref    *Ref
	due    int64 // when its job must be looked up again in any case, or state.Never
	active bool  // it is among the watches
}

func byMessage(a, b *watch) bool {
	return cmp.Or(cmp.Compare(a.queue, b.queue), a.at.Compare(b.at), cmp.Compare(a.number, b.number)) < 0
}

// watches holds the waits for jobs, ordered so that a change of the state finds those that it may end. Each is woken
// once, and its request then looks the job up again.
type watches struct {
	messages watchTree
	timers   map[state.Key]map[*watch]bool
	last     uint64
}

// watchTree is a *btree.BTreeG, whose methods every package that can reach the field would otherwise compile again.
type watchTree interface {
	Len() int
	Set(*watch) (*watch, bool)
	Delete(*watch) (*watch, bool)
	Ascend(first *watch, yield func(*watch) bool)
}

func newWatches() watches {
	messages := btree.NewBTreeGOptions(byMessage, btree.Options{NoLocks: true})
	return watches{messages: messages, timers: map[state.Key]map[*watch]bool{}}
}

// Len counts the watches.
func (all *watches) Len() int {
	n := all.messages.Len()
	for _, ofTimer := range all.timers {
		n += len(ofTimer)
	}
	return n
}

func (all *watches) add(w *watch, v *status) {
	all.last++
	w.number, w.active, w.due, w.timer = all.last, true, cmp.Or(v.changes, state.Never), nil
	if v.timer == nil {
		w.queue, w.at, w.group = v.group.Queue.ID, v.subject.At, v.group.Name
		all.messages.Set(w)
		return
	}
	w.timer = &v.timer.Key
	if all.timers[*w.timer] == nil {
		all.timers[*w.timer] = map[*watch]bool{}
	}
	all.timers[*w.timer][w] = true
}

func (all *watches) remove(w *watch) {
	switch {
	case !w.active:
	case w.timer == nil:
		all.messages.Delete(w)
	case len(all.timers[*w.timer]) == 1:
		delete(all.timers, *w.timer)
	default:
		delete(all.timers[*w.timer], w)
	}
	w.active = false
}

func (all *watches) wake(w *watch) {
	all.remove(w)
	engine.Notify(w.waiter.Signal)
}

// wakeBetween wakes the watches of a queue from one address to before another. group "" stands for all.
func (all *watches) wakeBetween(q queend.QueueID, group string, from, end state.Address) {
	var woken []*watch
	all.messages.Ascend(&watch{queue: q, at: from}, func(w *watch) bool {
		within := w.queue == q && w.at.Compare(end) < 0
		concerned := group == "" || w.group == group
		if within && concerned {
			woken = append(woken, w)
		}
		return within
	})
	for _, w := range woken {
		all.wake(w)
	}
}

// Changed wakes the watches of a group, or of all if it is "", on the messages in [from, end).
func (all *watches) Changed(p *state.Partition, group string, from, end queend.Offset) {
	if all.messages.Len() > 0 {
		all.wakeBetween(p.Queue.ID, group,
			state.Address{Partition: p.ID, Offset: from}, state.Address{Partition: p.ID, Offset: end})
	}
}

// CursorChanged wakes the watches on what a cursor has passed or leased.
func (all *watches) CursorChanged(p *state.Partition, g *state.Group, old, cur *state.Cursor) {
	if all.messages.Len() == 0 {
		return
	}
	if cur == nil || old.Jobs() != nil {
		all.Changed(p, g.Name, 0, p.End)
		return
	}
	all.Changed(p, g.Name, 0, max(cur.Committed, cur.Inflight.SpanEnd(), old.InflightOrZero().SpanEnd())+1)
	for _, done := range cur.Marks().DoneFrom(0) {
		all.Changed(p, g.Name, done.First, done.Last+1)
	}
}

// JobsChanged wakes the watches on jobs that have a new state.
func (all *watches) JobsChanged(p *state.Partition, g *state.Group, changes []state.JobSpan) {
	for i := 0; i < len(changes) && all.messages.Len() > 0; i++ {
		all.Changed(p, g.Name, changes[i].First, changes[i].Last+1)
	}
}

// GroupsChanged wakes all watches of a queue, because a group may have begun or ended.
func (all *watches) GroupsChanged(q *state.Queue) {
	all.wakeBetween(q.ID, "", state.Address{}, state.Address{Partition: math.MaxUint64})
}

// Cancelled wakes the watches on a message, of the groups that a cancel concerns.
func (all *watches) Cancelled(key *state.AnnotationKey) {
	all.wakeBetween(key.Queue, key.Group, key.At, state.Address{Partition: key.At.Partition, Offset: key.At.Offset + 1})
}

// TimerChanged wakes the watches on a timer.
func (all *watches) TimerChanged(key state.Key) {
	for w := range all.timers[key] {
		all.wake(w)
	}
}

// await returns when all jobs are final or unknown, after a time (J3), or when gone is closed. It adds the final
// ones to ended in the order of their ends, unless that is nil.
func (r *reader) await(refs []Ref, waitMS int64, gone <-chan struct{}, ended *valuePage) error {
	svc := r.svc
	var waiter *delivery.Waiter
	svc.engine.Locked(func() { waiter = svc.delivery.NewWaiter(svc.engine.Now() + waitMS*state.Millisecond) })
	open := make([]*watch, len(refs))
	for i := range refs {
		open[i] = &watch{waiter: waiter, ref: &refs[i]}
	}
	defer svc.engine.Locked(func() {
		for _, w := range open {
			svc.Watches.remove(w)
		}
		svc.delivery.RemoveWaiter(waiter)
	})
	for stale, alarm := open, int64(0); ; {
		for _, w := range stale {
			if err := r.renew(w, ended); err != nil {
				return err
			}
		}
		var over bool
		svc.engine.Locked(func() {
			open = slices.DeleteFunc(slices.Clone(open), func(w *watch) bool { return w.ref == nil })
			over = len(open) == 0 || waiter.Expired || svc.delivery.Closing
			if !over {
				stale, alarm = svc.takeStale(open, alarm)
			}
		})
		if over {
			return nil
		}
		if len(stale) > 0 {
			continue
		}
		membudget.From(r.ctx).Release()
		select {
		case <-waiter.Signal:
		case <-gone:
			return nil
		case <-r.ctx.Done():
			return engine.ErrReadDeadline
		}
	}
}

// renew looks up the job of a watch, and adds the watch in the same hold of the lock, so that it misses no change. A
// watch that has ended loses its ref.
func (r *reader) renew(w *watch, ended *valuePage) error {
	defer r.release()
	var v status
	err := r.planJob(w.ref, func() (err error) {
		v, err = r.lookUp(w.ref)
		switch {
		case err != nil || !r.Ready:
		case v.State.Final():
			w.ref = nil
		default:
			r.svc.Watches.add(w, &v)
		}
		return err
	})
	if engine.IsNotFound(err) { // the look-up after the wait says so
		w.ref = nil
		return nil
	}
	if err == nil && w.ref == nil && ended != nil {
		return ended.add(r, &v)
	}
	return err
}

// takeStale returns the watches that were woken or are due, and sets the timers of their waiter. alarm is the earliest
// that it has set before.
func (svc *Service) takeStale(open []*watch, alarm int64) (stale []*watch, nextAlarm int64) {
	now, next := svc.engine.Now(), state.Never
	for _, w := range open {
		if w.due <= now {
			svc.Watches.remove(w)
		}
		if w.active {
			next = min(next, w.due)
		} else {
			stale = append(stale, w)
		}
	}
	svc.delivery.ArmWaiter(open[0].waiter)
	isCovered := now < alarm && alarm <= next
	if next == state.Never || isCovered {
		return stale, alarm
	}
	svc.delivery.WakeAt(open[0].waiter, next)
	return stale, next
}
