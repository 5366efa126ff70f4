package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

var errItemsRequired = errors.New("items must be an array")

// pushItems are lists of items to be used again. The broker keeps none.
var pushItems = sync.Pool{New: func() any { return new([]broker.PushItem) }}

// maxPooledItems keeps a rare huge push from holding its list for ever. A list that a
// streamed answer still refers to is never pooled.
const maxPooledItems = StreamedItems

// pushResultBytes is about what one result of a push takes in the answer.
const pushResultBytes = 192

// Push answers POST /api/v1/push (docs/rules.md, S4).
func Push(r *httpx.Request) {
	reserved, ok := r.Server.Bodies.ReserveItems(r.JsonBody())
	defer reserved.Release()
	if !ok {
		httpx.OverBudget(r)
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
	if len(r.Body()) > 1<<20 { // growing step by step would take five times the memory
		*scratch = slices.Grow(*scratch, min(bytes.Count(r.Body(), []byte(`"queue"`)), httpx.MaxItems))
	}
	items, err := decodePush(*scratch, r.JsonBody())
	*scratch = items
	if err != nil {
		r.BadBody(err)
		return
	}
	ctx := r.Server.Pushes.From(time.Now())
	if shouldStream(r, len(items)) {
		pushMany(r, ctx, items)
		return
	}
	results, err := backendOf(r).Push(ctx, r.Tenant, r.Producer, items)
	if r.MustWait = err == broker.ErrMustWait; r.MustWait {
		return
	}
	if err != nil {
		r.Refuse(err, "push")
		return
	}
	r.WriteJSON(201, func(dst []byte) []byte {
		return httpx.AppendList(slices.Grow(dst, pushResultBytes*len(results)), len(results), func(dst []byte, i int) []byte {
			return AppendPushResult(dst, i, &results[i])
		})
	})
}

// pushMany stores very many items and streams their results. It keeps the items.
func pushMany(r *httpx.Request, ctx context.Context, items []broker.PushItem) {
	receipts, err := r.Broker.PushMany(ctx, r.Tenant, r.Producer, items)
	if err != nil {
		r.Refuse(err, "push")
		return
	}
	for i := range items {
		items[i].Payload, items[i].Headers = nil, nil // a slow reader must not keep the body in memory
	}
	idBuffer := make([]byte, 0, 36)
	streamResults(r, 201, "", "", len(items), func(i int) *[]byte { return &items[i].TxnID }, func(dst []byte, i int) []byte {
		result := receipts.At(i, idBuffer)
		return AppendPushResult(dst, i, &result)
	})
}

// pushStatusNames are the statuses as clients read them.
var pushStatusNames = [...]string{
	broker.PushQueued: "queued", broker.PushDuplicate: "duplicate", broker.PushBuffered: "buffered",
	broker.PushFailed: "failed",
}

func AppendPushResult(dst []byte, i int, p *broker.PushResult) []byte {
	dst = append(dst, `{"index":`...)
	dst = strconv.AppendInt(dst, int64(i), 10)
	dst = p.ID.Append(append(dst, `,"message_id":"`...))
	dst = httpx.AppendString(append(dst, `","transaction_id":`...), p.TxnID)
	dst = httpx.AppendString(append(dst, `,"queueName":`...), p.Queue)
	dst = append(append(append(dst, `,"status":"`...), pushStatusNames[p.Status]...), '"')
	if p.Offset != queend.NoOffset {
		dst = strconv.AppendInt(append(dst, `,"offset":`...), int64(p.Offset), 10)
	}
	if p.Error != "" {
		dst = httpx.AppendText(dst, "error", p.Error)
	}
	return append(dst, '}')
}

// decodePush reads the body of a push and appends its items to those given.
// They point into it.
func decodePush(items []broker.PushItem, body []byte) ([]broker.PushItem, error) {
	s, err := httpx.ScanObject(body, errItemsRequired)
	if err != nil {
		return items, err
	}
	found, common := false, true
	err = s.Object(func(key []byte) error {
		if string(key) != "items" {
			return nil
		}
		if s.Kind() != jsonscan.Array {
			return errItemsRequired
		}
		found = true
		return s.Array(func(i int) error {
			if i == httpx.MaxItems {
				return httpx.ErrTooManyItems
			}
			if s.Kind() != jsonscan.Object {
				return fmt.Errorf("items[%d] must be an object", i)
			}
			if common { // until one is not, so that no more than one is read twice
				if items, common = appendCommonItem(items, &s); common {
					return nil
				}
			}
			item, err := decodeItem(&s, pushItemFields, last(items))
			if err != nil {
				return errorIn(fmt.Sprintf("items[%d]", i), err)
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

// commonKeys are what the SDKs send of an item.
var commonKeys = [...]string{"queue", "partition", "transactionId", "payload"}

// appendCommonItem does what decodeItem does, faster, for an item with all of
// commonKeys, no others, and nothing wrong. For any other it does nothing and returns false.
func appendCommonItem(items []broker.PushItem, s *jsonscan.Scanner) ([]broker.PushItem, bool) {
	var v [len(commonKeys)]jsonscan.Value
	ahead := *s
	if !ahead.Members(commonKeys[:], v[:]) {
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

// backend is what a handler asks of the broker, or of a turn of it.
type backend interface {
	Push(ctx context.Context, tenant queend.ID, producer *string, items []broker.PushItem) ([]broker.PushResult, error)
	Ack(ctx context.Context, tenant queend.ID, group string, items []broker.AckItem) ([]broker.AckResult, error)
}

func backendOf(r *httpx.Request) backend {
	if r.Turn != nil {
		return r.Turn
	}
	return r.Broker
}
