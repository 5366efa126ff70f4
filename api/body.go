package api

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"queend/api/jsonscan"
)

// jsonBody is the body without the byte order mark that Windows tools put before UTF-8.
// RFC 8259, 8.1 allows a parser to ignore it.
func (r *request) jsonBody() []byte { return bytes.TrimPrefix(r.body(), []byte("\ufeff")) }

var errObject = errors.New("must be an object")

// scanObject returns a scanner at the start of body. If body starts with another JSON value,
// the error is notObject.
func scanObject(body []byte, notObject error) (jsonscan.Scanner, error) {
	s, err := jsonscan.New(body)
	if err == nil && s.Kind() != jsonscan.Object {
		if _, err = s.Value(); err == nil {
			err = notObject
		}
	}
	return s, err
}

// readBody shows field every member of the body, which must be an object.
// Members that are null are left out: they are absent. An empty body has no
// members where allowed.
func (r *request) readBody(emptyAllowed bool, field func(key string, v jsonscan.Value) error) error {
	return r.eachMember(emptyAllowed, func(key string, v jsonscan.Value) error {
		if v.Kind == jsonscan.Null {
			return nil
		}
		return field(key, v)
	})
}

// eachMember is readBody with the members that are null.
func (r *request) eachMember(emptyAllowed bool, field func(key string, v jsonscan.Value) error) error {
	body := r.jsonBody()
	if emptyAllowed && len(bytes.TrimSpace(body)) == 0 {
		return nil
	}
	s, err := scanObject(body, errObject)
	if err != nil {
		return err
	}
	err = s.Object(func(key []byte) error {
		v, err := s.Value()
		if err != nil {
			return err
		}
		return field(string(key), v)
	})
	if err == nil {
		err = s.End()
	}
	return err
}

// readMembers shows field the members of an object that are not null.
func readMembers(v jsonscan.Value, field func(key string, v jsonscan.Value) error) error {
	s := v.Scanner()
	return s.Object(func(key []byte) error {
		v, err := s.Value()
		if err != nil || v.Kind == jsonscan.Null {
			return err
		}
		return field(string(key), v)
	})
}

// readObjects shows each every element of an array of objects.
func readObjects(key string, v jsonscan.Value, limit int, tooMany error, each func(v jsonscan.Value) error) error {
	if v.Kind != jsonscan.Array {
		return fmt.Errorf("%s must be an array", key)
	}
	s := v.Scanner()
	return s.Array(func(i int) error {
		if i == limit {
			return tooMany
		}
		v, err := s.Value()
		if err == nil && v.Kind != jsonscan.Object {
			err = errObject
		}
		if err == nil {
			err = each(v)
		}
		if err != nil {
			return fmt.Errorf("%s[%d]: %w", key, i, err)
		}
		return nil
	})
}

// countElements counts the array that a scanner is at, up to maxItems. A long list that grew
// step by step would take five times its memory.
func countElements(s jsonscan.Scanner) (n int) {
	_ = s.Array(func(int) error { n++; return nil }) //nolint:errcheck // decoding meets the same error
	return min(n, maxItems)
}

// maxItems bounds the messages, acks or operations of one request. Each takes memory
// while the request is carried out, however short it is in the body.
const maxItems = 1_000_000

var errTooManyItems = errors.New("a request may have at most 1,000,000 items")

var errNoQueue = errors.New("queue is required")

// badBody answers 400 for a body that cannot be understood.
func (r *request) badBody(err error) {
	r.fail(fasthttp.StatusBadRequest, bodyErrorCode(err, "bad_body"), r.bodyErrorText(err))
}

// bodyErrorText is the error for a body that is refused. For UTF-16, the default of
// Windows PowerShell, it names the encoding instead of the first byte that is not JSON.
func (r *request) bodyErrorText(err error) string {
	if start := string(r.body()[:min(2, len(r.body()))]); start == "\xff\xfe" || start == "\xfe\xff" || start == "{\x00" {
		return "bad body: it is UTF-16, and JSON must be UTF-8"
	}
	return "bad body: " + err.Error()
}

// bodyErrorCode is the code for a body that is refused, usual unless it has too many items.
func bodyErrorCode(err error, fallback string) string {
	if errors.Is(err, errTooManyItems) {
		return "too_many_items"
	}
	return fallback
}
