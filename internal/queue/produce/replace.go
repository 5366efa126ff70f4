package produce

import (
	"cmp"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// An item with Replace is the newest version of its job (J11). It cancels the messages of that, and removes its timers,
// and its dead letters, whose replays would bring the old payload back. A message that has expired stays so, and only
// gets no dead letter when it is passed.
//
// A running attempt may still complete (see outcome.MustStop), so the item becomes a timer that follows it. So does an
// item whose request stores its id with another priority. The two messages would have one timestamp and different
// partitions, so nothing would tell which is the newer.

// checkReplace refuses an item that cannot replace a job. The caller holds the lock.
func (svc *Service) checkReplace(q *state.Queue, it *PushItem) error {
	switch {
	case !it.Replace:
		return nil
	case len(it.TxnID) == 0:
		return engine.Refuse(engine.CodeBadRequest, "replace needs a transactionId")
	case q == nil || !q.Options.Parallel:
		const text = `replace needs a queue with the delivery "parallel", which %.200q is not`
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf(text, it.Queue))
	}
	return cmp.Or(svc.engine.CheckUpgraded("replace"), svc.engine.Memory.CheckReserve(it.Queue))
}

// mustWait reports whether an item that replaces a job becomes a timer without a delay. The spool could not keep that.
func (p *PushPlan) mustWait(item *plannedItem) bool {
	if !item.Replace || item.earlier == nil {
		return false
	}
	return item.earlier.follows || p.svc.state.Maintenance
}

// noteJob lets later items of the request find the one that a target has just got, and ends the one that it replaces.
func (p *PushPlan) noteJob(tg *target, job plannedJob) {
	item, jobs := job.item(), &tg.queue.jobs
	if item.earlier != nil {
		tg.meetsEarlier = true
		if old := item.earlier.planned; old.target != nil {
			old.item().replaced, old.target.meetsEarlier = true, true
		}
	}
	if !item.Replace && !(job.delayed && jobs.unique) {
		return
	}
	if jobs.planned == nil {
		jobs.planned = map[idInHome]plannedJob{}
	}
	jobs.planned[idInHome{state.JobHome(tg.name), string(item.txn)}] = job
}

// emitEarlier adds the events for the earlier jobs of a target's items.
func (p *PushPlan) emitEarlier(tg *target) {
	var renamed []outcome.Job
	for i := range tg.delayed {
		p.endEarlier(tg, &tg.delayed[i])
	}
	for i := range tg.items {
		it, at := &tg.items[i], state.Address{Partition: tg.id, Offset: tg.first + queend.Offset(i)}
		p.endEarlier(tg, it)
		if it.replaced {
			p.cancel(tg, it, at, it.txn)
		} else if it.earlier != nil && it.earlier.renames {
			renamed = append(renamed, outcome.Job{Home: state.JobHome(tg.name), ID: it.txn, At: at})
		}
	}
	if len(renamed) > 0 {
		outcome.For(p.svc.engine, p.rec, outcome.AllGroups(tg.queue.live)).Rename(renamed...)
	}
}

func (p *PushPlan) endEarlier(tg *target, it *plannedItem) {
	if !it.Replace || it.earlier == nil {
		return
	}
	for i := range it.earlier.timers {
		p.rec.Add(&state.TimerGone{Key: it.earlier.timers[i].Key})
	}
	for _, letter := range it.earlier.letters {
		p.rec.Add(&state.DeadLetterGone{ID: letter.ID})
	}
	for _, v := range it.earlier.versions {
		key := state.AnnotationKey{Kind: state.Replacement, Queue: tg.queue.id, At: v.At}
		if v.Stage != outcome.Over {
			p.cancel(tg, it, v.At, v.ID)
		} else if _, exists := p.svc.state.JobAnnotation(key); v.IsExpired && !exists {
			annotation := state.JobAnnotation{AnnotationKey: key, Time: p.rec.Timestamp}
			p.rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
		}
		for _, id := range p.takeFiled(v.At) {
			p.rec.Add(&state.DeadLetterGone{ID: id})
		}
	}
}

// takeFiled returns the dead letters of a message that the acks of the record have filed, and forgets them.
func (p *PushPlan) takeFiled(at state.Address) []queend.ID {
	if p.filed == nil && p.rec.DeadLetterSlots != nil {
		p.filed = map[state.Address][]queend.ID{}
		p.rec.EachEvent(func(ev state.Event) {
			if letter, is := ev.(*state.DeadLettered); is {
				of := state.Address{Partition: letter.Partition, Offset: letter.Offset}
				p.filed[of] = append(p.filed[of], letter.ID)
			}
		})
	}
	defer delete(p.filed, at)
	return p.filed[at]
}

// cancel leaves it to a claim to pass the message, because the record may change the cursors of its partition too.
func (p *PushPlan) cancel(tg *target, it *plannedItem, at state.Address, txn []byte) {
	key := state.AnnotationKey{Kind: state.Cancellation, Queue: tg.queue.id, At: at}
	if _, exists := p.svc.state.JobAnnotation(key); exists { // or a request to stop would be withdrawn
		return
	}
	annotation := state.JobAnnotation{AnnotationKey: key, Time: p.rec.Timestamp, TxnID: string(txn)}
	annotation.Value = outcome.Replaced
	if annotation.TxnID != string(it.txn) {
		annotation.Value = outcome.ReplacedReplay
	}
	p.rec.Add(&state.AnnotationSet{JobAnnotation: annotation})
}
