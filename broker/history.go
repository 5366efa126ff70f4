package broker

import (
	"fmt"

	"queend"
	"queend/segment"
)

// historyStep is how many messages are read at a time.
const historyStep = 1024

// saveHistory writes what was counted in minutes that are over, at the end
// also the running one's. While the disk is full it waits.
func (b *Broker) saveHistory(end bool) {
	if b.diskIsFull() {
		return
	}
	var points []queuePoint
	b.locked(func() {
		until := b.now() + 1
		if !end && b.cfg.HistoryFlushMS*Millisecond >= Minute {
			until -= until % Minute
		}
		points = b.takeUnsaved(until)
	})
	if len(points) == 0 {
		return
	}
	m := &segment.Message{Payload: encodeHistory(points)}
	b.locked(func() {
		b.ensureInternalQueue(DefaultTenant, historyQueue, b.historySeconds())
		b.pushInternal(DefaultTenant, historyQueue, historyPartition, m)
	})
}

func (b *Broker) historySeconds() int64 { return b.cfg.HistoryDays * int64(Day/Second) }

// initHistory puts the last minutes back into memory. It is the last step of a
// start. A history that cannot be read does not keep the broker from starting.
func (b *Broker) initHistory() {
	var now int64
	b.locked(func() {
		if now = b.now(); b.state.queue(DefaultTenant, historyQueue) != nil && b.cfg.HistoryDays > 0 {
			b.ensureInternalQueue(DefaultTenant, historyQueue, b.historySeconds())
		}
	})
	from := now - now%Minute - minutesKept*Minute
	err := b.readHistory(from, func(points []queuePoint) {
		b.locked(func() {
			for i := range points {
				p := &points[i]
				if q := b.state.queues[p.queue]; q != nil && p.At >= from {
					bucketAt(&trafficOf(q).minutes, p.At, minutesKept).Add(&p.Traffic)
				}
			}
		})
	})
	if err != nil {
		b.report(jobHistory, err)
		from = now
	}
	b.history.from = from
}

// readHistory shows take the points that were written at or after a time, in
// the order of their writing. It is called without the lock.
func (b *Broker) readHistory(from int64, take func(points []queuePoint)) error {
	next, err := b.historySince(from)
	for err == nil {
		var v *view
		b.locked(func() {
			if p := b.historyOf(); p != nil && next < p.end {
				v = b.viewSpan(p, next, historyStep)
			}
		})
		if v == nil {
			return nil
		}
		var msgs []segment.Message
		msgs, err = v.read(b.cfg.PopMaxBytes)
		v.release()
		if err != nil || len(msgs) == 0 {
			break
		}
		next = msgs[len(msgs)-1].Offset + 1
		for i := range msgs {
			if msgs[i].Gone {
				continue
			}
			points, derr := decodeHistory(msgs[i].Payload)
			if derr != nil {
				return fmt.Errorf("history at offset %d: %w", msgs[i].Offset, derr)
			}
			take(points)
		}
	}
	return err
}

// historySince is the offset of the first message written at or after a time.
func (b *Broker) historySince(from int64) (off queend.Offset, err error) {
	err = b.planWithLookup(func(lookup *idLookup) (ready bool) {
		if p := b.historyOf(); p != nil {
			off, ready = lookup.firstAt(p, from)
			return ready
		}
		return true
	})
	return off, err
}

// historyOf returns where the history is, nil before the first.
func (b *Broker) historyOf() *partition {
	if q := b.state.queue(DefaultTenant, historyQueue); q != nil {
		return b.state.partition(q, historyPartition)
	}
	return nil
}

// maintainHistory saves the traffic history, and checks whether a history that
// could not be read is readable again.
func (b *Broker) maintainHistory() {
	b.saveHistory(false)
	if b.jobs.failing(jobHistory) {
		b.report(jobHistory, b.readHistory(b.cfg.Now()-minutesKept*Minute, func([]queuePoint) {}))
	}
}
