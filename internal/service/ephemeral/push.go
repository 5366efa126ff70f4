package ephemeral

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/state"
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
	if !svc.engine.AllowEphemeral(req.Tenant, len(req.Payloads)) {
		return engine.Refuse(engine.CodeRateLimited,
			fmt.Sprintf("the tenant may push %d ephemeral messages a second", svc.limits.Rate.PerSecond))
	}
	return svc.push(queueKey(req.Tenant, req.Queue), newBatch(req))
}

func (svc *Service) push(key string, b *batch) error {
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
	now := svc.now()
	if err := svc.admit(key, b, now); err != nil {
		return err
	}
	q, err := svc.open(key)
	if err != nil {
		return err
	}
	p := q.openPartition(b.partition)
	for _, m := range b.messages {
		m.seq, m.pushedAt, m.partition = svc.nextSerial(), now, p
		q.add(m)
	}
	for !q.options.holds(q.length(), q.bytes) {
		q.remove(q.oldest())
		q.drops.Bounds++
		svc.totals.Drops.Bounds++
	}
	svc.used(q, now)
	svc.wakeGroups(q, "")
	svc.wakeGroups(q, b.partition)
	return nil
}

// admit refuses a batch that the bounds of its queue (E10) or of the broker do not allow. It creates nothing.
func (svc *Service) admit(key string, b *batch, now int64) error {
	q, found := svc.queues.Get(key)
	cost := b.cost
	if found {
		svc.expire(q, now)
		svc.changed(q)
	} else {
		q = &queue{options: Options{}.inForce(svc.limits)}
		cost += queueCost(key)
	}
	switch o := &q.options; {
	case o.holds(q.length()+int64(len(b.messages)), q.bytes+b.bytes):
	case o.Policy == DropOldest && b.largest <= o.MaxBytes:
		cost -= q.displacedBy(b)
	default:
		return engine.Refuse(engine.CodeQueueFull, q.whyFull(b))
	}
	if !svc.fits(cost, forPushes) {
		return svc.errNoMemory()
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

// displacedBy returns the cost of the messages that a batch which does not fit would drop, its own included.
func (q *queue) displacedBy(b *batch) (cost int64) {
	length, size := q.length()+int64(len(b.messages)), q.bytes+b.bytes
	drop := func(_ uint64, m *message) (more bool) {
		length, size, cost = length-1, size-int64(len(m.payload)), cost+messageCost(m.payload)
		return !q.options.holds(length, size)
	}
	q.messages.Scan(drop)
	for i := 0; !q.options.holds(length, size); i++ {
		drop(0, b.messages[i])
	}
	return cost
}
