package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"queend"
	"queend/api/jsonscan"
	"queend/broker"
)

// Bounds of message headers (A1).
const (
	maxHeaderKeys  = 64
	maxHeaderBytes = 16 << 10
)

var errItemsRequired = errors.New("items must be an array")

// pushItems are lists of items to be used again. The broker keeps none.
var pushItems = sync.Pool{New: func() any { return new([]broker.PushItem) }}

// maxPooledItems keeps a rare huge push from holding its list for ever. A list that a
// streamed answer still refers to is never pooled.
const maxPooledItems = streamedItems

// pushResultBytes is about what one result of a push takes in the answer.
const pushResultBytes = 192

// push answers POST /api/v1/push (docs/rules.md, S4).
func (r *request) push() {
	room, ok := r.server.bodies.unpack(r.document())
	defer room.release()
	if !ok {
		tooMany(r)
		return
	}
	scratch := pushItems.Get().(*[]broker.PushItem)
	defer func() {
		if cap(*scratch) <= maxPooledItems {
			clear(*scratch)
			*scratch = (*scratch)[:0]
			pushItems.Put(scratch)
		}
	}()
	if len(r.body()) > 1<<20 { // growing step by step would take five times the memory
		*scratch = slices.Grow(*scratch, min(bytes.Count(r.body(), []byte(`"queue"`)), maxItems))
	}
	items, err := decodePush(*scratch, r.document())
	*scratch = items
	if err != nil {
		r.badBody(err)
		return
	}
	ctx := r.server.pushes.from(time.Now())
	if r.streams(len(items)) {
		r.pushMany(ctx, items)
		return
	}
	results, err := r.backend().Push(ctx, r.tenant, r.producer, items)
	if r.mustWait = err == broker.ErrMustWait; r.mustWait {
		return
	}
	if err != nil {
		r.refuse(err, "push")
		return
	}
	r.json(201, func(dst []byte) []byte {
		return appendList(slices.Grow(dst, pushResultBytes*len(results)), len(results), func(dst []byte, i int) []byte {
			return appendPushResult(dst, i, &results[i])
		})
	})
}

// pushMany stores very many items and streams their results. It keeps the items.
func (r *request) pushMany(ctx context.Context, items []broker.PushItem) {
	receipts, err := r.broker.PushMany(ctx, r.tenant, r.producer, items)
	if err != nil {
		r.refuse(err, "push")
		return
	}
	for i := range items {
		items[i].Payload, items[i].Headers = nil, nil // a slow reader must not keep the body in memory
	}
	room := make([]byte, 0, 36)
	r.answerItems(201, "", "", len(items), func(i int) *[]byte { return &items[i].TxnID }, func(dst []byte, i int) []byte {
		result := receipts.At(i, room)
		return appendPushResult(dst, i, &result)
	})
}

// pushWords are the statuses as clients read them.
var pushWords = [...]string{
	broker.PushQueued: "queued", broker.PushDuplicate: "duplicate", broker.PushBuffered: "buffered",
	broker.PushFailed: "failed",
}

func appendPushResult(dst []byte, i int, p *broker.PushResult) []byte {
	dst = append(dst, `{"index":`...)
	dst = strconv.AppendInt(dst, int64(i), 10)
	dst = p.ID.Append(append(dst, `,"message_id":"`...))
	dst = appendString(append(dst, `","transaction_id":`...), p.TxnID)
	dst = appendString(append(dst, `,"queueName":`...), p.Queue)
	dst = append(append(append(dst, `,"status":"`...), pushWords[p.Status]...), '"')
	if p.Offset != queend.NoOffset {
		dst = strconv.AppendInt(append(dst, `,"offset":`...), int64(p.Offset), 10)
	}
	if p.Error != "" {
		dst = appendText(dst, "error", p.Error)
	}
	return append(dst, '}')
}

// decodePush reads the body of a push and appends its items to those given.
// They point into it.
func decodePush(items []broker.PushItem, body []byte) ([]broker.PushItem, error) {
	s, err := scanObject(body, errItemsRequired)
	if err != nil {
		return items, err
	}
	found, usual := false, true
	err = s.Object(func(key []byte) error {
		if string(key) != "items" {
			return nil
		}
		if s.Kind() != jsonscan.Array {
			return errItemsRequired
		}
		found = true
		return s.Array(func(i int) error {
			if i == maxItems {
				return errTooManyItems
			}
			if s.Kind() != jsonscan.Object {
				return fmt.Errorf("items[%d] must be an object", i)
			}
			if usual { // until one is not, so that no more than one is read twice
				if items, usual = appendUsualItem(items, &s); usual {
					return nil
				}
			}
			item, err := decodeItem(&s, pushItemFields, last(items))
			if err != nil {
				return within(fmt.Sprintf("items[%d]", i), err)
			}
			items = append(items, item)
			return nil
		})
	})
	if err == nil {
		err = s.End()
	}
	if err == nil && !found {
		err = errItemsRequired
	}
	return items, err
}

// usualKeys are what the SDKs send of an item.
var usualKeys = [...]string{"queue", "partition", "transactionId", "payload"}

