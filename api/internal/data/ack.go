package data

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"sync"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// maxRetryLimit bounds the retryLimit of an ack item (R26).
const maxRetryLimit = 10_000

// ackCall has the members that apply to all acks of a request.
type ackCall struct {
	group  string
	counts bool // the response counts the results instead of listing them (B8)
}

// wantsCounts reads the member answer. Other values are ignored.
func wantsCounts(v jsonscan.Value) bool { return httpx.ScalarText(v) == "counts" }

var _ = Routes.Add("POST /api/v1/ack", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(serveAck),
	httpx.FastPath|httpx.Awaits)

// serveAck follows docs/rules/rules.md, S4.
func serveAck(r *httpx.Request) {
	s, err := httpx.ScanObject(r.JSONBody(), httpx.ErrObject)
	items := make([]consume.AckItem, 1)
	var call ackCall
	if err == nil {
		err = decodeAck(&s, r.Top(), &items[0], &consume.AckItem{}, &call)
	}
	if err == nil {
		err = s.End()
	}
	if err != nil {
		r.BadBody(err)
		return
	}
	applyAcks(r, call, items)
}

var (
	errAcknowledgments = errors.New("acknowledgments must be an array")
	errGroupOfItem     = errors.New("consumerGroup belongs beside acknowledgments, not in an item")
)

var _ = Routes.Add("POST /api/v1/ack/batch", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(serveAckBatch),
	httpx.FastPath|httpx.Awaits|httpx.ManyItems)

// ackItems keeps the memory of small batches, which is most of what an ack allocates.
var ackItems = sync.Pool{New: func() any { return new([]consume.AckItem) }}

func serveAckBatch(r *httpx.Request) {
	spare := ackItems.Get().(*[]consume.AckItem)
	call, items, err := decodeAckBatch(*spare, r.JSONBody(), r.Top())
	if err != nil {
		r.BadBody(err)
		return
	}
	applyAcks(r, call, items)
	if cap(items) <= StreamedItems { // a streamed response still needs its items
		clear(items)
		*spare = items
		ackItems.Put(spare)
	}
}

// typicalAckBytes is the approximate size of a batch item in the body. It is no larger than a
// decoded item.
const typicalAckBytes = 160

// ackCapacity returns how many acks to preallocate for the array at s.
func ackCapacity(s jsonscan.Scanner, bodyBytes int) int {
	if bodyBytes <= 1<<20 {
		return bodyBytes/typicalAckBytes + 1
	}
	return httpx.CountElements(s)
}

// decodeAckBatch decodes a batch, and may use the memory of spare. The items alias body, and all belong to the batch's
// group.
func decodeAckBatch(
	spare []consume.AckItem, body []byte, top httpx.Place,
) (call ackCall, items []consume.AckItem, err error) {
	s, err := httpx.ScanObject(body, errAcknowledgments)
	if err != nil {
		return call, nil, err
	}
	found := false
	var named groupsOfItems
	at := top.In("acknowledgments")
	err = s.Object(func(key []byte) error {
		switch string(key) {
		case "consumerGroup":
			v, err := s.Value()
			if err != nil {
				return err
			}
			call.group, err = groupField(v)
			return err
		case "answer":
			v, err := s.Value()
			call.counts = wantsCounts(v)
			return err
		case "acknowledgments":
			if s.Kind() != jsonscan.Array {
				return errAcknowledgments
			}
			found = true
			items = slices.Grow(spare[:0], ackCapacity(s, len(body)))
			before := &consume.AckItem{}
			return s.Array(func(i int) error {
				if i == httpx.MaxItems {
					return httpx.ErrTooManyItems
				}
				items = append(items, consume.AckItem{})
				it := &items[len(items)-1]
				var own ackCall
				err := decodeAck(&s, at, it, before, &own)
				named.add(own.group)
				before = it
				return err
			})
		}
		return top.Ignore(string(key), s.Kind())
	})
	if err == nil {
		err = s.End()
	}
	if err == nil && !found {
		err = errAcknowledgments
	}
	if err == nil && named.differFrom(cmp.Or(call.group, state.QueueMode)) {
		err = errGroupOfItem
	}
	return call, items, err
}

