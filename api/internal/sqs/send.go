package sqs

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strconv"
	"unicode/utf8"

	"queend"
	"queend/api/internal/httpx"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

const (
	maxDelaySeconds    = 900
	dedupSeconds       = 300
	traceAttributeName = "AWSTraceHeader"
	notForThisQueue    = "The request include parameter that is not valid for this queue type."

	// tenantPool follows a group id in the partition of a message on a standard queue (SQ29).
	tenantPool = "/~"
)

var delayLimit = limit{"DelaySeconds", 0, maxDelaySeconds, "DelaySeconds must be >= 0 and <= 900."}

var sendTraits = httpx.TraitsFunc(func(r *httpx.Request) httpx.Traits { return httpx.Traits{Timeout: r.Server.PushTimeout} })

// outgoing is an entry of a send.
type outgoing struct {
	message
	sent produce.Sent
}

var _ = add("SendMessage", httpx.WriteOnly, sendMessage, frequent|httpx.Produces, sendTraits)

func sendMessage(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	entries := []entry{c.in.entry}
	if err := entries[0].checkFIFO(q, missingParameter); err != nil {
		return err
	}
	all, err := c.send(q, entries, "are invalid")
	if err = cmp.Or(err, entries[0].failure); err == nil {
		all[0].write(&c.out, q)
	}
	return err
}

var _ = add("SendMessageBatch", httpx.WriteOnly, sendMessageBatch, frequent|httpx.Produces, sendTraits)

func sendMessageBatch(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	entries, err := c.batch()
	if err != nil {
		return err
	}
	size := 0
	for i := range entries {
		if err := entries[i].checkFIFO(q, invalidParameter); err != nil {
			return err
		}
		size += entries[i].size()
	}
	if size > maxMessageBytes {
		return batchTooLong.with("Batch requests cannot be longer than %d bytes. You have sent %d bytes.", maxMessageBytes, size)
	}
	all, err := c.send(q, entries, "cannot be validated")
	if err == nil {
		c.writeBatch(entries, func(i int) { all[i].write(&c.out, q) })
	}
	return err
}

// checkFIFO refuses an entry for a FIFO queue that lacks one of its ids. AWS has two kinds of error for the group.
func (e *entry) checkFIFO(q queue, noGroup faultKind) error {
	switch {
	case !q.isFIFO():
	case e.group == nil:
		return noGroup.with("The request must contain the parameter MessageGroupId.")
	case e.dedup == nil && !q.dedupsByContent():
		return invalidParameter.with("The queue should either have ContentBasedDeduplication enabled or " +
			"MessageDeduplicationId provided explicitly")
	}
	return nil
}

// size returns the bytes of the entry that count against the limits (SQ19).
func (e *entry) size() int {
	size := len(e.body)
	for i := range e.messageAttributes {
		a := &e.messageAttributes[i]
		size += len(a.name) + len(a.dataType) + len(a.text) + base64.RawStdEncoding.DecodedLen(len(bytes.TrimRight(a.binary, "=")))
	}
	return size
}

// send stores the valid entries in one record, and sets the failure of each entry. tooLong completes the message for
// an entry over the queue's limit, which AWS words differently in a batch.
func (c *call) send(q queue, entries []entry, tooLong string) ([]outgoing, error) {
	all, maxBytes := make([]outgoing, len(entries)), q.number(maximumMessageSize)
	req := produce.SendRequest{
		Tenant: c.Tenant, Producer: c.Producer, Queue: q.Name, KeySeconds: dedupSeconds,
		Items: make([]produce.PushItem, 0, len(entries)),
	}
	if q.isFIFO() {
		req.Keys = make([]string, 0, len(entries))
	}
	trace := traceOf(c.Request)
	for i := range entries {
		e := &entries[i]
		if e.failure != nil {
			continue
		}
		if int64(e.size()) > maxBytes {
			e.failure = invalidParameter.with("One or more parameters %s. Reason: Message must be shorter than %d bytes.", tooLong, maxBytes)
		} else if all[i].message, e.failure = e.message(); e.failure == nil {
			e.failure = e.addTo(&req, q, all[i].message.tracedBy(trace))
		}
	}
	if len(req.Items) == 0 {
		return all, c.confirm()
	}
	store := c.Broker.Producer.Send
	if c.Batch != nil {
		store = c.Batch.Send
	}
	sent, err := store(c.ctx, &req)
	if err != nil {
		return nil, err
	}
	for i := range entries {
		if e := &entries[i]; e.failure == nil {
			if all[i].sent, sent = sent[0], sent[1:]; all[i].sent.Error != "" {
				e.failure = invalidParameter.with("The message cannot be stored: %s.", all[i].sent.Error)
			}
		}
	}
	return all, nil
}