// appendUsualItem does what decodeItem does, faster, for an item with all of
// usualKeys, no others, and nothing wrong. For any other it does nothing and returns false.
func appendUsualItem(items []broker.PushItem, s *jsonscan.Scanner) ([]broker.PushItem, bool) {
	var v [len(usualKeys)]jsonscan.Value
	ahead := *s
	if !ahead.Members(usualKeys[:], v[:]) {
		return items, false
	}
	queue, err0 := v[0].Name()
	partition, err1 := v[1].Name()
	txn, err2 := v[2].Name()
	if err0 != nil || err1 != nil || err2 != nil || v[3].Raw == nil {
		return items, false
	}
	*s = ahead
	items = append(items, broker.PushItem{TxnID: txn, Payload: v[3].Raw})
	it, before := last(items), &items[max(len(items)-2, 0)]
	it.Queue, it.Partition = sameText(queue, before.Queue), sameText(partition, before.Partition)
	return items, true
}

// last is the item before the next one, nil when there is none.
func last(items []broker.PushItem) *broker.PushItem {
	if len(items) == 0 {
		return nil
	}
	return &items[len(items)-1]
}

// itemRules are what differs between the routes that take messages.
type itemRules struct {
	needPayload bool // else {} stands for a missing one
	dataAlias   bool // data is another name of payload
}

var (
	pushItemFields        = itemRules{needPayload: true}
	transactionItemFields = itemRules{dataAlias: true}
)

// fieldError is about one field of a value: it prints as ".field problem".
type fieldError struct{ text string }

func (e fieldError) Error() string { return e.text }

func errField(field, problem string) error { return fieldError{"." + field + " " + problem} }

// within says in which value of the body an error is.
func within(place string, err error) error {
	var field fieldError
	if errors.As(err, &field) {
		return fmt.Errorf("%s%w", place, err)
	}
	return fmt.Errorf("%s: %w", place, err)
}

// nameProblem says what is wrong with a value that is to be a name.
func nameProblem(err error) string {
	switch {
	case errors.Is(err, jsonscan.ErrControl):
		return "has a control character"
	case errors.Is(err, jsonscan.ErrSurrogate):
		return "has half of a surrogate pair"
	}
	return "must be a string"
}

var errQueueRequired = errField("queue", "is required")

// nameField reads a string that is a name or an id; null is absent.
func nameField(v jsonscan.Value, field string) ([]byte, error) {
	if v.Kind == jsonscan.Null {
		return nil, nil
	}
	text, err := v.Name()
	if err != nil {
		return nil, errField(field, nameProblem(err))
	}
	if text == nil {
		text = []byte{}
	}
	return text, nil
}

// decodeItem reads one message to push; the scanner is at its object. before is
// an item whose names this one may well have, nil without one.
func decodeItem(s *jsonscan.Scanner, rules itemRules, before *broker.PushItem) (broker.PushItem, error) {
	var it broker.PushItem
	if before == nil {
		before = &it
	}
	var hasQueue bool
	err := s.Object(func(key []byte) error {
		switch string(key) {
		case "queue", "partition", "transactionId", "payload", "data", "headers", "traceId":
		default:
			return nil
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		return setItemField(&it, &hasQueue, rules, before, string(key), v)
	})
	if err != nil {
		return it, err
	}
	if !hasQueue {
		return it, errQueueRequired
	}
	if it.Payload == nil {
		if rules.needPayload {
			return it, errField("payload", "is required")
		}
		it.Payload = []byte("{}")
	}
	return it, nil
}

func setItemField(it *broker.PushItem, hasQueue *bool, rules itemRules, before *broker.PushItem, key string, v jsonscan.Value) error {
	switch key {
	case "payload":
		it.Payload = v.Raw
		return nil
	case "data":
		if rules.dataAlias && it.Payload == nil {
			it.Payload = v.Raw
		}
		return nil
	case "headers":
		return setHeaders(it, v)
	case "traceId":
		it.TraceID = traceIDOf(scalarText(v))
		return nil
	}
	text, err := nameField(v, key)
	if err != nil || text == nil {
		return err
	}
	switch key {
	case "queue":
		it.Queue, *hasQueue = sameText(text, before.Queue), true
	case "partition":
		it.Partition = sameText(text, before.Partition)
	case "transactionId":
		it.TxnID = text
	}
	return nil
}

// traceIDOf reads a UUID, also as the 32 digits that W3C Trace Context uses. Other text
// gives the zero id: a message can store only 16 bytes, and is not refused for its trace.
func traceIDOf(text string) queend.ID {
	if len(text) == 32 {
		text = strings.Join([]string{text[:8], text[8:12], text[12:16], text[16:20], text[20:]}, "-")
	}
	id, err := queend.ParseID(text)
	if err != nil {
		return queend.ID{}
	}
	return id
}

// sameText is text as a string, without a copy when known is the same.
func sameText(text []byte, known string) string {
	if string(text) == known {
		return known
	}
	return string(text)
}

// setHeaders checks and keeps the headers of a message (A1).
func setHeaders(it *broker.PushItem, v jsonscan.Value) error {
	if v.Kind == jsonscan.Null {
		return nil
	}
	if v.Kind != jsonscan.Object {
		return errField("headers", "must be an object of strings")
	}
	if len(v.Raw) > maxHeaderBytes {
		return errField("headers", "are larger than 16 KiB")
	}
	keys := 0
	s := v.Scanner()
	err := s.Object(func([]byte) error {
		if keys++; s.Kind() != jsonscan.String {
			return errField("headers", "must be an object of strings")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if keys > maxHeaderKeys {
		return errField("headers", "have more than 64 keys")
	}
	it.Headers = v.Raw
	return nil
}
