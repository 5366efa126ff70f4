// Package data handles the routes that carry messages: push, pop, ack, leases, transactions and reads by
// offset. Push, pop, ack and transactions are the hot path, so they decode in place and append their responses
// without reflection, except for a transaction's positions. FastPath runs push, pop and ack on an event loop.
//
// # Where to start
//
//   - How a binary push becomes items: decoder.decode in binarybody.go, and Allowance in api/internal/httpx/binary.go
//     grants its memory.
//   - How a follower passes pushes on in a bundle: Relay.Serve in relay.go, and on the leader FastPath.serveBundle in
//     unbundle.go.
package data

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/engine"
	"queend/internal/queue/produce"
)

// Routes has the routes of this package. Each is added beside its handler.
var Routes httpx.Table

var errItemsRequired = errors.New("items must be an array")

// pushScratch is the memory that pushes reuse. The broker does not retain it.
type pushScratch struct {
	items   []produce.PushItem
	results []produce.PushResult
	names   produce.PushItem // has only the queue and the partition of the previous push
}

var pushScratches = sync.Pool{New: func() any { return new(pushScratch) }}

func (s *pushScratch) release() {
	if cap(s.items) > maxPooledItems {
		return
	}
	clear(s.items)
	clear(s.results)
	s.items, s.results = s.items[:0], s.results[:0]
	pushScratches.Put(s)
}

// push stores the items, on the fast path within the current commit batch.
func (s *pushScratch) push(ctx context.Context, r *httpx.Request) (results []produce.PushResult, err error) {
	if r.Batch == nil {
		s.results, err = r.Broker.Producer.Push(ctx, s.results, r.Tenant, r.Producer, s.items)
		return s.results, err
	}
	s.results, err = r.Batch.PushInto(s.results, r.Tenant, r.Producer, s.items)
	if it := last(s.items); it != nil {
		s.names.Queue, s.names.Partition = it.Queue, it.Partition
	}
	return s.results, err
}

// maxPooledItems keeps the slice of a rare huge push out of the pool. It also ensures that a slice
// which a streamed response still uses is never pooled.
const maxPooledItems = StreamedItems

// pushResultBytes is the approximate size of one push result in the response.
const pushResultBytes = 192

var _ = Routes.Add("POST /api/v1/push", httpx.WriteOnly, httpx.ByHandler, httpx.Plain(servePush),
	httpx.FastPath|httpx.Awaits|httpx.ManyItems|httpx.Produces, httpx.TraitsFunc(pushTraits), binaryPush)

// servePush follows docs/rules/rules.md, S4.
func servePush(r *httpx.Request) {
	scratch := pushScratches.Get().(*pushScratch)
	defer scratch.release()
	if len(r.Body()) > 1<<20 { // growing by append would allocate five times as much
		scratch.items = slices.Grow(scratch.items, min(bytes.Count(r.Body(), []byte(`"queue"`)), httpx.MaxItems))
	}
	items, err := decodePush(scratch.items, &scratch.names, r.JSONBody(), r.Top())
	scratch.items = items
	if err != nil {
		r.BadBody(nameRoute(r.Body(), err))
		return
	}
	scratch.store(r)
}

// allowed checks the items against the token, and responds if it refuses one.
func (s *pushScratch) allowed(r *httpx.Request) bool {
	return mayUseAll(r, s.items, func(it *produce.PushItem) string { return it.Queue })
}

// store carries out a decoded push, and writes the response.
func (s *pushScratch) store(r *httpx.Request) {
	if !s.allowed(r) {
		return
	}
	ctx := r.Server.Pushes.For(r)
	if shouldStream(r, len(s.items)) {
		pushMany(r, ctx, s.items)
		return
	}
	results, err := s.push(ctx, r)
	if r.MustWait = err == engine.ErrMustWait; r.MustWait {
		return
	}
	if err != nil {
		refusePush(r, err)
		return
	}
	r.WriteJSON(201, func(dst []byte) []byte {
		return httpx.AppendList(slices.Grow(dst, pushResultBytes*len(results)), len(results), func(dst []byte, i int) []byte {
			return AppendPushResult(dst, i, &results[i])
		})
	})
}