// message checks the content of an entry (SQ19, SQ21, SQ24).
func (e *entry) message() (m message, err error) {
	m.body = e.body
	if at, size := firstForbidden(e.body); size > 0 {
		r, _ := utf8.DecodeRune(e.body[at:])
		return m, invalidContents.with("Invalid binary character '#x%X' was found in the message body. "+allowedCharacters, r)
	}
	switch {
	case len(e.body) == 0:
		return m, missing("MessageBody")
	case len(e.messageAttributes) > maxAttributes:
		return m, invalidParameter.with("Number of message attributes [%d] exceeds the allowed maximum [%d].",
			len(e.messageAttributes), maxAttributes)
	}
	for i := range e.messageAttributes {
		a := &e.messageAttributes[i]
		v, err := a.typed()
		if err = cmp.Or(checkAttributeName(a.name), err); err != nil {
			return m, err
		}
		at, repeated := slices.BinarySearchFunc(m.attributes, v, compareNames)
		if repeated {
			return m, invalidParameter.with("Message (user) attribute name '%s' already exists.", a.name)
		}
		m.attributes = slices.Insert(m.attributes, at, v)
	}
	for i := range e.system {
		a := &e.system[i]
		if string(a.name) != traceAttributeName || string(a.dataType) != "String" || len(a.text) == 0 || !isAllowed(a.text) {
			return m, invalidParameter.with("Message system attribute '%s' is invalid. "+
				"The only one is AWSTraceHeader, with a non-empty value of type 'String'.", a.name)
		}
		m.trace = a.text
	}
	return m, nil
}

// tracedBy returns a copy of the message that has a trace, unless it has its own. A response has a digest only for that.
func (m *message) tracedBy(trace []byte) *message {
	traced := *m
	if traced.trace == nil {
		traced.trace = trace
	}
	return &traced
}

// addTo adds the item of an entry to a request, unless it is invalid.
func (e *entry) addTo(req *produce.SendRequest, q queue, m *message) (err error) {
	const idRule = " can only include alphanumeric and punctuation characters. 1 to 128 in length."
	if e.group != nil && !isMessageID(e.group) {
		return invalidValue("MessageGroupId", e.group, "MessageGroupId"+idRule)
	}
	if e.dedup != nil && !isMessageID(e.dedup) {
		return invalidValue("MessageDeduplicationId", e.dedup, "MessageDeduplicationId"+idRule)
	}
	var item produce.PushItem
	if n := len(req.Items); n > 0 && req.Items[n-1].Partition == string(e.group) {
		item.Partition = req.Items[n-1].Partition // most batches have one group, whose name is then copied once
	} else {
		item.Partition = string(e.group)
	}
	if item.Payload, item.Headers, err = m.stored(); err != nil {
		return err
	}
	if q.isFIFO() {
		return e.addFIFO(req, q, item)
	}
	return e.addStandard(req, q, item)
}

func (e *entry) addStandard(req *produce.SendRequest, q queue, item produce.PushItem) error {
	if e.dedup != nil {
		return invalidValue("MessageDeduplicationId", e.dedup, notForThisQueue)
	}
	seconds, err := delayLimit.read(e.delay, q.number(delaySeconds))
	if err != nil {
		return err
	}
	if seconds > 0 {
		item.Delay = &produce.Delay{Micros: seconds * state.Second}
	}
	if e.group != nil && q.Options.Parallel {
		item.Partition += tenantPool
	}
	req.Items = append(req.Items, item)
	return nil
}

func (e *entry) addFIFO(req *produce.SendRequest, q queue, item produce.PushItem) error {
	if e.delay != nil && string(e.delay) != "0" {
		return invalidValue("DelaySeconds", e.delay, notForThisQueue)
	}
	item.TxnID = e.dedup
	if e.dedup == nil {
		sum := sha256.Sum256(e.body)
		item.TxnID = hex.AppendEncode(nil, sum[:])
	}
	key := string(item.TxnID)
	if q.dedupsByGroup() {
		key = item.Partition + " " + key // neither has a space
	}
	req.Items, req.Keys = append(req.Items, item), append(req.Keys, key)
	return nil
}

func (m *outgoing) write(o *output, q queue) {
	o.token("MessageId", m.sent.ID.Append)
	o.digest("MD5OfMessageBody", md5.Sum(m.body))
	if m.attributes != nil {
		o.digest("MD5OfMessageAttributes", digest(m.attributes))
	}
	if m.trace != nil {
		o.digest("MD5OfMessageSystemAttributes", digest([]typedValue{{[]byte(traceAttributeName), []byte("String"), m.trace}}))
	}
	if q.isFIFO() {
		o.token("SequenceNumber", func(dst []byte) []byte { return appendSequenceNumber(dst, m.sent.CreatedAt, m.sent.Offset) })
	}
}

// appendSequenceNumber follows SQ28.
func appendSequenceNumber(dst []byte, createdAt int64, offset queend.Offset) []byte {
	const digits = 1e12
	text := strconv.AppendInt(dst, createdAt, 10)
	// A leading 1 pads the offset, and is then removed. Formatting with fmt would cost as much as the digest.
	return slices.Delete(strconv.AppendInt(text, digits+int64(offset)%digits, 10), len(text), len(text)+1)
}
