package data

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
)

// transactionBody is a decoded transaction.
type transactionBody struct {
	ops      []consume.TxnOp
	required []string
	riders   broker.Riders
	found    bool // it has the array "operations", or that of a rider
	counts   bool // the response counts the operations instead of listing them
	mayDrop  bool // duplicates are left out (R111)
}

var errOperations = errors.New("operations must be an array")

var _ = Routes.Add("POST /api/v1/transaction", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(transact),
	httpx.Awaits|httpx.Batches|httpx.ManyItems, binaryTransaction,
	httpx.Audit{Actions: "kv.put kv.incr kv.delete lock.release timer.schedule timer.cancel"})

// transact follows docs/rules/rules.md, S4.
func transact(r *httpx.Request) {
	body, err := decodeTransaction(r.JSONBody(), r.Top(), r.Broker)
	if err != nil {
		badTransaction(r, nameRoute(r.Body(), err))
		return
	}
	applyTransaction(r, &body)
}

// applyTransaction carries out a decoded transaction, and writes the response.
func applyTransaction(r *httpx.Request, body *transactionBody) {
	if !mayTransact(r, body.ops) || !mayRide(r, &body.riders) {
		return
	}
	for i := range body.ops {
		body.ops[i].MayDrop = body.mayDrop
	}
	a := &transactionAnswer{clock: r.Clock(), operations: len(body.ops), riders: body.riders, counts: body.counts}
	var err error
	a.TxnOutcome, a.ridden, err = r.Broker.TransactionWith(r.Server.Statements.For(r), r.Tenant, r.Producer, body.ops, body.required, body.riders)
	var rejected *engine.Rejection
	switch {
	case errors.As(err, &rejected):
		rejectRider(r, rejected)
		return
	case err != nil:
		r.Refuse(err, "transaction")
	}
	audited := r.AuditChanges(a.changes(r, err))
	switch {
	case err != nil, !audited:
	case shouldStream(r, a.count()):
		copyIDs(a.operations, func(i int) *[]byte { return &a.Results[i].TxnID })
		streamList(r, 200, string(a.appendHead(nil)), "}", a.count(), a.appendResult)
	default:
		r.WriteJSON(200, a.append)
	}
}

// rollbackError marks an inline push without a queue, or an invalid position. It is reported as a
// rollback with status 200, whereas any other malformed body is a 400.
type rollbackError struct{ error }

func (e rollbackError) Unwrap() error { return e.error }

// badTransaction reports an invalid body in the shape of a failed transaction.
func badTransaction(r *httpx.Request, err error) {
	if rejected := (*engine.Rejection)(nil); errors.As(err, &rejected) {
		rejectRider(r, rejected)
		return
	}
	status := fasthttp.StatusBadRequest
	if errors.As(err, new(rollbackError)) && r.Mistake() == nil {
		status = fasthttp.StatusOK
	}
	r.Code = httpx.BodyErrorCode(err, "bad_request")
	failTransaction(r, status, "bad_request", r.BodyErrorText(err))
}

// failTransaction responds to a transaction that was not tried.
func failTransaction(r *httpx.Request, status int, reason, text string) {
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = append(dst, `{"transactionId":"`...)
		dst = append(r.Broker.NewID().Append(dst), `","success":false`...)
		dst = httpx.AppendText(httpx.AppendText(dst, "reason", reason), "error", text)
		return append(httpx.AppendText(dst, "code", r.Code), `,"results":[]}`...)
	})
}

func appendTxnResult(dst []byte, i int, t *consume.TxnResult) []byte {
	dst = strconv.AppendInt(append(dst, `{"index":`...), int64(i), 10)
	if t.Push {
		dst = httpx.AppendText(dst, "type", "push")
	} else {
		dst = httpx.AppendText(dst, "type", "ack")
	}
	dst = httpx.AppendBool(dst, "success", t.Success)
	dst = httpx.AppendText(dst, "transactionId", t.TxnID)
	if t.Push {
		dst = httpx.AppendID(dst, "messageId", t.MessageID)
		dst = httpx.AppendText(dst, "queueName", t.Queue)
		if t.Partition != "" {
			dst = httpx.AppendText(dst, "partition", t.Partition)
		}
		if t.Duplicate {
			dst = httpx.AppendBool(dst, "duplicate", true)
		}
		return append(dst, '}')
	}
	dst = append(dst, `,"error":null`...)
	return append(httpx.AppendBool(dst, "dlq", t.DLQ), '}')
}

// decodeTransaction decodes a transaction; its operations alias body.
func decodeTransaction(body []byte, top httpx.Place, b *broker.Broker) (transactionBody, error) {
	var t transactionBody
	err := t.read(body, top, b)
	if err == nil && !t.found {
		err = errOperations
	}
	return t, err
}

