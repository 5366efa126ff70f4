package fuzz

import (
	"slices"

	"queend/internal/job/outcome"
	"queend/internal/state"
)

// backlogStart returns the first offset that the slowest active group has not consumed (A15).
func (m *model) backlogStart(p *mPart) int {
	groups, first := m.poppedGroups(p.q), p.end()
	if len(groups) == 0 {
		return p.start
	}
	for _, g := range groups {
		first = min(first, groupPartition{g, p}.next(g.cursor(p)))
	}
	return first
}

func (m *model) backlog(q *mQueue) (n int64) {
	for _, p := range q.order {
		n += int64(p.end() - m.backlogStart(p))
	}
	return n
}

// rejects reports whether the new messages among items do not fit into a queue. With mayDrop, one
// that drops its overflow always has room.
func (m *model) rejects(items []pushItem, mayDrop bool) bool {
	added, seen := map[*mQueue]int64{}, map[[3]string]bool{}
	for _, it := range items {
		q, key := m.queues[it.Queue], [3]string{it.Queue, orText(it.Part, state.DefaultPartition), it.Txn}
		if q == nil || it.Delay > 0 || q.opts.MaxMessages == 0 || q.opts.DropOldest && mayDrop {
			continue
		}
		if dup, _ := m.inWindow(it, m.clock()); it.Txn != "" && (dup != nil || seen[key]) {
			continue
		}
		seen[key] = true
		if added[q]++; m.backlog(q)+added[q] > q.opts.MaxMessages {
			return true
		}
	}
	return false
}

// dropOverflow removes the oldest messages of the queues that have grown too large, and reports
// whether there were any.
func (m *model) dropOverflow() (dropped bool) {
	shortened := map[*mPart]bool{}
	for _, q := range m.queues {
		for q.grown && q.opts.DropOldest && q.opts.MaxMessages > 0 && m.backlog(q) > q.opts.MaxMessages {
			var oldest *mPart
			for _, p := range q.order {
				if from := m.backlogStart(p); from < p.end() && (oldest == nil || p.msgs[from].time < oldest.msgs[m.backlogStart(oldest)].time) {
					oldest = p
				}
			}
			m.remove(oldest, m.backlogStart(oldest)+1, outcome.ByOverflow)
			dropped, shortened[oldest] = true, true
		}
		q.grown = false
	}
	for p := range shortened {
		m.discard(p, p.start, false)
	}
	return dropped
}

// limitsAreUnsure reports whether the rules leave open what a limit does to a command: a waiting
// pop may claim a message before it is dropped, timers that have fired together may be dropped in either
// order, a group that starts in the middle of a partition may count all of it until its first pop, and a drop may or
// may not reckon with the marked messages that it lets a cursor pass.
func (h *harness) limitsAreUnsure(o op) bool {
	switch o.(type) {
	case pushOp, txnOp, cycleOp, replayOp, deadLettersOp:
	default:
		return false
	}
	for _, q := range h.m.queues {
		if q.opts.MaxMessages == 0 {
			continue
		}
		if slices.ContainsFunc(q.order, h.m.backlogIsUnsure) || slices.ContainsFunc(q.order, h.m.backlogHasExpired) {
			return true
		}
		if q.opts.DropOldest && (len(h.parked) > 0 || q.firedTogether || q.mayHaveMarks()) {
			return true
		}
	}
	return false
}

// backlogHasExpired reports whether a partition has messages that may or may not take room (FL46).
func (m *model) backlogHasExpired(p *mPart) bool {
	return slices.ContainsFunc(p.msgs[m.backlogStart(p):], func(msg *mMsg) bool { return msg.expiry() <= m.clock() })
}

// followExpiry passes the expired messages that the broker has passed to make room in a queue (FL46).
func (h *harness) followExpiry(q *mQueue) error {
	if q.opts.MaxMessages == 0 || q.opts.FileExpired {
		return nil
	}
	now := h.m.clock() + millisecond // the records of the other jobs advance the broker's time
	for _, g := range h.m.poppedGroups(q) {
		for _, p := range q.order {
			o, r := offer{groupPartition: groupPartition{g, p}}, g.cursor(p)
			for off := o.next(r); !r.live(now) && off < p.end() && p.msgs[off].expiry() <= now; off++ {
				if !r.isDone(off) && !o.excludes(off) {
					o.heads = append(o.heads, head{off: off, expired: true})
				}
			}
			if err := h.followHeads([]offer{o}); err != nil {
				return err
			}
		}
	}
	return nil
}

// backlogIsUnsure reports whether a group starts in the middle of a partition and has not popped it yet.
// The broker may then count all of it as backlog.
func (m *model) backlogIsUnsure(p *mPart) bool {
	return slices.ContainsFunc(m.poppedGroups(p.q), func(g *mGroup) bool {
		seed := g.seedOn(p)
		return p.cursors[g] == nil && p.created < seed && seed <= p.lastTime()
	})
}
