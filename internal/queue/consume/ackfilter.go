package consume

import (
	"queend"
	"queend/internal/membudget"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/internal/store"
)

// An ack must not name a message that the filter of its group leaves out (G7). The pending messages of the last batch
// have matched. Any other is read and examined, outside the lock.

// filterQuestion asks whether a message matches a filter.
type filterQuestion struct {
	filter    *where.Filter
	partition *state.Partition
	offset    queend.Offset
}

// filteredOut reports whether a message does not match the filter of the target's group. If that is not known yet, it
// adds a question. The offset means nothing while the lookup is pending.
func (a *ackPlan) filteredOut(target *ackTarget, at queend.Offset) bool {
	cur := target.cursor
	if target.Group.Filter == nil || a.lookup.Pending() || !cur.IsDone(at) && at <= cur.Inflight.SpanEnd() {
		return false
	}
	if own := target.Partition.Reservations().Within(at, at+1); len(own) > 0 && own[0].Group == target.Group.Name {
		return false // G5
	}
	question := filterQuestion{target.Group.Filter, target.Partition, at}
	matches, known := a.matching[question]
	if !known {
		a.questions = append(a.questions, question)
	}
	return known && !matches
}

// answerQuestions examines one message at a time, because an ack may name very many. One that was removed counts as
// matching.
func (a *ackPlan) answerQuestions() error {
	questions := a.questions
	if a.questions = nil; a.matching == nil && len(questions) > 0 {
		a.matching = map[filterQuestion]bool{}
	}
	for _, q := range questions {
		if _, known := a.matching[q]; known { // the ack names the message more than once
			continue
		}
		var view *store.View
		var queue, partition string
		a.svc.engine.Locked(func() {
			if p := q.partition; p.Listed && q.offset >= p.Start {
				view, queue, partition = a.svc.store.View(p, q.offset, 1), p.Queue.Name, p.Name
			}
		})
		if a.matching[q] = true; view == nil {
			continue
		}
		view.Patience, view.Meter.Share = &a.patience, membudget.From(a.patience.Context)
		msgs, err := view.Read(0)
		view.Release()
		if err != nil {
			delete(a.matching, q)
			return err
		}
		a.matching[q] = len(msgs) == 0 || a.svc.engine.Matches(q.filter, queue, partition, &msgs[0])
		view.Meter.Share.Add(-view.Meter.Cost(msgs))
	}
	return nil
}
