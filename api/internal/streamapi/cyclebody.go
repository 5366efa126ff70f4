package streamapi

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/stream"
)

// decodeCycle decodes a cycle, whose values and payloads alias body. An error is one of shape, and
// gets status 400 (ST3). A fault in an operation, an item or the ack is noted in the cycle instead,
// because it is reported in its turn and with status 200 (ST25, ST44).
func decodeCycle(body []byte, top httpx.Place) (*stream.Cycle, error) {
	var query, partition, group, ops, pushes, ack, release jsonscan.Value
	err := readObject(body, top, map[string]*jsonscan.Value{
		"query_id": &query, "partition_id": &partition, "consumer_group": &group,
		"state_ops": &ops, "push_items": &pushes, "ack": &ack, "release_lease": &release,
	})
	if err != nil {
		return nil, err
	}
	c := &stream.Cycle{}
	var errs [3]error
	var releases bool
	c.Address, errs[0] = readAddress(query, partition)
	c.Group, errs[1] = optionalName(group, "consumer_group")
	releases, errs[2] = optionalBool(release, "release_lease", true)
	if err := cmp.Or(errs[:]...); err != nil {
		return nil, err
	}
	if c.Ops, err = decodeEach(ops, top, "state_ops", decodeOp); err == nil {
		c.Pushes, err = decodeEach(pushes, top, "push_items", decodePush)
	}
	if err != nil {
		c.Refused = err.Error()
	}
	if given(ack) {
		c.Ack = &consume.CycleAck{KeepLease: !releases}
		if err := decodeAck(ack, top.In("ack"), c.Ack); err != nil {
			c.Ack.Refused = err.Error()
		}
	}
	return c, nil
}

// unknownOp is the type of a state operation that does not exist. Its error has no location,
// because the protocol gives its whole text (ST27).
type unknownOp string

func (e unknownOp) Error() string { return fmt.Sprintf("Unknown state_op type: %.64s", string(e)) }

// decodeEach decodes an optional array of objects. With an error it returns the elements before the
// faulty one.
func decodeEach[T any](
	array jsonscan.Value, top httpx.Place, field string, decode func(*jsonscan.Scanner, httpx.Place) (T, error),
) (list []T, err error) {
	if !given(array) {
		return nil, nil
	}
	if array.Kind != jsonscan.Array {
		return nil, fmt.Errorf("%s must be an array", field)
	}
	s := array.Scanner()
	err = s.Array(func(i int) error {
		if i == stream.MaxItems {
			return fmt.Errorf("%s may have at most %d elements", field, stream.MaxItems)
		}
		if s.Kind() != jsonscan.Object {
			return fmt.Errorf("%s[%d] must be an object", field, i)
		}
		element, err := decode(&s, top.In(field))
		if err == nil {
			list = append(list, element)
		} else if !errors.As(err, new(unknownOp)) {
			return fmt.Errorf("%s[%d]: %w", field, i, err)
		}
		return err
	})
	return list, err
}

// noKey stands for the missing key of a delete. It names no row, because it is not UTF-8.
const noKey = "\xff"

// decodeOp decodes a state operation (ST26, ST27).
func decodeOp(s *jsonscan.Scanner, at httpx.Place) (op stream.Op, err error) {
	var kind, key, value jsonscan.Value
	if err := readMembers(s, at, map[string]*jsonscan.Value{"type": &kind, "key": &key, "value": &value}); err != nil {
		return op, err
	}
	switch word := httpx.ScalarText(kind); {
	case word == "delete" && !given(key):
		return stream.Op{Key: noKey}, nil
	case word == "delete":
	case word != "upsert":
		return op, unknownOp(cmp.Or(word, string(kind.Raw), "null"))
	case !given(key):
		return op, errors.New("an upsert needs a key")
	default:
		op.Value = orEmptyObject(value)
	}
	if op.Key = httpx.ScalarText(key); hasHalfPair(key, op.Key) {
		return op, errors.New("key contains half of a surrogate pair")
	}
	return op, nil
}