// groupsOfItems sums up the groups that the items of a batch name. SDKs repeat that of the batch.
type groupsOfItems struct {
	first string
	mixed bool
}

func (g *groupsOfItems) add(group string) {
	g.first = cmp.Or(g.first, group)
	g.mixed = g.mixed || group != "" && group != g.first
}

func (g *groupsOfItems) differFrom(group string) bool {
	return g.mixed || g.first != "" && g.first != group
}

// groupField reads a consumer group; null is absent.
func groupField(v jsonscan.Value) (string, error) {
	if v.Kind == jsonscan.Null {
		return "", nil
	}
	text, err := v.Name()
	if err != nil {
		return "", errors.New("consumerGroup " + nameProblem(err))
	}
	return string(text), nil
}

// decodeAck decodes the ack item at s, and what it says about the call. An invalid member refuses the
// item, not the request. Strings equal to those of before are reused to avoid allocations.
func decodeAck(s *jsonscan.Scanner, at httpx.Place, it, before *consume.AckItem, call *ackCall) error {
	*it = consume.AckItem{Signal: consume.Completed, DelayMS: -1}
	if s.Kind() != jsonscan.Object {
		it.Refused = "must be an object"
		_, err := s.Value()
		return err
	}
	if decodeCommonAck(s, it, before) {
		return nil
	}
	var hasStatus, hasError bool
	err := s.Object(func(key []byte) error {
		v, err := s.Value()
		if err != nil || v.Kind == jsonscan.Null {
			return err
		}
		switch string(key) {
		case "status":
			it.Signal, hasStatus = signalOf(v), true
		case "error":
			it.Error, hasError = httpx.ScalarText(v), httpx.ReportsError(v.Raw)
		default:
			if !setAck(it, key, v, before, call) {
				return at.Ignore(string(key), v.Kind)
			}
		}
		return nil
	})
	switch {
	case err == nil && hasError && !hasStatus:
		return httpx.ErrErrorWithoutStatus
	case it.Refused != "":
	case it.TxnID == nil:
		it.Refused = "transactionId is required"
	case it.Partition == "":
		it.Refused = "partitionId is required"
	}
	return err
}

// commonAckKeys are the members that the SDKs send for a completed message.
var commonAckKeys = [...]string{"transactionId", "partitionId", "leaseId", "status"}

// decodeCommonAck is a faster decodeAck for a valid item that has exactly commonAckKeys, all as strings. For any other
// item it changes nothing and returns false.
func decodeCommonAck(s *jsonscan.Scanner, it, before *consume.AckItem) bool {
	var v [len(commonAckKeys)]jsonscan.Value
	ahead := *s
	if !ahead.Members(commonAckKeys[:], v[:]) {
		return false
	}
	txn, err0 := v[0].Text()
	partition, err1 := v[1].Text()
	lease, err2 := v[2].Text()
	if err0 != nil || err1 != nil || err2 != nil || len(partition) == 0 || v[3].Kind != jsonscan.String {
		return false
	}
	*s = ahead
	it.TxnID, it.Signal = txn, signalOf(v[3])
	it.Partition, it.Lease = sameText(partition, before.Partition), sameText(lease, before.Lease)
	return true
}

