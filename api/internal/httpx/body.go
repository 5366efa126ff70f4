package httpx

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"queend/api/jsonscan"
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

// ErrUnknown is what the field function of ReadBody or ReadMembers returns for a member that it does
// not know. The member is then ignored, and reading continues.
var ErrUnknown = errors.New("unknown member")

// ReadBody calls field for each member of the body, which must be an object. Null members count as
// absent. With emptyAllowed, an empty body counts as an empty object.
func (r *Request) ReadBody(emptyAllowed bool, field func(key string, v jsonscan.Value) error) error {
	return r.eachMember(emptyAllowed, func(key string, v jsonscan.Value) error { return r.Top().read(key, v, field) })
}

// read passes a member to field unless it is null.
func (p Place) read(key string, v jsonscan.Value, field func(key string, v jsonscan.Value) error) error {
	if v.Kind == jsonscan.Null {
		return nil
	}
	err := field(key, v)
	if err == ErrUnknown {
		p.Ignore(key, v.Kind)
		return nil
	}
	return err
}

// eachMember is like ReadBody, but includes null members.
func (r *Request) eachMember(emptyAllowed bool, field func(key string, v jsonscan.Value) error) error {
	body := r.JSONBody()
	if emptyAllowed && len(bytes.TrimSpace(body)) == 0 {
		return nil
	}
	s, err := ScanObject(body, ErrObject)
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

// ReadMembers calls field for each member of the object v that is not null.
func (p Place) ReadMembers(v jsonscan.Value, field func(key string, v jsonscan.Value) error) error {
	s := v.Scanner()
	return s.Object(func(key []byte) error {
		v, err := s.Value()
		if err != nil {
			return err
		}
		return p.read(string(key), v, field)
	})
}

// ReadObjects calls each for every element of v, an array of at most limit objects.
func ReadObjects(key string, v jsonscan.Value, limit int, tooMany error, each func(v jsonscan.Value) error) error {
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
			err = ErrObject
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
				top.Ignore(string(key), s.Kind())
				return nil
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

var ErrNoQueue = errors.New("queue is required")

// BadBody responds 400 to a body that cannot be decoded.
func (r *Request) BadBody(err error) {
	r.fail(fasthttp.StatusBadRequest, BodyErrorCode(err, "bad_body"), r.BodyErrorText(err))
}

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
		return "too_many_items"
	}
	return fallback
}