// read adds the members of a JSON object, none of which is required.
func (t *transactionBody) read(body []byte, top httpx.Place, b *broker.Broker) error {
	s, err := httpx.ScanObject(body, errOperations)
	if err != nil {
		return err
	}
	err = s.Object(func(key []byte) (err error) {
		switch name := string(key); name {
		case "operations":
			return t.readOperations(&s, top.In("operations"))
		case "requiredLeases":
			t.required, err = requiredIDs(&s, name)
			return err
		case "onDuplicate":
			return t.readOnDuplicate(&s)
		case "kv", "timers", "positions":
			t.found = t.found || s.Kind() == jsonscan.Array
			return readRider(&s, name, top, b, &t.riders)
		}
		return top.Ignore(string(key), s.Kind())
	})
	if err != nil {
		return err
	}
	return s.End()
}

func (t *transactionBody) readOnDuplicate(s *jsonscan.Scanner) error {
	v, err := s.Value()
	if err != nil || v.Kind == jsonscan.Null {
		return err
	}
	word := httpx.ScalarText(v)
	t.mayDrop = word == "drop"
	if !t.mayDrop && word != "rollback" {
		return errors.New(`onDuplicate must be "rollback" or "drop"`)
	}
	return nil
}

func (t *transactionBody) readOperations(s *jsonscan.Scanner, at httpx.Place) error {
	if s.Kind() != jsonscan.Array {
		return errOperations
	}
	t.found = true
	return s.Array(func(i int) error {
		if s.Kind() != jsonscan.Object {
			return fmt.Errorf("operations[%d] must be an object", i)
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		if err := t.addOperation(v, at); err != nil {
			return errorIn(fmt.Sprintf("operations[%d]", i), err)
		}
		return nil
	})
}

// addOperation reads the type first, since the other keys depend on it.
func (t *transactionBody) addOperation(v jsonscan.Value, at httpx.Place) error {
	kind, hasItems := "", false
	s := v.Scanner()
	err := s.Object(func(key []byte) error {
		if string(key) != "type" {
			hasItems = hasItems || string(key) == "items" && s.Kind() != jsonscan.Null
			return nil
		}
		word, err := s.Value()
		if err != nil {
			return err
		}
		kind, _ = word.String() //nolint:errcheck // a type that is not a string is rejected below
		return nil
	})
	if err != nil {
		return err
	}
	switch {
	case kind == "push" && hasItems:
		return t.addItems(v, at)
	case kind == "push":
		return t.addInlineItem(v, at)
	case kind == "ack":
		return t.addAck(v, at)
	}
	return errField("type", fmt.Sprintf("must be push or ack, got %q", kind))
}

// addItems reads a push operation that has items.
func (t *transactionBody) addItems(v jsonscan.Value, at httpx.Place) error {
	s := v.Scanner()
	return s.Object(func(key []byte) error {
		if string(key) == "type" {
			return nil
		}
		if string(key) != "items" {
			return at.Ignore(string(key), s.Kind())
		}
		if s.Kind() != jsonscan.Array {
			return errField("items", "must be an array")
		}
		var before *produce.PushItem
		return s.Array(func(i int) error {
			if s.Kind() != jsonscan.Object {
				return errField(fmt.Sprintf("items[%d]", i), "must be an object")
			}
			item, err := decodeItem(&s, at.In("items"), transactionItemFields, before)
			if err != nil {
				return errorIn(fmt.Sprintf(".items[%d]", i), err)
			}
			before = &item
			return t.add(consume.TxnOp{Push: &item})
		})
	})
}

// addInlineItem reads a push operation that is itself the item.
func (t *transactionBody) addInlineItem(v jsonscan.Value, at httpx.Place) error {
	s := v.Scanner()
	item, err := decodeItem(&s, at, inlineItemFields, nil)
	switch {
	case errors.Is(err, errQueueRequired):
		return rollbackError{err}
	case err == nil:
		return t.add(consume.TxnOp{Push: &item})
	}
	return err
}

func (t *transactionBody) addAck(v jsonscan.Value, at httpx.Place) error {
	s := v.Scanner()
	it, call := &consume.AckItem{}, ackCall{}
	if err := decodeAck(&s, at, it, &consume.AckItem{}, &call); err != nil {
		return err
	}
	if it.Refused != "" {
		return errors.New(it.Refused)
	}
	return t.add(consume.TxnOp{Ack: it, Group: call.group})
}

func (t *transactionBody) add(op consume.TxnOp) error {
	if len(t.ops) == httpx.MaxItems {
		return httpx.ErrTooManyItems
	}
	if len(t.ops) == cap(t.ops) { // append would grow a long list by quarters
		t.ops = slices.Grow(t.ops, len(t.ops))
	}
	t.ops = append(t.ops, op)
	return nil
}

// requiredIDs reads an array of strings.
func requiredIDs(s *jsonscan.Scanner, field string) ([]string, error) {
	if s.Kind() == jsonscan.Null {
		return nil, nil
	}
	if s.Kind() != jsonscan.Array {
		return nil, fmt.Errorf("%s must be an array of strings", field)
	}
	var ids []string
	err := httpx.ReadArray(s, httpx.MaxItems, httpx.ErrTooManyItems, func(i int, v jsonscan.Value) error {
		text, err := v.String()
		if err != nil {
			return fmt.Errorf("%s[%d] is %w", field, i, err)
		}
		ids = append(ids, text)
		return nil
	})
	return ids, err
}
