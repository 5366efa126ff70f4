package fuzz

import (
	"fmt"

	"queend/internal/job/outcome"
)

// lossRange bounds the messages that a group has lost (A17). A message that was removed under a live
// lease may or may not count, depending on how that lease ends.
type lossRange struct{ sure, leased int64 }

func (q *mQueue) lose(group string, sure, leased int64) {
	if q.lost == nil {
		q.lost = map[string]lossRange{}
	}
	q.lost[group] = lossRange{q.lost[group].sure + sure, q.lost[group].leased + leased}
}

// remove moves the start of a partition on behalf of an option, and counts what each group loses.
func (m *model) remove(p *mPart, start int, cause outcome.Cause) {
	p.skipRemoved(start, cause)
	groups := m.poppedGroups(p.q)
	if len(groups) == 0 {
		p.q.lose("", int64(start-p.start), 0)
	}
	for _, g := range groups {
		l, r := groupPartition{g, p}, g.cursor(p)
		for off := l.next(r); off < start; off++ {
			switch {
			case l.excludes(off), r.isDone(off), g.conflation && l.count(off+1, p.end()) > 0:
			case r.live(m.clock()) && off <= r.batchEnd:
				p.q.lose(g.name, 0, 1)
			default:
				p.q.lose(g.name, 1, 0)
			}
		}
	}
	p.start = start
}

func (l *mDeadLetter) countAsLost() {
	if l.q.groups[l.group] == nil {
		l.q.lose("", 1, 0)
	} else {
		l.q.lose(l.group, 1, 0)
	}
}

func (m *model) forgetLosses() {
	for _, q := range m.queues {
		q.lost = nil
		for _, g := range q.groups {
			g.expired = 0
		}
	}
}

func (h *harness) verifyLosses(q *mQueue) error {
	got := map[string]int64{}
	for group := range q.lost {
		got[group] = 0
	}
	for _, l := range h.b.Losses.All() {
		if l.Queue == q.name {
			got[l.Group] += l.Messages
		}
	}
	for group, n := range got {
		if want := q.lost[group]; n < want.sure || n > want.sure+want.leased {
			return fmt.Errorf("group %q has lost %d messages, want %+v", group, n, want)
		}
	}
	return nil
}
