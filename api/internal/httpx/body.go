package httpx

import (
	"bytes"
	"errors"

	"queend/api/jsonscan"
	"queend/internal/engine"
)

// JSONBody returns the body without the byte order mark that Windows tools put before UTF-8. RFC
// 8259, 8.1 allows a parser to ignore it.
func (r *Request) JSONBody() []byte { return bytes.TrimPrefix(r.Body(), []byte("\ufeff")) }

var ErrObject = errors.New("must be an object")

// ScanObject returns a scanner at the start of body. If body starts with another JSON value,
// the error is notObject.
func ScanObject(body []byte, notObject error) (jsonscan.Scanner, error) {
	s, err := jsonscan.New(body)
	if err == nil && s.Kind() != jsonscan.Object {
		if _, err = s.Value(); err == nil {
			err = notObject
		}
	}
	return s, err
}

var errNoOperations = errors.New(`the body must be {"operations":[…]} or an array`)

// ReadBatch calls operations at the array of a body, which is bare or the member operations.
func ReadBatch(body []byte, top Place, operations func(s *jsonscan.Scanner, at Place) error) error {
	s, err := jsonscan.New(body)
	found, at := false, top.In("operations")
	switch {
	case err != nil:
	case s.Kind() == jsonscan.Array:
		found, err = true, operations(&s, at)
	case s.Kind() == jsonscan.Object:
		err = s.Object(func(key []byte) error {
			if string(key) != "operations" {
				return top.Ignore(string(key), s.Kind())
			}
			if s.Kind() != jsonscan.Array {
				return nil
			}
			found = true
			return operations(&s, at)
		})
	}
	if err == nil && !found {
		err = errNoOperations
	} else if err == nil {
		err = s.End()
	}
	return err
}

// ReadArray calls each for every element of the array at s. It returns tooMany if there are more than most.
func ReadArray(s *jsonscan.Scanner, most int, tooMany error, each func(i int, v jsonscan.Value) error) error {
	return s.Array(func(i int) error {
		if i == most {
			return tooMany
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		return each(i, v)
	})
}

// CountElements returns the length of the array at s, up to MaxItems. Callers preallocate with it,
// because appending to a long slice allocates five times its final size in total.
func CountElements(s jsonscan.Scanner) (n int) {
	_ = s.Array(func(int) error { n++; return nil }) //nolint:errcheck // decoding meets the same error
	return min(n, MaxItems)
}

// MaxItems bounds the messages, acks or operations of one request. Each needs memory during the
// request, however short it is in the body.
const MaxItems = 1_000_000

var ErrTooManyItems = errors.New("a request may have at most 1,000,000 items")

// The codes for a body that cannot be decoded.
const (
	codeBadBody      = "bad_body"
	codeTooManyItems = "too_many_items"
)

// InvalidBody returns the error for a request whose body is refused for the reason err.
func (r *Request) InvalidBody(err error) error {
	return &engine.Refusal{Code: engine.ErrorCode(BodyErrorCode(err, codeBadBody)), Text: r.BodyErrorText(err)}
}

// BadBody responds 400 to a body that cannot be decoded.
func (r *Request) BadBody(err error) { r.Refuse(r.InvalidBody(err), "decoding") }

// BodyErrorText returns the error message for a rejected body. For UTF-16, the default of Windows
// PowerShell, it names the encoding instead of the first invalid byte.
func (r *Request) BodyErrorText(err error) string {
	if start := string(r.Body()[:min(2, len(r.Body()))]); start == "\xff\xfe" || start == "\xfe\xff" || start == "{\x00" {
		return "bad body: it is UTF-16, and JSON must be UTF-8"
	}
	return "bad body: " + err.Error()
}

// BodyErrorCode returns the error code for a rejected body: fallback, unless it has too many items.
func BodyErrorCode(err error, fallback string) string {
	if errors.Is(err, ErrTooManyItems) {
		return codeTooManyItems
	}
	return fallback
}
