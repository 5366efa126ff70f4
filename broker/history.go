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
func (svc *telemetryService) saveHistory(end bool) {
	if svc.diskIsFull() {
		return
	}
	var points []queuePoint
	svc.locked(func() {
		until := svc.now() + 1
		if !end && svc.cfg.HistoryFlushMS*Millisecond >= Minute {
			until -= until % Minute
		}
		points = svc.traffic.takeUnsaved(until)
	})
	if len(points) == 0 {
		return
	}
	m := &segment.Message{Payload: encodeHistory(points)}
	svc.locked(func() {
		svc.ensureInternalQueue(DefaultTenant, historyQueue, svc.historySeconds())
		svc.producer.pushInternal(DefaultTenant, historyQueue, historyPartition, m)
	})
}

func (svc *telemetryService) historySeconds() int64 { return svc.cfg.HistoryDays * int64(Day/Second) }

// initHistory puts the last minutes back into memory. It is the last step of a
// start. A history that cannot be read does not keep the broker from starting.
func (svc *telemetryService) initHistory() {
	var now int64
	svc.locked(func() {
		if now = svc.now(); svc.state.queue(DefaultTenant, historyQueue) != nil && svc.cfg.HistoryDays > 0 {
			svc.ensureInternalQueue(DefaultTenant, historyQueue, svc.historySeconds())
		}
	})
	from := now - now%Minute - minutesKept*Minute
	err := svc.readHistory(from, func(points []queuePoint) {
		svc.locked(func() {
			for i := range points {
				p := &points[i]
				if q := svc.state.queues[p.queue]; q != nil && p.At >= from {
					bucketAt(&trafficOf(q).minutes, p.At, minutesKept).Add(&p.Traffic)
				}
			}
		})
	})
	if err != nil {
		svc.report(jobHistory, err)
		from = now
	}
	svc.traffic.completeFrom = from
}

// readHistory shows take the points that were written at or after a time, in
// the order of their writing. It is called without the lock.
func (svc *telemetryService) readHistory(from int64, take func(points []queuePoint)) error {
	next, err := svc.historySince(from)
	for err == nil {
		var v *view
		svc.locked(func() {
			if p := svc.historyOf(); p != nil && next < p.end {
				v = svc.store.viewSpan(p, next, historyStep)
			}
		})
		if v == nil {
			return nil
		}
		var msgs []segment.Message
		msgs, err = v.read(svc.cfg.PopMaxBytes)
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
func (svc *telemetryService) historySince(from int64) (off queend.Offset, err error) {
	err = svc.store.planWithLookup(func(lookup *idLookup) (ready bool) {
		if p := svc.historyOf(); p != nil {
			off, ready = lookup.firstAt(p, from)
			return ready
		}
		return true
	})
	return off, err
}

// historyOf returns where the history is, nil before the first.
func (svc *telemetryService) historyOf() *partition {
	if q := svc.state.queue(DefaultTenant, historyQueue); q != nil {
		return svc.state.partition(q, historyPartition)
	}
	return nil
}

// maintainHistory saves the traffic history, and checks whether a history that
// could not be read is readable again.
func (svc *telemetryService) maintainHistory() {
	svc.saveHistory(false)
	if svc.jobs.failing(jobHistory) {
		svc.report(jobHistory, svc.readHistory(svc.cfg.Now()-minutesKept*Minute, func([]queuePoint) {}))
	}
}
