package data

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// unsupportedParts are transaction members that this broker does not implement. A transaction that
// uses one is rejected, never applied in part (docs/rules.md, S17).
var unsupportedParts = map[string]bool{"kv": true, "timers": true, "positions": true}

// transactionBody is a decoded transaction.
type transactionBody struct {
	ops      []broker.TxnOp
	required []string
	found    bool // the member "operations" was present
}

var errOperations = errors.New("operations must be an array")

// Transaction handles POST /api/v1/transaction (docs/rules.md, S4).
func Transaction(r *httpx.Request) {
	reserved, ok := r.Server.Bodies.ReserveItems(r.JSONBody())
	defer reserved.Release()
	if !ok {
		httpx.OverBudget(r)
		return
	}
	body, err := decodeTransaction(r.JSONBody())
	if err != nil {
		badTransaction(r, err)
		return
	}
	if !mayTransact(r, body.ops) {
		return
	}
	ctx := r.Server.Statements.For(r)
	out, err := r.Broker.Transaction(ctx, r.Tenant, r.Producer, body.ops, body.required)
	if err != nil {
		r.Refuse(err, "transaction")
		return
	}
	if shouldStream(r, len(out.Results)) {
		streamResults(r, 200, `{"transactionId":"`+out.ID.String()+`","success":true,"results":`, "}", len(out.Results),
			func(i int) *[]byte { return &out.Results[i].TxnID },
			func(dst []byte, i int) []byte { return appendTxnResult(dst, i, &out.Results[i]) })
		return
	}
	r.WriteJSON(200, func(dst []byte) []byte { return appendTransaction(dst, &out) })
}

// noQueueError marks an inline push without a queue. It is reported as a rollback with status 200,
// whereas any other malformed body is a 400.
type noQueueError struct{ error }

func (e noQueueError) Unwrap() error { return e.error }

// badTransaction reports an invalid body in the shape of a failed transaction.
func badTransaction(r *httpx.Request, err error) {
	status := fasthttp.StatusBadRequest
	if errors.As(err, new(noQueueError)) {
		status = fasthttp.StatusOK
	}
	r.Code = httpx.BodyErrorCode(err, "bad_request")
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = append(dst, `{"transactionId":"`...)
		dst = append(r.Broker.NewID().Append(dst), '"')
		dst = append(dst, `,"success":false,"reason":"bad_request"`...)
		dst = httpx.AppendText(dst, "error", r.BodyErrorText(err))
		dst = httpx.AppendText(dst, "code", r.Code)
		return append(dst, `,"results":[]}`...)
	})
}

func appendTransaction(dst []byte, out *broker.TxnOutcome) []byte {
	dst = append(dst, `{"transactionId":"`...)
	dst = append(out.ID.Append(dst), '"')
	dst = httpx.AppendBool(dst, "success", out.Success)
	if !out.Success {
		dst = httpx.AppendText(dst, "reason", out.Reason)
		dst = httpx.AppendText(dst, "error", out.Error)
	}
	dst = httpx.AppendKey(dst, "results")
	dst = httpx.AppendList(dst, len(out.Results), func(dst []byte, i int) []byte {
		return appendTxnResult(dst, i, &out.Results[i])
	})
	return append(dst, '}')
}

func appendTxnResult(dst []byte, i int, t *broker.TxnResult) []byte {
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
		if t.Duplicate {
			dst = httpx.AppendBool(dst, "duplicate", true)
		}
		return append(dst, '}')
	}
	dst = httpx.AppendTextIf(dst, "error", t.Error != "", t.Error)
	return append(httpx.AppendBool(dst, "dlq", t.DLQ), '}')
}

// decodeTransaction decodes a transaction; its operations alias body.
func decodeTransaction(body []byte) (transactionBody, error) {
	var t transactionBody
	s, err := httpx.ScanObject(body, errOperations)
	if err != nil {
		return t, err
	}
	err = s.Object(func(key []byte) (err error) {
		switch name := string(key); {
		case name == "operations":
			return t.readOperations(&s)
		case name == "requiredLeases":
			t.required, err = requiredIDs(&s, name)
			return err
		case unsupportedParts[name]:
			return rejectUnsupported(&s, name)
		}
		return nil
	})
	if err == nil {
		err = s.End()
	}
	if err == nil && !t.found {
		err = errOperations
	}
	return t, err
}

// rejectUnsupported accepts one of unsupportedParts only if it is null or an empty array.
func rejectUnsupported(s *jsonscan.Scanner, name string) error {
	v, err := s.Value()
	if err != nil || v.Kind == jsonscan.Null {
		return err
	}
	if v.Kind != jsonscan.Array {
		return fmt.Errorf("%s must be an array", name)
	}
	inside := v.Scanner()
	return inside.Array(func(int) error { return fmt.Errorf("%s is not supported by this broker", name) })
}

func (t *transactionBody) readOperations(s *jsonscan.Scanner) error {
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
		if err := t.addOperation(v); err != nil {
			return errorIn(fmt.Sprintf("operations[%d]", i), err)
		}
		return nil
	})
}

// addOperation reads the type first, since the other keys depend on it.
func (t *transactionBody) addOperation(v jsonscan.Value) error {
	kind := ""
	s := v.Scanner()
	err := s.Object(func(key []byte) error {
		if string(key) != "type" {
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
	switch kind {
	case "push":
		return t.addPush(v)
	case "ack":
		return t.addAck(v)
	}
	return errField("type", fmt.Sprintf("must be push or ack, got %q", kind))
}

// addPush reads a push operation: items, or one item inline.
func (t *transactionBody) addPush(v jsonscan.Value) error {
	s := v.Scanner()
	many := false
	err := s.Object(func(key []byte) error {
		if string(key) != "items" || s.Kind() == jsonscan.Null {
			return nil
		}
		if s.Kind() != jsonscan.Array {
			return errField("items", "must be an array")
		}
		many = true
		var before *broker.PushItem
		return s.Array(func(i int) error {
			if s.Kind() != jsonscan.Object {
				return errField(fmt.Sprintf("items[%d]", i), "must be an object")
			}
			item, err := decodeItem(&s, transactionItemFields, before)
			if err != nil {
				return errorIn(fmt.Sprintf(".items[%d]", i), err)
			}
			before = &item
			return t.add(broker.TxnOp{Push: &item})
		})
	})
	if err != nil || many {
		return err
	}
	s = v.Scanner()
	item, err := decodeItem(&s, transactionItemFields, nil)
	switch {
	case errors.Is(err, errQueueRequired):
		return noQueueError{err}
	case err == nil:
		return t.add(broker.TxnOp{Push: &item})
	}
	return err
}

func (t *transactionBody) addAck(v jsonscan.Value) error {
	s := v.Scanner()
	it, group := &broker.AckItem{}, ""
	if err := decodeAck(&s, it, &broker.AckItem{}, &group); err != nil {
		return err
	}
	if it.Refused != "" {
		return errors.New(it.Refused)
	}
	return t.add(broker.TxnOp{Ack: it, Group: group})
}

func (t *transactionBody) add(op broker.TxnOp) error {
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
	err := s.Array(func(i int) error {
		if i == httpx.MaxItems {
			return httpx.ErrTooManyItems
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		text, err := v.String()
		if err != nil {
			return fmt.Errorf("%s[%d] is %w", field, i, err)
		}
		ids = append(ids, text)
		return nil
	})
	return ids, err
}