// setAck stores a member other than status and error, and reports whether it knows it.
func setAck(it *consume.AckItem, key []byte, v jsonscan.Value, before *consume.AckItem, call *ackCall) bool {
	switch string(key) {
	case "transactionId":
		it.TxnID = ackText(it, key, v)
	case "partitionId":
		it.Partition = sameText(ackText(it, key, v), before.Partition)
	case "consumerGroup":
		call.group = sameText(ackText(it, key, v), call.group)
	case "answer":
		call.counts = wantsCounts(v)
	case "leaseId":
		it.Lease = sameText(ackText(it, key, v), before.Lease)
	case "result":
		it.Result = v.Raw
	case "delayMs":
		n, ok := httpx.ParseInteger(string(v.Raw))
		if !ok || n < 0 {
			it.Refused = "delayMs must be a whole number that is not negative"
			break
		}
		it.DelayMS = n
	case "retryLimit":
		n, ok := httpx.ParseInteger(string(v.Raw))
		if !ok || n < 0 || n > maxRetryLimit {
			it.Refused = "retryLimit must be a whole number from 0 to 10000"
			break
		}
		it.MaxFailures = n + 1
	case "success": // the response of a pop has it, and only another value reports a failure
		return string(v.Raw) == "true"
	case "type": // of an operation of a transaction
	case "id", "queue", "partition", "data", "headers", "traceId", "priority", "expiresAt", "retryCount":
		// Clients may ack with the whole message. In a transaction, these would pass for the members of a push.
	default:
		return false
	}
	return true
}

// ackText reads an id, which some clients send as a number. The result aliases the body.
func ackText(it *consume.AckItem, key []byte, v jsonscan.Value) []byte {
	if v.Kind == jsonscan.Number {
		return v.Raw
	}
	text, err := v.Text()
	if err != nil {
		it.Refused = string(key) + " " + nameProblem(err)
		return []byte{}
	}
	return text
}

// signalOf maps an ack status, which is case-sensitive. Anything unknown means failed.
func signalOf(v jsonscan.Value) consume.Signal {
	text, err := v.Text()
	if err != nil {
		return consume.Failed
	}
	switch string(text) {
	case "completed", "success", "acked", "ok":
		return consume.Completed
	case "retry":
		return consume.Retry
	case "dlq":
		return consume.DLQ
	}
	return consume.Failed
}

// applyAcks passes the items to the broker and writes the response.
func applyAcks(r *httpx.Request, call ackCall, items []consume.AckItem) {
	if !mayAck(r, items) {
		return
	}
	ack := r.Broker.Consumer.Ack
	if r.Batch != nil {
		ack = r.Batch.Ack
	}
	results, err := ack(r.Server.Statements.For(r), r.Tenant, call.group, items)
	if r.MustWait = err == engine.ErrMustWait; r.MustWait {
		return
	}
	if err != nil {
		r.Refuse(err, "ack")
		return
	}
	if call.counts {
		r.WriteJSON(200, func(dst []byte) []byte { return appendAckCounts(dst, results) })
		return
	}
	if shouldStream(r, len(results)) {
		streamResults(r, 200, "", "", len(results), func(i int) *[]byte { return &items[i].TxnID },
			func(dst []byte, i int) []byte { return appendAck(dst, i, items[i].TxnID, &results[i]) })
		return
	}
	r.WriteJSON(200, func(dst []byte) []byte {
		return httpx.AppendList(dst, len(results), func(dst []byte, i int) []byte {
			return appendAck(dst, i, items[i].TxnID, &results[i])
		})
	})
}

func appendAck(dst []byte, i int, txn []byte, a *consume.AckResult) []byte {
	dst = append(dst, `{"index":`...)
	dst = strconv.AppendInt(dst, int64(i), 10)
	dst = httpx.AppendText(dst, "transactionId", txn)
	dst = httpx.AppendBool(dst, "success", a.Success)
	dst = httpx.AppendTextIf(dst, "error", a.Error != "", a.Error)
	dst = httpx.AppendBool(dst, "leaseReleased", a.LeaseReleased)
	dst = httpx.AppendBool(dst, "dlq", a.DLQ)
	dst = httpx.AppendBool(dst, "noop", a.Noop)
	if a.Dropped {
		dst = httpx.AppendBool(dst, "dropped", true)
	}
	if a.Conflated > 0 {
		dst = httpx.AppendInt(dst, "conflated", a.Conflated)
	}
	return append(dst, '}')
}
