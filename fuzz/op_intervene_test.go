package fuzz

import (
	"fmt"
	"math"
	"slices"

	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/job/outcome"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

func wantRefusal(what string, err error, code engine.ErrorCode) error {
	if refusal(err) != code {
		return fmt.Errorf("%s: %v, want the refusal %s", what, err, code)
	}
	return nil
}

// group returns a registered group, or nil.
func (m *model) group(queue, name string) *mGroup {
	if q := m.queues[queue]; q != nil {
		return q.groups[name]
	}
	return nil
}

// pauseOp pauses a group (A11), or resumes it if Seconds is negative.
type pauseOp struct {
	Queue, Group string
	Seconds      int64
}

func (o pauseOp) run(h *harness) (err error) {
	if o.Seconds < 0 {
		target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: o.Queue, Group: o.Group}
		_, err = h.b.Admin.Resume(h.ctx, target)
	} else {
		target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: o.Queue, Group: o.Group}
		_, err = h.b.Admin.Pause(h.ctx, target, o.Seconds)
	}
	g := h.m.group(o.Queue, o.Group)
	if g == nil {
		return wantRefusal("pause", err, engine.CodeNotFound)
	}
	if g.pausedUntil = h.m.timestamp() + o.Seconds*second; o.Seconds == 0 {
		g.pausedUntil = math.MaxInt64
	}
	return err
}

// skipOp moves a group past one message (A12).
type skipOp struct {
	Queue, Group, Part string
	DeadLetter         bool
}

func (o skipOp) run(h *harness) error {
	got, err := h.b.Admin.Skip(h.ctx, admin.SkipRequest{
		Tenant: state.DefaultTenant, Queue: o.Queue, Group: o.Group, Partition: o.Part, DeadLetter: o.DeadLetter,
	})
	l := groupPartition{h.m.group(o.Queue, o.Group), h.m.find(o.Queue, o.Part)}
	if l.g == nil || l.p == nil {
		return wantRefusal("skip", err, engine.CodeNotFound)
	}
	r := l.g.cursor(l.p)
	head := l.next(r)
	if head >= l.p.end() {
		return wantRefusal("skip", err, engine.CodeConflict)
	}
	if l.g.conflation && r.lastSpan() >= head {
		head = r.lastSpan()
	} else if l.g.conflation {
		var offs []int
		for off := head; off < l.p.end(); off++ {
			offs = append(offs, off)
		}
		head = l.standIn(slices.DeleteFunc(offs, l.excludes))[0]
	}
	if err != nil || int(got.Offset) != head || string(got.TxnID) != l.p.msgs[head].txn {
		return fmt.Errorf("skip: %+v, %v, want offset %d", got, err, head)
	}
	r = r.retained(l.p).clone()
	l.skipBefore(head+1, "")
	if o.DeadLetter && l.cancelledAt(head) == 0 {
		h.m.file(l, pendingDeadLetter{head, "skipped by an operator", r.lastError(head), r.retry, r.attempts})
		l.life(head).finish(h.m.clock(), failed)
	}
	l.g.popped = true
	r.forgetSpan()
	l.g.set(l.p, r.passed(head), h.m.timestamp())
	delete(l.g.unsure, l.p)
	return nil
}

// purgeOp removes messages (A12).
type purgeOp struct {
	Queue  string
	Part   *string
	Before *int64
	DryRun bool
}

func (o purgeOp) run(h *harness) error {
	got, err := h.b.Admin.Purge(h.ctx, admin.PurgeRequest{
		Tenant: state.DefaultTenant, Queue: o.Queue, Partition: o.Part, Before: o.Before, DryRun: o.DryRun,
	})
	q := h.m.queues[o.Queue]
	if q == nil || o.Part != nil && q.parts[*o.Part] == nil {
		return wantRefusal("purge", err, engine.CodeNotFound)
	}
	want := admin.PurgeResult{Before: got.Before} // the model does not know timestamps to the microsecond
	for _, p := range q.order {
		start := p.end()
		if o.Before != nil {
			start = p.firstAt(*o.Before)
		}
		if start == p.start || o.Part != nil && *o.Part != p.name {
			continue
		}
		want.Messages, want.Partitions = want.Messages+int64(start-p.start), want.Partitions+1
		if !o.DryRun {
			h.m.discard(p, start, true)
		}
	}
	if err != nil || got != want {
		return fmt.Errorf("purge: %+v, %v, want %+v", got, err, want)
	}
	return nil
}

func (m *model) discard(p *mPart, start int, endLeases bool) {
	p.skipRemoved(start, outcome.ByPurge) // any other removal has set the start already
	p.start = start
	for g, r := range p.cursors {
		leaseStays := r.live(m.clock()) && (!endLeases || r.lastSpan() >= start)
		if next := r.retained(p); next != r && !leaseStays {
			g.set(p, next, m.timestamp())
		}
	}
}

// excludes reports whether a message is reserved for another group (A13).
func (l groupPartition) excludes(off int) bool {
	only := l.p.msgs[off].only
	return only != "" && only != l.g.name
}

// next returns the first offset after a cursor that the group can receive, or the end.
func (l groupPartition) next(r *mCursor) int {
	off := max(r.committed+1, l.p.start)
	for off < l.p.end() && (l.excludes(off) || r.isDone(off)) {
		off++
	}
	return off
}

// count returns how many messages in [from, end) the group can receive.
func (l groupPartition) count(from, end int) (n int64) {
	r := l.g.cursor(l.p)
	for off := from; off < min(end, l.p.end()); off++ {
		if !l.excludes(off) && !r.isDone(off) {
			n++
		}
	}
	return n
}

// storedNext returns the offset after the broker's cursor, or 0 if it has none.
func (h *harness) storedNext(l groupPartition) (int, error) {
	entries := []inspect.StoredPosition{{Queue: l.p.q.name, Partition: l.p.name}}
	err := h.b.Query.ReadPositions(h.ctx, state.DefaultTenant, l.g.name, entries)
	return int(entries[0].Offset), err
}

// isBehind reports whether the broker has yet to move a cursor past reserved messages that the
// model has passed.
func (h *harness) isBehind(l groupPartition) (bool, error) {
	r := l.p.cursors[l.g]
	if r == nil || r.committed < l.p.start || r.committed >= l.p.end() || !l.excludes(r.committed) {
		return false, nil
	}
	next, err := h.storedNext(l)
	return next <= r.committed, err
}

// followReserved moves the cursors that have only reserved messages left, if the broker has. The
// rules leave open which partitions a pop visits.
func (h *harness) followReserved() error {
	for _, q := range h.m.queues {
		for _, g := range q.groups {
			for _, p := range q.order {
				l, r := groupPartition{g, p}, g.cursor(p)
				if p.pending(r.committed) == 0 || l.next(r) < p.end() {
					continue
				}
				next, err := h.storedNext(l)
				if err != nil {
					return err
				}
				h.m.skipTrimmed([]groupPartition{l}, next >= p.end())
				delete(g.unsure, p)
			}
		}
	}
	return nil
}
