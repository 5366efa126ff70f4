package inspect

import (
	"fmt"

	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// This file has what priorities add to the diagnosis (FL38).

// applyPriorities notes whether a ready partition is outranked. The caller holds the lock.
func (s *standing) applyPriorities(g *state.Group, now int64) {
	o := &g.Queue.Options
	if !o.Priorities || s.state != Ready {
		return
	}
	delay := max(o.DelayedProcessing, o.WindowBuffer) * state.Second
	if since := now - lateAfter; max(s.waitingSince()+delay, s.limits.Freed, s.inflight().NotBefore) <= since {
		s.outrankedBy = delivery.OutrankedBy(g, s.partition, since)
	}
}

func (e *evidence) starved(found []Finding) *Finding {
	t := &e.outranked
	if e.readyFor(t) < lateAfter || has(found, CauseNoWorker, CauseNotPolled) {
		return nil
	}
	f, row := e.about(t, CauseOutranked, SeverityProblem), e.rows[t]
	f.Summary = fmt.Sprintf("Partition %q has the priority %d, and is passed over for the priority %d. "+
		"No pop has served its priority in the last minute, and its oldest message was pushed %s ago.%s",
		*f.Partition, row.Priority, t.example.outrankedBy, span(row.OldestAge),
		t.others("is passed over too", "are passed over too"))
	f.Remedy = "Priority is strict, so this lasts as long as the urgent work. Add workers, give fewer messages " +
		"a high priority, or move the other work to a queue with its own workers."
	return f
}
