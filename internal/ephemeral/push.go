package ephemeral

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// PushRequest adds messages to one partition of a queue.
type PushRequest struct {
	Tenant    queend.ID
	Queue     string
	Partition string   // "": the default partition
	Payloads  [][]byte // each is one JSON value; they are copied
}

// batch is the messages of a push.
type batch struct {
	partition string
	messages  []*message
	bytes     int64 // of the payloads
	largest   int64
	cost      int64
}

func newBatch(req *PushRequest) *batch {
	b := &batch{partition: cmp.Or(req.Partition, state.DefaultPartition), messages: make([]*message, len(req.Payloads))}
	b.cost = partitionCost(b.partition)
	for i, payload := range req.Payloads {
		b.messages[i] = &message{payload: bytes.Clone(payload)} // apart, so that each can be freed on its own
		b.bytes += int64(len(payload))
		b.largest = max(b.largest, int64(len(payload)))
		b.cost += messageCost(b.messages[i].payload)
	}
	return b
}

// Push stores all messages or none (E2).
func (svc *Service) Push(ctx context.Context, req *PushRequest) error {
	err := cmp.Or(checkName("queue", req.Queue), checkOptionalName("partition", req.Partition),
		checkCount("messages", len(req.Payloads)))
	if err != nil {
		return err
	}
	if err := svc.confirmLead(ctx); err != nil {
		return err
	}
	return svc.push(req.Tenant, queueKey(req.Tenant, req.Queue), newBatch(req))
}

func (svc *Service) push(tenant queend.ID, key string, b *batch) error {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.off {
		return errDisabled
	}
	if len(b.messages) == 0 {
		return nil
	}
	if b.bytes <= svc.limits.QueueMaxBytes {
		svc.makeRoom(b.cost + queueCost(key))
	}
	q, now := svc.upToDate(key)
	if err := svc.admit(q, key, b); err != nil {
		return err
	}
	if !svc.engine.Rates.AllowEphemeral(tenant, len(b.messages)) { // last, so that a refused push uses none of the rate
		return engine.Refuse(engine.CodeRateLimited,
			fmt.Sprintf("the tenant may push %d ephemeral messages a second", svc.limits.Rate.PerSecond))
	}
	before := svc.totals.Bytes
	if q == nil {
		q = svc.create(key)
	}
	p := q.openPartition(b.partition, svc.nextSerial())
	for _, m := range b.messages {
		m.seq, m.pushedAt, m.partition, m.partitionID = svc.nextSerial(), now, p, p.id
		q.add(m)
	}
	for !svc.displace(q, now, before) {
		svc.yield(messagesPerHold)
		now = svc.now()
	}
	svc.wakeGroups(q, "")
	svc.wakeGroups(q, b.partition)
	return nil
}

// displace ends a push: it drops the messages that are beyond the bounds (E10), or reports that it has left some. It
// does not leave those whose memory the push was admitted against; before is the memory that was in use until then.
func (svc *Service) displace(q *queue, now, before int64) (done bool) {
	if q.removed {
		return true
	}
	defer svc.used(q, now)
	for steps := 0; q.options.Policy == DropOldest && !q.options.holds(q.length(), q.bytes); steps++ {
		if steps >= messagesPerHold && (svc.totals.Bytes <= before || svc.fits(0, forPushes)) {
			return false
		}
		q.remove(q.oldest())
		q.drops.Bounds++
		svc.totals.Drops.Bounds++
	}
	return true
}

// admit refuses a batch that the bounds of its queue (E10) or of the broker do not allow. q is nil for a new queue.
func (svc *Service) admit(q *queue, key string, b *batch) error {
	cost, isNew := b.cost, q == nil
	if isNew {
		q = &queue{options: Options{}.inForce(svc.limits)}
		cost += queueCost(key)
	} else if _, exists := q.partitions.Get(b.partition); exists {
		cost -= partitionCost(b.partition)
	}
	switch o := &q.options; {
	case o.holds(q.length()+int64(len(b.messages)), q.bytes+b.bytes):
	case o.Policy == DropOldest && b.largest <= o.MaxBytes:
		cost -= q.displacedBy(b)
	default:
		return engine.Refuse(engine.CodeQueueFull, q.whyFull(b))
	}
	if cost > 0 && !svc.fits(cost, forPushes) {
		return svc.errNoMemory()
	}
	if err := svc.engine.Memory.CheckRoomFor("ephemeral messages", nil); err != nil && cost > 0 {
		return err
	}
	if isNew {
		return svc.admitQueue(key)
	}
	return nil
}

// whyFull explains the refusal of a batch, and tells whether a retry can succeed.
func (q *queue) whyFull(b *batch) string {
	o, length := &q.options, int64(len(b.messages))
	size := fmt.Sprintf("the push (messages: %d, bytes: %d)", length, b.bytes)
	switch {
	case b.largest > o.MaxBytes:
		return fmt.Sprintf("%s can never fit: it has a payload of %d bytes, and maxBytes is %d", size, b.largest, o.MaxBytes)
	case !o.holds(length, b.bytes):
		return fmt.Sprintf("%s can never fit: maxLength is %d and maxBytes is %d; split it", size, o.MaxLength, o.MaxBytes)
	}
	return fmt.Sprintf("%s does not fit now: the queue holds %d of at most %d messages, and %d of at most %d bytes",
		size, q.length(), o.MaxLength, q.bytes, o.MaxBytes)
}

// displacedBy returns the cost of the messages that a batch which does not fit would drop, its own included. It stops
// counting at the cost of the batch, so the size of the push bounds its time.
func (q *queue) displacedBy(b *batch) (cost int64) {
	length, size := q.length()+int64(len(b.messages)), q.bytes+b.bytes
	more := true
	drop := func(_ uint64, m *message) bool {
		length, size, cost = length-1, size-int64(len(m.payload)), cost+messageCost(m.payload)
		more = cost < b.cost && !q.options.holds(length, size)
		return more
	}
	q.messages.Scan(drop)
	for i := 0; more; i++ {
		drop(0, b.messages[i])
	}
	return cost
}
