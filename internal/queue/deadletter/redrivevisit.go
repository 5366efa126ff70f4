package deadletter

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// visit moves the next messages of a partition, and reports whether the task is done with it.
func (r *run) visit(id queend.PartitionID, left *budget) (done bool, err error) {
	msgs, err := r.read(id, *left)
	if store.IsDamage(err) {
		r.refusal = cmp.Or(r.refusal, "Some messages are damaged.")
		return true, nil
	} else if err != nil {
		return false, err
	}
	var size int64
	for i := range msgs {
		size += int64(len(msgs[i].Payload) + len(msgs[i].Headers))
	}
	release, err := r.svc.engine.Admission.Admit(context.Background(), size)
	if err != nil {
		return false, err
	}
	defer release()
	before := r.passed
	gone, err := r.at(id, func(from place) { done = r.moveAll(from, msgs) })
	left.messages -= r.passed - before
	left.bytes -= size
	return done || gone, err
}

// place is where the group stands in a partition of the source.
type place struct {
	delivery.Position
	partition *state.Partition
	group     *state.Group
	sweep     *sweep // nil unless the group gets its messages as jobs
}

// pass takes the group past its next message, or past any job. That is skipped, unless it has an end of its own.
func (r *run) pass(rec *state.Record, p place, m *segment.Message, own ...outcome.Entry) {
	w := outcome.For(r.svc.engine, rec, p.group)
	outcome.PassOne(w, p.partition, p.CursorFor(p.group), m.Offset, outcome.Skipped, own...)
}

// at calls use under the lock, unless no message may move now or the partition is gone.
func (r *run) at(id queend.PartitionID, use func(place)) (gone bool, err error) {
	err = r.svc.store.NewLookup().For(engine.TaskRedrive).Plan(func(lookup *store.IDLookup) bool {
		p, g := r.svc.state.Partitions.Get(id), r.group()
		gone = p == nil
		if gone || g == nil {
			return true
		}
		pos, exact := delivery.PositionOf(lookup, g, p)
		from := place{Position: pos, partition: p, group: g}
		if exact && pos.Cursor.Parallel(p) {
			from.sweep, exact = r.sweepOf(lookup, p)
		}
		if exact {
			use(from)
		}
		return exact
	})
	return gone, err
}

// read returns the next messages of a partition.
func (r *run) read(id queend.PartitionID, most budget) ([]segment.Message, error) {
	var view *store.View
	_, err := r.at(id, func(from place) {
		next := from.Next
		if from.sweep != nil {
			next = r.seekJob(from)
		}
		view = r.svc.store.View(from.partition, next, most.messages)
	})
	if view == nil {
		return nil, err
	}
	defer view.Release()
	return view.Read(most.bytes)
}

// moveAll moves those of the messages that are still next in line, and reports whether the task is done with their
// partition. The caller holds the lock.
func (r *run) moveAll(from place, msgs []segment.Message) (done bool) {
	if from.sweep != nil {
		return r.moveJobs(from, msgs)
	}
	for i := range msgs {
		m := &msgs[i]
		switch {
		case m.Offset != from.Next:
			continue
		case m.Time > r.Started: // it may have been moved and failed again, so that the task would never end
			return true
		case from.Cursor.Leased(r.svc.engine.Now()): // its receiver may yet delete it
			return false
		}
		refusal, full := r.move(from, m)
		if full {
			return false
		}
		if refusal != "" {
			r.refusal = cmp.Or(r.refusal, refusal)
			return true
		}
		r.passed++
		from.Position, _ = delivery.PositionOf(nil, from.group, from.partition) // exact, because it has a cursor
	}
	return from.Next >= from.partition.End
}

// move commits the move of one message, unless that is refused for good, or the destination is full for now.
func (r *run) move(from place, m *segment.Message) (refusal string, full bool) {
	svc, source := r.svc, from.partition.Queue
	if svc.state.IsCancelled(from.partition, from.group, m.Offset) {
		rec := svc.engine.Begin()
		r.pass(rec, from, m)
		svc.engine.Commit(rec)
		return "", false
	}
	if state.Expiry(m) <= svc.engine.Now() {
		r.expire(from, m)
		return "", false
	}
	home, headers := header.CutSQSOrigin(m.Headers)
	destination := cmp.Or(r.Destination, home)
	switch {
	case destination == "":
		return "CouldNotDetermineMessageSource", false
	case r.Destination == "" && !slices.Contains(r.Origins, home):
		return "A message is from a queue that no longer has this dead-letter queue, or that the token may not use.", false
	case svc.state.Queue(source.Tenant, destination) == nil:
		return "AWS.SimpleQueueService.NonExistentQueue", false
	}
	rec := svc.engine.Begin()
	err := svc.producer.PlanReturn(rec, from.partition, m, destination, header.AddOriginalID(headers, m.ID))
	if errors.Is(err, produce.ErrNoRoom) {
		return "", true
	} else if err != nil {
		return err.Error(), false
	}
	r.pass(rec, from, m)
	r.Moved++
	rec.Add(svc.state.NewRow(rec, keyOf(countSpace, source.ID), strconv.FormatInt(r.Moved, 10), state.Never))
	svc.engine.Commit(rec)
	return "", false
}

// expire passes a message whose lifetime is over, as a claim would. A move would bring it back to life.
func (r *run) expire(from place, m *segment.Message) {
	rec := r.svc.engine.Begin()
	end := outcome.Entry{Kind: outcome.Expired, Job: outcome.JobAt(from.partition, m.Offset, m.TxnID)}
	if from.partition.Queue.Options.FileExpired {
		letter := Entry{Message: *m, Failure: Failure{At: m.Offset, Text: Expired}}
		_, end = r.svc.deadLetters.File(rec, from.group.Name, from.partition, &letter)
	}
	r.pass(rec, from, m, end)
	delivery.Of(from.group).Expired++
	r.svc.engine.Commit(rec)
}
