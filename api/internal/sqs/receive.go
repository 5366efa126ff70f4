package sqs

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"queend"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

const maxWaitSeconds = 20

var (
	messagesLimit = limit{"MaxNumberOfMessages", 1, maxBatchEntries, "Must be between 1 and 10, if provided."}
	waitLimit     = limit{"WaitTimeSeconds", 0, maxWaitSeconds, "Must be >= 0 and <= 20, if provided."}
)

var _ = add("ReceiveMessage", httpx.ReadWrite, receiveMessage, frequent|httpx.Claims, httpx.TraitsFunc(receiveTraits))

// receiveTraits allows for the longest wait if the request leaves it to the queue, which only the leader knows.
func receiveTraits(r *httpx.Request) httpx.Traits {
	seconds, _ := waitLimit.read(callOf(r).in.waitSeconds, maxWaitSeconds) //nolint:errcheck // the action refuses it
	t := httpx.Traits{Wait: time.Duration(seconds) * time.Second, Leases: true}
	t.Timeout = t.Wait + r.Server.PushTimeout
	if t.Wait > 0 {
		t.Abandon, t.Abandoned = data.AbandonPoll, data.AnsweredAsAbandoned
	}
	return t
}

func receiveMessage(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	req, err := c.popRequest(q)
	if err != nil {
		return err
	}
	if c.Batch != nil && req.Receive.Attempt != "" { // repeating a result may need the disk
		return engine.ErrMustWait
	}
	c.RequestedWait = req.TimeoutMS * state.Millisecond
	c.PopTimeout = time.Duration(req.TimeoutMS)*time.Millisecond + c.Server.PushTimeout
	w := c.newReceiver(q)
	if c.Batch == nil {
		res, err := c.pop(&req)
		return w.writeAll(&req, res, err)
	}
	c.Ctx.Response.SwapBody(c.out.buf[:0])
	data.BeginPoll(c.Request, req, func(r *httpx.Request, req *consume.PopRequest, res *consume.PopResult, err error) {
		c.Request = r
		c.beginResponse()
		c.conclude(w.writeAll(req, res, err))
	})
	return httpx.ErrResponded
}

// popRequest follows SQ30 to SQ32.
func (c *call) popRequest(q queue) (consume.PopRequest, error) {
	batch, err1 := messagesLimit.read(c.in.maxMessages, 1)
	wait, err2 := waitLimit.read(c.in.waitSeconds, q.number(waitTimeSeconds))
	lease, err3 := visibilityLimit.read(c.in.visibilitySeconds, q.number(visibilityTimeout))
	req := consume.PopRequest{
		Tenant: c.Tenant, Queue: q.Name, Batch: int(batch), Partitions: int(batch), LeaseSeconds: lease,
		Wait: wait > 0, TimeoutMS: wait * 1000, Caller: delivery.Caller{Address: c.PeerAddress()}, Receive: &consume.Receive{},
	}
	if !q.isFIFO() {
		req.PerPartition = 1
	}
	if c.Producer != nil {
		req.Caller.Subject = *c.Producer
	}
	if policy := q.redrivePolicy(); policy.MaxReceives > 0 && policy.target() != q.Name {
		req.Receive = &consume.Receive{
			MaxReceives: policy.MaxReceives, RedriveTo: policy.target(),
			Redriven: func(headers []byte, receives int64) []byte { return redriven(headers, q.Name, receives) },
		}
	}
	if q.isFIFO() {
		req.Receive.Attempt = string(c.in.attempt)
	}
	return req, cmp.Or(err1, err2, err3)
}

// pop claims messages on a goroutine.
func (c *call) pop(req *consume.PopRequest) (*consume.PopResult, error) {
	if !req.Wait {
		return c.Broker.Consumer.Pop(c.ctx, *req)
	}
	ctx, cancel := context.WithTimeout(c.Metered(context.Background()), c.TimeLeft(c.PopTimeout))
	defer cancel()
	req.TimeoutMS = min(req.TimeoutMS, c.WaitLeft(req.TimeoutMS))
	req.Watch, req.StillThere = c.WatchHangup, func() bool { return !c.ClientGone() }
	if !req.StillThere() {
		data.AbandonPoll(c.Request)
		return nil, httpx.ErrResponded
	}
	return c.Broker.Consumer.Pop(ctx, *req)
}

// receiver writes the messages of one receive. It has copies of what it needs of the request, which may be gone by then.
type receiver struct {
	*call
	queue       queue
	handles     handleCodec
	lease       queend.ID
	names       [][]byte // of the message attributes that were asked for
	systemNames [][]byte
	endpoint    endpoint // only with systemNames
	system      []pair   // reused for each message
	numbers     []byte   // likewise
}

func (c *call) newReceiver(q queue) *receiver {
	w := &receiver{call: c, queue: q, handles: handlesOf(q.Name)}
	w.names = cloneAll(c.in.messageAttributeNames)
	if w.systemNames = cloneAll(c.in.attributeNames, c.in.systemAttributeNames); w.asks("SenderId") || w.asks(sourceAttributeName) {
		w.endpoint = c.endpoint()
	}
	return w
}

func cloneAll(lists ...[][]byte) [][]byte {
	all := slices.Concat(lists...)
	for i := range all {
		all[i] = bytes.Clone(all[i])
	}
	return all
}

