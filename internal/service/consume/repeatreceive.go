package consume

import (
	"fmt"
	"strconv"
	"strings"

	"queend"
	"queend/internal/core/state"
	"queend/internal/core/store"
	"queend/segment"
)

// A receive with an Attempt logs its result as a row, because responses are lost mostly when a broker fails (SQ36).
// The value has a line for each message:
//
//	lease, space, partition number, space, offset, line feed

const (
	attemptTime     = 5 * state.Minute
	maxAttemptBytes = 128
)

func (p *popPlan) namesAttempt() bool { return p.req.Receive != nil && p.req.Receive.Attempt != "" }

func (p *popPlan) attemptKey(q *state.Queue) state.Key {
	space := "\x00received/" + strconv.FormatUint(uint64(q.ID), 10)
	return state.Key{Tenant: q.Tenant, Space: space, Name: p.req.Receive.Attempt}
}

// noteReceive adds that row to the record of a claim. It leaves half of the key-value store to the deduplication ids,
// without which no message could be sent.
func (p *popPlan) noteReceive(rec *state.Record, lease queend.ID) {
	s := p.svc.State
	if !p.namesAttempt() || s.Rows.Bytes > p.svc.Config.KVMaxBytes/2 {
		return
	}
	var value []byte
	for _, m := range p.result.Messages {
		value = fmt.Appendln(value, lease, s.PartitionByUUID(m.PartitionUUID).ID, m.Offset)
	}
	rec.Add(s.NewRow(rec, p.attemptKey(p.group.Queue), string(value), rec.Timestamp+attemptTime))
}

// repeatReceive returns those messages of an earlier receive with the same Attempt that are still in flight, and begins
// their timeouts again. It returns nil if there is none.
func (p *popPlan) repeatReceive() (*PopResult, error) {
	if !p.namesAttempt() {
		return nil, nil
	}
	lease, earlier, err := p.loadReceived()
	if err != nil || len(earlier) == 0 {
		return nil, err
	}
	renewal := SettleRequest{Tenant: p.req.Tenant, Queue: p.req.Queue, MaxSeconds: maxLeaseSeconds}
	var memory int64
	for _, m := range earlier {
		memory += p.meter.Cost([]segment.Message{*m.Message})
		receipt := Receipt{Partition: m.PartitionUUID, Offset: m.Offset, Lease: lease}
		renewal.Changes = append(renewal.Changes, ReceiptChange{Receipt: receipt, Seconds: p.req.LeaseSeconds})
	}
	if err := p.meter.Share.Take(memory); err != nil {
		return nil, err
	}
	statuses, err := p.svc.Settle(p.ctx, &renewal)
	for i, status := range statuses {
		if status == ReceiptApplied {
			p.result.Messages = append(p.result.Messages, earlier[i])
		}
	}
	if len(p.result.Messages) == 0 {
		return nil, err
	}
	p.result.LeaseID, p.result.Group = lease, p.req.Group
	p.decrypt()
	return &p.result, nil
}

// loadReceived reads the retained messages in the row of the attempt.
func (p *popPlan) loadReceived() (lease queend.ID, all []Delivered, err error) {
	var places []state.Address
	p.svc.Locked(func() { lease, places, err = p.findReceived() })
	if err != nil || places == nil {
		return lease, nil, err
	}
	loader := p.svc.store.NewLoader(&store.Patience{Context: p.ctx})
	err = p.svc.Plan(func() (ready bool) {
		all, ready = nil, true
		for _, at := range places {
			part := p.svc.State.Partitions.Get(at.Partition)
			if part == nil || part.Queue.Groups[p.req.Group] == nil {
				continue
			}
			m, found, loaded := loader.Get(part, at.Offset)
			ready = ready && loaded
			if found {
				marks := part.Cursors.Find(part.Queue.Groups[p.req.Group].ID).Marks()
				from := DeliveredFrom{Queue: p.req.Queue, Partition: part.Name, PartitionUUID: part.UUID, marks: marks}
				all = append(all, Delivered{&m, &from})
			}
		}
		return ready
	}, loader.Load)
	if err != nil {
		return lease, nil, err
	}
	return lease, all, loader.ReserveCopies()
}

// findReceived decodes the row of the attempt, if there is one. The caller holds the lock.
func (p *popPlan) findReceived() (lease queend.ID, places []state.Address, err error) {
	q := p.svc.State.Queue(p.req.Tenant, p.req.Queue)
	if q == nil {
		return lease, nil, nil
	}
	row, found := p.svc.State.Rows.Get(p.attemptKey(q))
	if !found || !row.Live(p.svc.Now()) {
		return lease, nil, nil
	}
	var leaseText string
	for line := range strings.Lines(row.Value) {
		var at state.Address
		if _, err := fmt.Sscan(line, &leaseText, &at.Partition, &at.Offset); err != nil {
			return lease, nil, fmt.Errorf("the row of the receive attempt %q: %w", row.Name, err)
		}
		places = append(places, at)
	}
	lease, err = queend.ParseID(leaseText)
	return lease, places, err
}
