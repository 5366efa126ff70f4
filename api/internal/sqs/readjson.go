package sqs

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
)

// readJSON decodes a request of the JSON protocol. It ignores unknown members, and takes null for absent.
func (in *input) readJSON(body []byte) error {
	if len(body) > maxRequestBytes {
		return errRequestTooLarge
	}
	if len(body) == 0 {
		return nil
	}
	s, err := httpx.ScanObject(body, httpx.ErrObject)
	if err == nil {
		err = s.Object(func(key []byte) error { return in.readMember(&s, key) })
	}
	if err == nil {
		err = s.End()
	}
	if _, isFault := errors.AsType[*fault](err); err != nil && !isFault {
		return malformed.with("The body of the request is invalid: %s.", err.Error())
	}
	return err
}

func (in *input) readMember(s *jsonscan.Scanner, key []byte) error {
	switch string(key) {
	case "Entries":
		return readList(s, key, &in.entries, func(e *entry) error {
			return readObject(s, key, func(key []byte) error { return e.readMember(s, key) })
		})
	case "Attributes":
		return readPairs(s, key, &in.attributes)
	case "Tags", "tags": // CreateQueue has the second spelling
		return readPairs(s, key, &in.tags)
	case "AttributeNames":
		return readTexts(s, key, &in.attributeNames)
	case "MessageSystemAttributeNames":
		return readTexts(s, key, &in.systemAttributeNames)
	case "MessageAttributeNames":
		return readTexts(s, key, &in.messageAttributeNames)
	case "AWSAccountIds":
		return readTexts(s, key, &in.accounts)
	case "Actions":
		return readTexts(s, key, &in.actionNames)
	case "TagKeys":
		return readTexts(s, key, &in.tagKeys)
	}
	if field := in.scalar(key); field != nil {
		return readScalar(s, key, field)
	}
	return in.entry.readMember(s, key)
}

func (e *entry) readMember(s *jsonscan.Scanner, key []byte) error {
	switch string(key) {
	case "MessageAttributes":
		return readAttributes(s, key, &e.messageAttributes)
	case "MessageSystemAttributes":
		return readAttributes(s, key, &e.system)
	}
	return readScalar(s, key, e.scalar(key))
}

func readAttributes(s *jsonscan.Scanner, key []byte, list *[]attribute) error {
	return readObject(s, key, func(name []byte) error {
		a, err := element(list, len(*list))
		if err != nil {
			return err
		}
		a.name = bytes.Clone(name)
		return readObject(s, name, func(key []byte) error { return readScalar(s, key, a.scalar(key)) })
	})
}

func readPairs(s *jsonscan.Scanner, key []byte, list *[]pair) error {
	return readObject(s, key, func(name []byte) error {
		p, err := element(list, len(*list))
		if err != nil {
			return err
		}
		p.name = bytes.Clone(name)
		return readScalar(s, name, &p.value)
	})
}

func readTexts(s *jsonscan.Scanner, key []byte, list *[][]byte) error {
	return readList(s, key, list, func(text *[]byte) error { return readScalar(s, key, text) })
}

func readList[T any](s *jsonscan.Scanner, key []byte, list *[]T, read func(*T) error) error {
	switch s.Kind() {
	case jsonscan.Null:
		return nil
	case jsonscan.Array:
		return s.Array(func(i int) error {
			into, err := element(list, i)
			if err != nil {
				return err
			}
			return read(into)
		})
	}
	return fmt.Errorf("%.256s must be an array", key)
}

// readObject also accepts [], which PHP writes for an empty map.
func readObject(s *jsonscan.Scanner, key []byte, member func(key []byte) error) error {
	switch s.Kind() {
	case jsonscan.Null:
		return nil
	case jsonscan.Object:
		return s.Object(member)
	}
	if v, err := s.Value(); err != nil || string(v.Raw) == "[]" {
		return err
	}
	return fmt.Errorf("%.256s must be an object", key)
}

// readScalar stores a string, a number or a boolean as text. It skips the value if into is nil.
func readScalar(s *jsonscan.Scanner, key []byte, into *[]byte) error {
	if into == nil {
		return nil
	}
	v, err := s.Value()
	switch {
	case err != nil, v.Kind == jsonscan.Null:
	case v.Kind == jsonscan.String:
		*into, err = textOf(v)
	case v.Kind == jsonscan.Number, v.Kind == jsonscan.Bool:
		*into = v.Raw
	default:
		err = fmt.Errorf("%.256s must be a string or a number", key)
	}
	return err
}

const replacement = "\uFFFD"

// textOf returns the text of a string, which is never nil. Half of a surrogate pair makes it invalid UTF-8, so
// that it is refused like any character that SQS does not allow, instead of being stored as another one.
func textOf(v jsonscan.Value) ([]byte, error) {
	text, err := v.Text()
	switch {
	case len(text) == 0:
		return []byte{}, err
	case len(text) < len(v.Raw)-len(`""`) && bytes.Contains(text, []byte(replacement)) && hasHalfSurrogate(v.Raw):
		return bytes.ReplaceAll(text, []byte(replacement), []byte{0xff}), err
	}
	return text, err
}

// hasHalfSurrogate reports whether a valid JSON string has the escape of a surrogate without its partner.
func hasHalfSurrogate(raw []byte) bool {
	wantsLow := false
	for i := 0; i < len(raw); i++ {
		var unit uint64
		if raw[i] == '\\' {
			if i++; raw[i] == 'u' {
				unit, _ = strconv.ParseUint(string(raw[i+1:i+5]), 16, 16) //nolint:errcheck // the scanner has checked it
				i += 4
			}
		}
		if isLow := unit&0xfc00 == 0xdc00; isLow != wantsLow {
			return true
		}
		wantsLow = unit&0xfc00 == 0xd800
	}
	return false
}