// hasHalfPair reports whether decoding a string has replaced half of a surrogate pair with U+FFFD,
// which could make two different keys equal.
func hasHalfPair(v jsonscan.Value, text string) bool {
	replaced := strings.Count(text, "\ufffd")
	if replaced == 0 {
		return false
	}
	raw := strings.ToLower(string(v.Raw))
	return replaced > strings.Count(raw, "\ufffd")+strings.Count(raw, `\ufffd`)
}

func orEmptyObject(v jsonscan.Value) []byte {
	if v.Raw == nil {
		return []byte("{}")
	}
	return v.Raw
}

// decodePush decodes a message (ST29). Its transaction id is a copy, because the response may be
// written after the request's body is gone.
func decodePush(s *jsonscan.Scanner, at httpx.Place) (it produce.PushItem, err error) {
	var queue, partition, txn, trace, message, payload jsonscan.Value
	err = readMembers(s, at, map[string]*jsonscan.Value{
		"queue": &queue, "partition": &partition, "transactionId": &txn, "traceId": &trace, "messageId": &message, "payload": &payload,
	})
	if err != nil {
		return it, err
	}
	var errs [4]error
	var txnID string
	var id queend.ID
	it.Queue, errs[0] = requiredName(queue, "queue")
	it.Partition, errs[1] = optionalName(partition, "partition")
	txnID, errs[2] = optionalName(txn, "transactionId")
	id, errs[3] = optionalID(message, "messageId")
	it.TraceID, _ = optionalID(trace, "traceId") //nolint:errcheck // as in a push, a bad trace id does not reject a message
	if txnID == "" && !id.IsZero() {
		txnID = id.String() // as for any message, but this one is not known to be new
	}
	it.TxnID, it.Payload = []byte(txnID), orEmptyObject(payload)
	produce.SetID(&it, id)
	return it, cmp.Or(errs[:]...)
}

// optionalID reads a UUID. It returns the zero id if there is none.
func optionalID(v jsonscan.Value, field string) (queend.ID, error) {
	if !given(v) || string(v.Raw) == `""` {
		return queend.ID{}, nil
	}
	id, err := queend.ParseID(httpx.ScalarText(v))
	if err != nil {
		return queend.ID{}, fmt.Errorf("%s must be a UUID", field)
	}
	return id, nil
}

// decodeAck decodes the ack of a cycle (ST35, ST41).
func decodeAck(v jsonscan.Value, at httpx.Place, ack *consume.CycleAck) error {
	if v.Kind != jsonscan.Object {
		return errors.New("ack must be an object")
	}
	var txn, lease, status, count, text jsonscan.Value
	s := v.Scanner()
	var repeated jsonscan.Value // an ack that is made from a message says these again, which is no mistake
	err := readMembers(&s, at, map[string]*jsonscan.Value{
		"transactionId": &txn, "leaseId": &lease, "status": &status, "count": &count, "error": &text,
		"partitionId": &repeated, "consumerGroup": &repeated,
	})
	if err != nil {
		return fmt.Errorf("ack: %w", err)
	}
	if !given(status) && httpx.ReportsError(text.Raw) {
		return httpx.ErrErrorWithoutStatus
	}
	id, err := requiredName(txn, "ack.transactionId")
	if err != nil {
		return err
	}
	ack.TxnID, ack.Lease, ack.Error = []byte(id), textOr(lease, ""), textOr(text, "")
	if ack.Count, err = count.Int64(); err != nil {
		ack.Count = 1 // it only feeds the metrics, so it cannot refuse a cycle (ST37)
	}
	switch word := textOr(status, "completed"); word {
	case "completed", "success":
	case "failed", "dlq":
		ack.DeadLetter = true
	default:
		return fmt.Errorf("Unknown ack.status: %.64s", word) //nolint:staticcheck // the text is part of the protocol
	}
	return nil
}

func textOr(v jsonscan.Value, fallback string) string {
	if !given(v) {
		return fallback
	}
	return httpx.ScalarText(v)
}
