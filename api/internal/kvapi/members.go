// Package kvapi handles the routes of the key-value store and of locks, and reads and writes the
// key-value rider of a transaction.
package kvapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
)

// Routes has the routes of this package. Each is added beside its handler.
var Routes httpx.Table

// members holds the members of an operation that any of these routes knows.
type members struct {
	values        [len(memberNames)]jsonscan.Value
	present, read uint32 // a bit for each of values
}

var memberNames = [...]string{
	"op", "ns", "key", "value", "ttlSeconds", "forever", "expect", "required", "delta", "min", "max",
	"keys", "prefix", "after", "limit", "keysOnly", "namespace", "includeExpired",
	"name", "owner", "token", "slot", "tenant", "tenantId", "_tenant",
}

// readMembers consumes the object at the scanner.
func readMembers(s *jsonscan.Scanner, at httpx.Place, m *members) error {
	return s.Object(func(key []byte) (err error) {
		for i, name := range &memberNames {
			if name == string(key) {
				m.present |= 1 << i
				m.values[i], err = s.Value()
				return err
			}
		}
		return at.Ignore(string(key), s.Kind())
	})
}

// ignoreUnread refuses the members that belong to another kind of operation, such as expect on a get.
// An empty value is no mistake, because clients that have one struct for all kinds may send it.
func (m *members) ignoreUnread(at httpx.Place) error {
	for unread := m.present &^ m.read; unread != 0; unread &= unread - 1 {
		i := bits.TrailingZeros32(unread)
		if isEmpty(memberNames[i], m.values[i]) {
			continue
		}
		if err := at.Ignore(memberNames[i], m.values[i].Kind); err != nil {
			return err
		}
	}
	return nil
}

// isEmpty reports whether a value says as much as leaving its member out. A condition of 0 says more.
func isEmpty(name string, v jsonscan.Value) bool {
	if string(v.Raw) == "0" {
		return name != "expect" && name != "min" && name != "max"
	}
	return string(v.Raw) == "false" || string(v.Raw) == `""` || string(v.Raw) == "[]"
}

// get returns a member, or the zero value if it is absent.
func (m *members) get(name string) jsonscan.Value {
	i := slices.Index(memberNames[:], name)
	m.read |= 1 << i
	return m.values[i]
}

// has reports whether a member is present, even as null.
func (m *members) has(name string) bool { return m.get(name).Raw != nil }

// set reports whether a member is present and not null.
func (m *members) set(name string) bool { return m.has(name) && m.get(name).Kind != jsonscan.Null }

func (m *members) namesTenant() bool { return m.has("tenant") || m.has("tenantId") || m.has("_tenant") }

// flag reads an optional boolean. ok is false for any other type.
func (m *members) flag(name string) (value, ok bool) {
	value, err := m.get(name).Bool()
	return value, err == nil || !m.set(name)
}

// text returns a string, or "" for any other value. Half of a surrogate pair gives "" too, because
// replacing it could make two different keys equal.
func text(v jsonscan.Value) string {
	s, err := v.String()
	if err == nil && strings.ContainsRune(s, utf8.RuneError) {
		if _, err := v.Name(); errors.Is(err, jsonscan.ErrSurrogate) {
			return ""
		}
	}
	return s
}

// whole returns a whole number, however it is written. One beyond the range of an int64 is brought
// into it.
func whole(v jsonscan.Value) (n int64, ok bool) {
	if n, err := v.Int64(); err == nil || v.Kind != jsonscan.Number {
		return n, err == nil
	}
	f, err := strconv.ParseFloat(string(v.Raw), 64)
	return int64(min(max(f, -1<<62), 1<<62)), err == nil && f == math.Trunc(f)
}

// wholeOr reads an optional whole number. It returns -1, which no check accepts, for anything else.
func (m *members) wholeOr(name string, absent int64) int64 {
	if !m.set(name) {
		return absent
	}
	if n, ok := whole(m.get(name)); ok {
		return n
	}
	return -1
}

// compact returns a value without white space between its tokens.
func compact(v jsonscan.Value) string {
	var short bytes.Buffer
	if v.Kind != jsonscan.Array && v.Kind != jsonscan.Object || !bytes.ContainsAny(v.Raw, " \t\r\n") || json.Compact(&short, v.Raw) != nil {
		return string(v.Raw)
	}
	return short.String()
}
