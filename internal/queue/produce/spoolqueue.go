package produce

import (
	"sync"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// The spool is the hidden queue state.SpoolQueue, so it is flushed, backed up and replicated like any message (CL26).
// Each message there has the id of a spooled push, and its spool record as the payload. One log record pushes
// messages, copies those that cannot be pushed to the failed partition, and moves the start of the pending one. A
// restarted broker or a new leader therefore continues exactly where the committed records end.

// queueMessage returns the message that holds a spool record.
func queueMessage(id queend.ID, record []byte) segment.Message {
	return segment.Message{ID: id, TxnID: id.Append(nil), Payload: record}
}

// appendPending logs messages for the pending partition, in records of about RecordBytes. The caller holds spoolOrder.
func (svc *Service) appendPending(messages []segment.Message) {
	for len(messages) > 0 {
		n, size := 1, len(messages[0].Payload)
		for ; n < len(messages) && size+len(messages[n].Payload) <= RecordBytes; n++ {
			size += len(messages[n].Payload)
		}
		svc.engine.Locked(func() {
			pending, _ := svc.ensureSpoolQueue()
			rec := svc.engine.Begin()
			addMessages(rec, pending, messages[:n])
			svc.engine.Commit(rec)
		})
		messages = messages[n:]
	}
}

// HasSpooled reports whether pushes wait in the spool. The caller holds the lock.
func (svc *Service) HasSpooled() bool {
	pending, _ := svc.state.SpoolPartitions()
	return pending != nil && pending.Retained() > 0
}

// ensureSpoolQueue returns the partitions of the queue, and creates it if needed. No retention rule
// applies to it. The caller holds the lock.
func (svc *Service) ensureSpoolQueue() (pending, failed *state.Partition) {
	if pending, failed := svc.state.SpoolPartitions(); pending != nil {
		return pending, failed
	}
	rec := svc.engine.Begin()
	q := svc.engine.AddQueue(rec, state.DefaultTenant, state.SpoolQueue)
	q.Namespace, q.Task, q.Options = "", "", state.Options{}
	rec.Add(q)
	rec.Add(svc.engine.NewPartition(rec, q.ID, state.SpoolPendingPartition))
	rec.Add(svc.engine.NewPartition(rec, q.ID, state.SpoolFailedPartition))
	svc.engine.Commit(rec)
	return svc.state.SpoolPartitions()
}

// addMessages adds the event that appends messages to a partition, if there are any.
func addMessages(rec *state.Record, p *state.Partition, messages []segment.Message) {
	if len(messages) == 0 {
		return
	}
	size := MessageOverhead
	for i := range messages {
		size += codec.MessageHead + codec.FramedBytes(messages[i].Payload)
	}
	rec.Encoder.Grow(size)
	state.AppendPushed(&rec.Encoder, p.ID, p.End, len(messages))
	for i := range messages {
		codec.AppendMessage(&rec.Encoder, &messages[i])
	}
}

// SpoolCounts are the sizes of the spool.
type SpoolCounts struct {
	Pending     int64 // messages that wait for the drain
	Failed      int64 // records that it has set aside
	FailedBytes int64 // the size of those records; too low if reading them failed
}

// failedSize is the size of the records in the failed partition. The state has only their compressed
// size, so each broker reads them once, and again after some were cleared.
type failedSize struct {
	mu         sync.Mutex // taken before the state lock
	start, end queend.Offset
	bytes      int64 // the size of the records from start up to end
}

// CountSpool returns the sizes of the spool. The caller must not hold the lock.
func (svc *Service) CountSpool() (counts SpoolCounts, err error) {
	size := &svc.failedSize
	size.mu.Lock()
	defer size.mu.Unlock()
	var view *store.View
	svc.engine.Locked(func() {
		if pending, failed := svc.state.SpoolPartitions(); pending != nil {
			counts.Pending, counts.Failed = pending.Retained(), failed.Retained()
			if size.start != failed.Start {
				size.start, size.end, size.bytes = failed.Start, failed.Start, 0
			}
			view = svc.store.View(failed, size.end, counts.Failed)
		}
	})
	if view == nil {
		return counts, nil
	}
	defer view.Release()
	for {
		messages, err := view.Read(drainBytes)
		if err != nil || len(messages) == 0 {
			counts.FailedBytes = size.bytes
			return counts, err
		}
		for i := range messages {
			size.end, size.bytes = messages[i].Offset+1, size.bytes+int64(len(messages[i].Payload))
		}
	}
}
