package fuzz

import (
	"maps"
	"slices"
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

// mMarks are the offsets above a cursor that are done, because their queue has had individual acks (A19), or their
// group has a filter (G7).
type mMarks map[int]bool

// maxPassed is how many done messages may lie inside a batch.
const maxPassed = 256

func (r *mCursor) isDone(off int) bool {
	return off <= r.committed || r.marks != nil && (*r.marks)[off]
}

// mark notes that a message is done. Clones share their marks, so it replaces them.
func (r *mCursor) mark(off int) {
	marks := mMarks{off: true}
	if r.marks != nil {
		maps.Copy(marks, *r.marks)
	}
	r.marks = &marks
}

// passMarks moves a cursor with marks over all that is done, or was left out before its last batch.
func (r *mCursor) passMarks() {
	if r.marks == nil {
		return
	}
	if r.attempts > 0 {
		r.committed = max(r.committed, r.spanStart-1)
	}
	r.committed = r.doneThrough(r.committed)
	later := maps.Clone(*r.marks)
	maps.DeleteFunc(later, func(off int, _ bool) bool { return off <= r.committed })
	if r.marks = &later; len(later) == 0 {
		r.marks = nil
	}
}

// doneThrough returns the last of the done messages that directly follow an offset, or else that offset.
func (r *mCursor) doneThrough(off int) int {
	for r.isDone(off + 1) {
		off++
	}
	return off
}

// withoutDone returns what one claim can deliver of consecutive offsets.
func (r *mCursor) withoutDone(offs []int) (pending []int) {
	for i, off := range offs {
		if !r.isDone(off) {
			pending = append(pending, off)
		} else if i-len(pending) >= maxPassed {
			break
		}
	}
	return pending
}

func (q *mQueue) mayHaveMarks() bool {
	for _, p := range q.order {
		for _, r := range p.cursors {
			if r.marks != nil {
				return true
			}
		}
	}
	for _, g := range q.groups {
		if g.filter != 0 {
			return true
		}
	}
	return q.opts.AckIndividually
}

// lookupPending is lookup, but among messages with the same id it prefers one that is not done.
func (p *mPart) lookupPending(r *mCursor, txn string, since int64, lo, hi int) (int, bool) {
	for off := lo; off <= hi; off++ {
		if _, found := p.lookup(txn, since, off, off); found && !r.isDone(off) {
			return off, true
		}
	}
	return p.lookup(txn, since, lo, hi)
}

// runSingly is run for a queue whose ackMode is "individual".
func (w *walk) runSingly() {
	after := w.r.clone()
	for _, off := range slices.Sorted(maps.Keys(w.verdicts)) {
		switch v := w.verdicts[off]; {
		case v.signal == consume.Completed:
			after.mark(off)
		case !w.ends(v, off):
			if w.back == nil {
				w.back, w.backAt = v, off
			}
		case w.rejected >= 0:
		case w.files(v) && off < w.p.start:
			w.rejected = off
		default:
			w.end(v, off)
			after.mark(off)
		}
	}
	if after.marks != w.r.marks {
		after.passMarks()
	}
	w.cursor, w.marks = after.committed, after.marks
}

func ackMode(mode string) state.Setting { return state.Setting{Name: "ackMode", Text: mode} }

// outOfOrder makes an ack that completes some messages of a leased batch, but not the first. It returns nil if no
// batch has several.
func (g *gen) outOfOrder() op {
	all := g.groupPartitions(func(r *mCursor) bool { return r.live(g.h.m.clock()) && r.batchEnd > r.committed+1 })
	if len(all) == 0 {
		return nil
	}
	l := pick(g.Rand, all...)
	r, queue, part := l.g.cursor(l.p), l.p.q.name, l.p.name
	o := ackOp{Group: l.g.name}
	for range 1 + g.IntN(3) {
		o.Items = append(o.Items, ackItem{
			Queue: queue, Part: part, Off: g.between(r.committed+2, r.batchEnd), Lease: leaseRef{"row", queue, part, l.g.name},
			Signal: consume.Completed,
		})
	}
	return o
}

// No random sequence has that many messages.
func TestA19_ABatchEndsBeforeTooManyDoneMessages(t *testing.T) {
	all := func(c *popCall) { c.Batch = 1000 }
	for _, done := range []int{maxPassed, maxPassed + 1} {
		var offs []int
		for off := range done + 1 {
			if off != 100 {
				offs = append(offs, off+1)
			}
		}
		release := releaseOp{leaseRef{"row", "q", "p1", "all"}}
		agrees(t, onDisk, options(ackMode("individual")), pushes("p1", done+5), popping("all", all), acks("all", "p1", consume.Completed, offs...),
			release, popping("all"), release, maintainOp{}, restartOp{Crash: true}, popping("all"))
	}
}
