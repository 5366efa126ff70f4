package where

import (
	"cmp"
	"slices"
	"strings"
	"unsafe"

	"github.com/tidwall/gjson"
)

// Message is what conditions can look at.
type Message struct {
	Queue, Partition string
	TxnID            []byte
	Headers          []byte // a JSON object, or nil
	Payload          []byte // JSON, decrypted
}

// Matches reports whether all conditions hold. It decodes only what they name.
func (f *Filter) Matches(m *Message) bool {
	for i := range f.conditions {
		if c := &f.conditions[i]; !c.holds(c.field.of(m)) {
			return false
		}
	}
	return true
}

// ReadsTxnID reports whether Matches depends on the transaction id.
func (f *Filter) ReadsTxnID() bool {
	return slices.ContainsFunc(f.conditions, func(c condition) bool { return c.field.source == inTxnID })
}

// of returns the field's value. It does not use the paths of gjson, in which characters of a name would have a meaning.
func (f *field) of(m *Message) (v gjson.Result) {
	switch f.source {
	case inQueue:
		return stringValue(m.Queue)
	case inPartition:
		return stringValue(m.Partition)
	case inTxnID:
		return stringValue(view(m.TxnID))
	case inHeaders:
		v = gjson.Parse(view(m.Headers))
	case inPayload:
		v = gjson.Parse(view(m.Payload))
	}
	return follow(v, f.path)
}

func follow(v gjson.Result, path []step) gjson.Result {
	for _, s := range path {
		v = s.into(v)
	}
	return v
}

func stringValue(s string) gjson.Result { return gjson.Result{Type: gjson.String, Str: s} }

// view avoids a copy of each payload. The string does not outlive Matches.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// into returns a member or an element. Of members with the same name the last counts, as it does for most consumers.
func (s step) into(v gjson.Result) (found gjson.Result) {
	switch {
	case v.IsObject():
		v.ForEach(func(name, member gjson.Result) bool {
			if name.Str == s.member {
				found = member
			}
			return true
		})
	case v.IsArray() && s.index >= 0:
		before := s.index
		v.ForEach(func(_, element gjson.Result) bool {
			if before == 0 {
				found = element
			}
			before--
			return before >= 0
		})
	}
	return found
}

func (c *condition) holds(v gjson.Result) bool {
	if !v.Exists() {
		return c.op == opAbsent // W8
	}
	switch c.op {
	case opExists, opAbsent:
		return c.op == opExists
	case opEqual, opNotEqual:
		return isOneOf(v, c.value) == (c.op == opEqual)
	case opIn:
		values, _ := c.value.([]any)
		return isOneOf(v, values...)
	case opPrefix, opNotPrefix:
		prefix, _ := c.value.(string)
		return v.Type == gjson.String && strings.HasPrefix(v.Str, prefix) == (c.op == opPrefix)
	case opLess, opAtMost, opGreater, opAtLeast:
	}
	switch order, ordered := compare(v, c.value); {
	case !ordered:
		return false
	case order == 0:
		return c.op == opAtMost || c.op == opAtLeast
	default:
		return order < 0 == (c.op == opLess || c.op == opAtMost)
	}
}

// compare orders two numbers or two strings (W9).
func compare(v gjson.Result, with any) (order int, ordered bool) {
	switch with := with.(type) {
	case float64:
		return cmp.Compare(v.Num, with), v.Type == gjson.Number
	case largeInteger:
		return compareExactly(v, with), v.Type == gjson.Number
	case string:
		return strings.Compare(v.Str, with), v.Type == gjson.String
	}
	return 0, false
}
