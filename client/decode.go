package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"

	"queend/api/jsonscan"
)

// A busy worker would spend much of its time in encoding/json, on the messages of its pops and the results of its acks.
// This file reads their usual form directly. Any other is left to that package, which therefore defines the result.

var errUnusual = errors.New("the JSON does not have its usual form")

// decodeUsual reports whether it has decoded a response into out. Otherwise it has not changed that.
func decodeUsual(body []byte, out any) bool {
	switch out := out.(type) {
	case *Claimed:
		return decodeClaimed(body, out) == nil
	case *[]Acked:
		s, err := jsonscan.New(body)
		if err != nil {
			return false
		}
		all, err := decodeArray(&s, ackedKeys, (*members).acked)
		if err != nil || s.End() != nil {
			return false
		}
		*out = all
		return true
	}
	return false
}

func decodeClaimed(body []byte, out *Claimed) error {
	s, err := jsonscan.New(body)
	if err != nil || s.Kind() != jsonscan.Object {
		return errUnusual
	}
	claimed, others := *out, []byte{'{'}
	err = s.Object(func(key []byte) (err error) {
		switch string(key) {
		case "messages":
			claimed.Messages, err = decodeArray(&s, messageKeys, (*members).message)
		case "success", "queue", "partition", "partitionId", "leaseId", "consumerGroup", "partitionsClaimed":
		default:
			if bytes.EqualFold(key, []byte("messages")) {
				return errUnusual
			}
			var v jsonscan.Value
			v, err = s.Value()
			others = append(append(strconv.AppendQuote(others, string(key)), ':'), v.Raw...)
			others = append(others, ',')
		}
		return err
	})
	if err != nil || s.End() != nil {
		return errUnusual
	}
	if len(others) > 1 {
		others[len(others)-1] = '}'
		if err := json.Unmarshal(others, &claimed); err != nil {
			return err
		}
	}
	*out = claimed
	return nil
}

// decodeArray reads an array of objects. convert gets the values of keys for each that has no other members.
func decodeArray[T any](s *jsonscan.Scanner, keys []string, convert func(*members) T) ([]T, error) {
	if s.Kind() != jsonscan.Array {
		return nil, errUnusual
	}
	all, values := []T{}, make([]jsonscan.Value, len(keys))
	m := &members{}
	err := s.Array(func(int) error {
		if s.Members(keys, values) {
			m.left = values
			all = append(all, convert(m))
			return m.err
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		all = append(all, *new(T))
		return json.Unmarshal(v.Raw, &all[len(all)-1])
	})
	return all, err
}

// members has the values of an object in the order of its keys. Each method takes the next.
type members struct {
	left []jsonscan.Value
	err  error
}

var messageKeys = []string{
	"id", "transactionId", "data", "createdAt", "queue", "partitionId", "partition", "offset", "leaseId",
	"consumerGroup", "deliveryAttempt", "headers", "traceId", "producerSub", // a Message lacks the last two
}

func (m *members) message() Message {
	return Message{
		ID: m.text(), TransactionID: m.text(), Data: m.raw(), CreatedAt: m.text(), Queue: m.text(),
		PartitionID: m.text(), Partition: m.text(), Offset: m.number(), LeaseID: m.text(), Group: m.text(),
		Attempt: m.number(), Headers: m.raw(),
	}
}

var ackedKeys = []string{"index", "transactionId", "success", "error", "leaseReleased", "dlq", "noop"}

func (m *members) acked() Acked {
	return Acked{
		Index: int(m.number()), TransactionID: m.text(), Success: m.flag(), Error: m.text(), LeaseReleased: m.flag(),
		DeadLetter: m.flag(), Noop: m.flag(),
	}
}

func (m *members) text() string { return convertNext(m, jsonscan.Value.String) }

func (m *members) number() int64 { return convertNext(m, jsonscan.Value.Int64) }

func (m *members) flag() bool { return convertNext(m, jsonscan.Value.Bool) }

// raw returns a copy, so that one message does not keep the whole response in memory.
func (m *members) raw() json.RawMessage { return bytes.Clone(m.next().Raw) }

func (m *members) next() jsonscan.Value {
	v := m.left[0]
	m.left = m.left[1:]
	return v
}

// convertNext returns the zero T for a member that is absent or null.
func convertNext[T any](m *members, convert func(jsonscan.Value) (T, error)) (value T) {
	if v := m.next(); v.Kind != 0 && v.Kind != jsonscan.Null && m.err == nil {
		value, m.err = convert(v)
	}
	return value
}
