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
	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/broker"
)

const maxWaitSeconds = 20

var (
	messagesLimit = limit{"MaxNumberOfMessages", 1, maxBatchEntries, "Must be between 1 and 10, if provided."}
	waitLimit     = limit{"WaitTimeSeconds", 0, maxWaitSeconds, "Must be >= 0 and <= 20, if provided."}
)

var _ = add("ReceiveMessage", httpx.ReadWrite, receiveMessage, httpx.Awaits, httpx.TraitsFunc(receiveTraits))

// abandonedHeader marks the empty response to a long poll whose client seems to have hung up.
const abandonedHeader = "X-Queen-Abandoned"

// receiveTraits allows for the longest wait if the request leaves it to the queue, which only the leader knows.
func receiveTraits(r *httpx.Request) httpx.Traits {
	c := callOf(r)
	seconds, _ := waitLimit.read(c.in.waitSeconds, maxWaitSeconds) //nolint:errcheck // the action refuses it
	t := httpx.Traits{Wait: time.Duration(seconds) * time.Second, Leases: true}
	t.Timeout = t.Wait + r.Server.PushTimeout
	if t.Wait > 0 {
		t.Abandon = func(*httpx.Request) {
			c.beginResponse()
			c.endResponse()
		}
		t.Abandoned = func(r *httpx.Request) bool { return len(r.Ctx.Response.Header.Peek(abandonedHeader)) > 0 }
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
	res, err := c.pop(req)
	if err != nil || len(res.Messages) == 0 {
		return err
	}
	if conn, b := transport.Underlying(c.Ctx.Conn()), c.Broker; conn != nil {
		conn.Undo = func() { b.GiveBack(context.Background(), res) } // if the response cannot be written (R11)
	}
	w := receiver{call: c, queue: q, handles: handlesOf(q.Name), lease: res.LeaseID}
	c.out.list("Messages", "Message", len(res.Messages), func(i int) {
		c.out.object(func() { w.write(res.Messages[i]) })
	})
	return nil
}

// popRequest follows SQ30 to SQ32.
func (c *call) popRequest(q queue) (broker.PopRequest, error) {
	batch, err1 := messagesLimit.read(c.in.maxMessages, 1)
	wait, err2 := waitLimit.read(c.in.waitSeconds, q.number(waitTimeSeconds))
	lease, err3 := visibilityLimit.read(c.in.visibilitySeconds, q.number(visibilityTimeout))
	req := broker.PopRequest{
		Tenant: c.Tenant, Queue: q.Name, Batch: int(batch), Partitions: int(batch), LeaseSeconds: lease,
		Wait: wait > 0, TimeoutMS: wait * 1000, Caller: broker.Caller{Address: c.PeerAddress()}, Receive: &broker.Receive{},
	}
	if !q.isFIFO() {
		req.PerPartition = 1
	}
	if c.Producer != nil {
		req.Caller.Subject = *c.Producer
	}
	if policy := q.redrivePolicy(); policy.MaxReceives > 0 && policy.target() != q.Name {
		req.Receive = &broker.Receive{
			MaxReceives: policy.MaxReceives, RedriveTo: policy.target(),
			Redriven: func(headers []byte, receives int64) []byte { return redriven(headers, q.Name, receives) },
		}
	}
	return req, cmp.Or(err1, err2, err3)
}

// pop claims messages. A long poll whose client has hung up gets none, because the write would not reveal that (R11).
func (c *call) pop(req broker.PopRequest) (*broker.PopResult, error) {
	c.RequestedWait = req.TimeoutMS * broker.Millisecond
	if !req.Wait {
		return c.Broker.Pop(c.ctx, req)
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.TimeLeft(time.Duration(req.TimeoutMS)*time.Millisecond+c.Server.PushTimeout))
	defer cancel()
	req.TimeoutMS = min(req.TimeoutMS, c.WaitLeft(req.TimeoutMS))
	req.Watch, req.StillThere = c.WatchHangup, func() bool { return !c.ClientGone() }
	if req.StillThere() {
		res, err := c.Broker.Pop(ctx, req)
		if err != nil || len(res.Messages) == 0 || req.StillThere() {
			return res, err
		}
		c.Broker.GiveBack(context.Background(), res)
	}
	c.SetHeader(abandonedHeader, "1")
	return &broker.PopResult{}, nil
}

// receiver writes the messages of one receive.
type receiver struct {
	*call
	queue   queue
	handles handleCodec
	lease   queend.ID
	system  []pair // reused for each message
}

// write follows SQ33.
func (w *receiver) write(d broker.Delivered) {
	o, m := &w.out, loadMessage(d.Payload, d.Headers)
	scratch := make([]byte, 0, handleLength)
	o.bytes("MessageId", d.ID.Append(scratch))
	o.bytes("ReceiptHandle", w.handles.append(scratch, broker.Receipt{Partition: d.PartitionUUID, Offset: d.Offset, Lease: w.lease}))
	o.digest("MD5OfBody", md5.Sum(m.body))
	o.bytes("Body", m.body)
	if len(w.in.attributeNames)+len(w.in.systemAttributeNames) > 0 {
		o.pairs(attributesMap, w.systemAttributes(d, &m))
	}
	selected := slices.DeleteFunc(m.attributes, func(v typedValue) bool { return !selects(w.in.messageAttributeNames, v.name) })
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

// systemAttributes follows SQ34.
func (w *receiver) systemAttributes(d broker.Delivered, m *message) []pair {
	w.system = w.system[:0]
	add := func(name string, value []byte) {
		asks := func(asked []byte) bool { return string(asked) == name || string(asked) == "All" }
		if len(value) > 0 && (slices.ContainsFunc(w.in.attributeNames, asks) || slices.ContainsFunc(w.in.systemAttributeNames, asks)) {
			w.system = append(w.system, pair{[]byte(name), value})
		}
	}
	number := func(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
	clock := w.Clock()
	createdAt := clock.CreatedAt(d.PartitionUUID, d.Time)
	count, first := d.Receives()
	if d.HasProducer {
		add("SenderId", d.Producer)
	} else {
		add("SenderId", []byte(w.endpoint().account))
	}
	add("SentTimestamp", number(sentAt(clock, d.ID, createdAt)/broker.Millisecond))
	add("ApproximateReceiveCount", number(m.receives+count))
	add("ApproximateFirstReceiveTimestamp", number(clock.Wall(first)/broker.Millisecond))
	if w.queue.isFIFO() {
		add("MessageGroupId", []byte(d.Partition))
		add("MessageDeduplicationId", d.TxnID)
		add("SequenceNumber", sequenceNumber(createdAt, d.Offset))
	} else {
		add("MessageGroupId", []byte(tenantOf(d.Partition)))
	}
	add(traceAttributeName, m.trace)
	if m.source != nil {
		add("DeadLetterQueueSourceArn", []byte(w.endpoint().arn(string(m.source))))
	}
	return w.system
}

// sentAt returns the wall time at which a message was sent. A delayed or redriven message is stored later than that,
// but keeps its id, which is a UUID of version 7 with the steady time in milliseconds.
func sentAt(clock broker.Clock, id queend.ID, createdAt int64) int64 {
	if id[6]>>4 != 7 {
		return createdAt
	}
	return min(createdAt, clock.Wall(int64(binary.BigEndian.Uint64(id[:])>>16)*broker.Millisecond))
}

// tenantOf returns the group id for a partition of a standard queue, or "" if its messages have none (SQ29).
func tenantOf(partition string) string {
	pool := strings.TrimRight(partition, "0123456789")
	if partition == broker.DefaultPartition || pool == "~" {
		return ""
	}
	if group, spread := strings.CutSuffix(pool, tenantPool); spread {
		return group
	}
	return partition
}