// writeAll writes the result of a pop. A long poll whose client has hung up gets no messages (R11).
func (w *receiver) writeAll(req *consume.PopRequest, res *consume.PopResult, err error) error {
	switch {
	case err != nil || len(res.Messages) == 0:
	case !data.MayDeliver(w.Request, req, res):
		data.AbandonPoll(w.Request)
		return httpx.ErrResponded
	default:
		w.lease = res.LeaseID
		size := 0
		for i := range res.Messages {
			size += len(res.Messages[i].Payload)
		}
		w.out.buf = slices.Grow(w.out.buf, size+size/16) // growing in steps would allocate five times the size
		w.out.list("Messages", "Message", len(res.Messages), func(i int) {
			w.out.object(func() { w.write(res.Messages[i]) })
		})
	}
	return err
}

// write follows SQ33.
func (w *receiver) write(d consume.Delivered) {
	o, m := &w.out, loadMessage(d.Payload, d.Headers)
	o.token("MessageId", d.ID.Append)
	o.token("ReceiptHandle", func(dst []byte) []byte {
		return w.handles.append(dst, consume.Receipt{Partition: d.PartitionUUID, Offset: d.Offset, Lease: w.lease})
	})
	o.digest("MD5OfBody", md5.Sum(m.body))
	o.bytes("Body", m.body)
	if len(w.systemNames) > 0 {
		o.pairs(attributesMap, w.systemAttributes(d, &m))
	}
	selected := slices.DeleteFunc(m.attributes, func(v typedValue) bool { return !selects(w.names, v.name) })
	if len(selected) == 0 {
		return
	}
	o.digest("MD5OfMessageAttributes", digest(selected))
	o.entries(messageAttributesMap, len(selected), func(i int) []byte { return selected[i].name }, func(i int) {
		v, member := &selected[i], "StringValue"
		if v.isBinary() {
			member = "BinaryValue"
		}
		o.object(func() {
			o.bytes(member, v.encoded())
			o.bytes("DataType", v.dataType)
		})
	})
}

// selects reports whether MessageAttributeNames asks for an attribute. As in AWS, the dot of prefix.* is not part of
// the prefix.
func selects(patterns [][]byte, name []byte) bool {
	return slices.ContainsFunc(patterns, func(pattern []byte) bool {
		prefix, open := bytes.CutSuffix(pattern, []byte(".*"))
		return open && bytes.HasPrefix(name, prefix) || string(pattern) == "All" || string(pattern) == "*" || bytes.Equal(pattern, name)
	})
}

const sourceAttributeName = "DeadLetterQueueSourceArn"

// asks reports whether the request asks for a system attribute.
func (w *receiver) asks(name string) bool {
	return slices.ContainsFunc(w.systemNames, func(asked []byte) bool { return string(asked) == name || isAll(asked) })
}

// systemAttributes follows SQ34.
func (w *receiver) systemAttributes(d consume.Delivered, m *message) []pair {
	w.system, w.numbers = w.system[:0], w.numbers[:0]
	add := func(name string, value func() []byte) {
		if !w.asks(name) {
			return
		}
		if text := value(); len(text) > 0 {
			w.system = append(w.system, pair{[]byte(name), text})
		}
	}
	number := func(n int64) []byte {
		from := len(w.numbers)
		w.numbers = strconv.AppendInt(w.numbers, n, 10)
		return w.numbers[from:]
	}
	clock := w.Clock()
	createdAt := clock.CreatedAt(d.PartitionUUID, d.Time)
	count, first := d.Receives()
	add("SenderId", func() []byte {
		if d.HasProducer {
			return d.Producer
		}
		return []byte(w.endpoint.account)
	})
	add("SentTimestamp", func() []byte { return number(sentAt(clock, d.ID, createdAt) / state.Millisecond) })
	add("ApproximateReceiveCount", func() []byte { return number(m.receives + count) })
	add("ApproximateFirstReceiveTimestamp", func() []byte { return number(clock.Wall(first) / state.Millisecond) })
	if w.queue.isFIFO() {
		add("MessageGroupId", func() []byte { return []byte(d.Partition) })
		add("MessageDeduplicationId", func() []byte { return deduplicationID(d, m) })
		add("SequenceNumber", func() []byte { return appendSequenceNumber(nil, createdAt, d.Offset) })
	} else {
		add("MessageGroupId", func() []byte { return []byte(tenantOf(d.Partition)) })
	}
	add(traceAttributeName, func() []byte { return m.trace })
	if m.source != nil {
		add(sourceAttributeName, func() []byte { return []byte(w.endpoint.arn(string(m.source))) })
	}
	return w.system
}

// deduplicationID gives a dead letter its message id. With that of the original, sending it back would store nothing.
func deduplicationID(d consume.Delivered, m *message) []byte {
	if m.source != nil {
		return d.ID.Append(nil)
	}
	return d.TxnID
}

// sentAt returns the wall time at which a message was sent. A delayed or redriven message is stored later than that,
// but keeps its id, which is a UUID of version 7 with the steady time in milliseconds.
func sentAt(clock broker.Clock, id queend.ID, createdAt int64) int64 {
	if id[6]>>4 != 7 {
		return createdAt
	}
	return min(createdAt, clock.Wall(int64(binary.BigEndian.Uint64(id[:])>>16)*state.Millisecond))
}

// tenantOf returns the group id for a partition of a standard queue, or "" if its messages have none (SQ29).
func tenantOf(partition string) string {
	pool := strings.TrimSuffix(strings.TrimRight(partition, "0123456789"), "p") // without a number or a priority
	if partition == state.DefaultPartition || pool == "~" {
		return ""
	}
	if group, isPool := strings.CutSuffix(pool, tenantPool); isPool {
		return group
	}
	return partition
}