// pushTraits describes a push to the dispatcher of a cluster member.
func pushTraits(r *httpx.Request) httpx.Traits { return httpx.Traits{Timeout: r.Server.PushTimeout} }

// refusePush writes the error response. The rejection of a delayed item gets the body of any other
// refused push, which is what clients of this route read.
func refusePush(r *httpx.Request, err error) {
	r.Refuse(err, "push")
	if rejected, ok := errors.AsType[*engine.Rejection](err); ok {
		r.WriteJSON(httpx.RejectionStatus(rejected.Code), func(dst []byte) []byte {
			dst = httpx.AppendString(append(dst, `{"error":`...), rejected.Detail)
			return append(httpx.AppendText(dst, "code", string(rejected.Code)), '}')
		})
	}
}

// pushMany stores a large push and streams its results. The response retains items.
func pushMany(r *httpx.Request, ctx context.Context, items []produce.PushItem) {
	receipts, err := r.Broker.Producer.PushMany(ctx, r.Tenant, r.Producer, items)
	if err != nil {
		refusePush(r, err)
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

// pushStatusNames spell each status for clients.
var pushStatusNames = [...]string{
	produce.PushQueued: "queued", produce.PushDuplicate: "duplicate", produce.PushBuffered: "buffered",
	produce.PushFailed: "failed", produce.PushScheduled: "scheduled",
}

func AppendPushResult(dst []byte, i int, p *produce.PushResult) []byte {
	dst = append(dst, `{"index":`...)
	dst = strconv.AppendInt(dst, int64(i), 10)
	dst = p.ID.Append(append(dst, `,"message_id":"`...))
	dst = httpx.AppendString(append(dst, `","transaction_id":`...), p.TxnID)
	dst = httpx.AppendString(append(dst, `,"queueName":`...), p.Queue)
	dst = append(append(append(dst, `,"status":"`...), pushStatusNames[p.Status]...), '"')
	if p.Offset != queend.NoOffset {
		dst = strconv.AppendInt(append(dst, `,"offset":`...), int64(p.Offset), 10)
	}
	if p.Partition != "" {
		dst = httpx.AppendText(dst, "partition", p.Partition)
	}
	if p.Status == produce.PushScheduled {
		dst = httpx.AppendTime(httpx.AppendID(dst, "timerKey", p.ID), "deliverAt", p.DeliverAt, wire.LayoutMicros)
	}
	if p.Error != "" {
		dst = httpx.AppendText(dst, "error", p.Error)
	}
	return append(dst, '}')
}

// decodePush decodes the body of a push and appends its items, which alias body. The first
// item reuses the names of before if they are equal.
func decodePush(items []produce.PushItem, before *produce.PushItem, body []byte, top httpx.Place) ([]produce.PushItem, error) {
	s, err := httpx.ScanObject(body, errItemsRequired)
	if err != nil {
		return items, err
	}
	found, common := false, true
	err = s.Object(func(key []byte) error {
		if string(key) != "items" {
			return top.Ignore(string(key), s.Kind())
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
			before := cmp.Or(last(items), before)
			if common { // stop trying after the first miss, so that only one item is parsed twice
				if items, common = appendCommonItem(items, before, &s); common {
					return nil
				}
			}
			item, err := decodeItem(&s, top.In("items"), pushItemFields, before)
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

// commonKeys are the members that the SDKs send in an item.
var commonKeys = [...]string{"queue", "partition", "transactionId", "payload"}

// appendCommonItem is a faster decodeItem for a valid item that has exactly commonKeys. For any
// other item it changes nothing and returns false.
func appendCommonItem(
	items []produce.PushItem, before *produce.PushItem, s *jsonscan.Scanner,
) ([]produce.PushItem, bool) {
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
	items = append(items, produce.PushItem{TxnID: txn, Payload: v[3].Raw})
	it := last(items)
	it.Queue, it.Partition = sameText(queue, before.Queue), sameText(partition, before.Partition)
	return items, true
}
