package produce

import (
	"sync"

	"queend"
	"queend/internal/base/codec"
	"queend/internal/core/spool"
	"queend/internal/core/state"
	"queend/internal/core/store"
	"queend/segment"
)

// A cluster keeps its spool in state.SpoolQueue, because files would be lost with their member
// (CL26). Each message there has the id of a spooled push, and its spool record as the payload. The
// start of the pending partition is the spool position. One log record pushes messages, copies those
// that cannot be pushed to the failed partition, and moves that start, so a new leader continues
// exactly where the committed records end.

// appendToSpoolQueue logs spool records, of which recs has one for each buffered result. The caller
// holds spoolOrder.
func (svc *Service) appendToSpoolQueue(recs []byte, results []PushResult) {
	var messages []segment.Message
	size := 0
	for i := range results {
		if results[i].Status != PushBuffered {
			continue
		}
		m := segment.Message{ID: results[i].ID, TxnID: results[i].ID.Append(nil)}
		m.Payload, recs = spool.Cut(recs)
		if len(messages) > 0 && size+len(m.Payload) > RecordBytes {
			svc.commitSpooled(messages)
			messages, size = messages[:0], 0
		}
		messages, size = append(messages, m), size+len(m.Payload)
	}
	svc.commitSpooled(messages)
}

func (svc *Service) commitSpooled(messages []segment.Message) {
	svc.Locked(func() {
		pending := svc.ensureSpoolQueue()
		rec := svc.Begin()
		addMessages(rec, pending, messages)
		svc.Commit(rec)
	})
}

// ensureSpoolQueue returns the pending partition, and creates the queue if needed. No retention rule
// applies to it. The caller holds the lock.
func (svc *Service) ensureSpoolQueue() *state.Partition {
	if pending, _ := svc.State.SpoolPartitions(); pending != nil {
		return pending
	}
	rec := svc.Begin()
	q := svc.AddQueue(rec, state.DefaultTenant, state.SpoolQueue)
	q.Namespace, q.Task, q.Options = "", "", state.Options{}
	rec.Add(q)
	rec.Add(svc.NewPartition(rec, q.ID, state.SpoolPendingPartition))
	rec.Add(svc.NewPartition(rec, q.ID, state.SpoolFailedPartition))
	svc.Commit(rec)
	pending, _ := svc.State.SpoolPartitions()
	return pending
}

// addMessages adds the event that appends messages to a partition.
func addMessages(rec *state.Record, p *state.Partition, messages []segment.Message) {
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

// SpoolCounts are the sizes of a cluster's spool.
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

// CountSpoolQueue returns the sizes of a cluster's spool. The caller must not hold the lock.
func (svc *Service) CountSpoolQueue() (counts SpoolCounts, err error) {
	size := &svc.failedSize
	size.mu.Lock()
	defer size.mu.Unlock()
	var view *store.View
	svc.Locked(func() {
		if pending, failed := svc.State.SpoolPartitions(); pending != nil {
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
