// Package streamapi serves the routes under /streams/v1, and the list of queries
// (docs/rules/stream-rules.md).
package streamapi

import (
	"bytes"
	"errors"
	"fmt"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/stream"
)

// Routes has the routes of this package. Each is added beside its handler.
var Routes httpx.Table

// readObject stores the named members of a body, which must be one JSON object.
func readObject(body []byte, top httpx.Place, members map[string]*jsonscan.Value) error {
	s, err := httpx.ScanObject(body, httpx.ErrObject)
	if err == nil {
		err = readMembers(&s, top, members)
	}
	if err == nil {
		err = s.End()
	}
	return bodyError(body, err)
}

// bodyError words the result of reading a body as these routes do (ST2, ST3).
func bodyError(body []byte, err error) error {
	switch {
	case err == nil:
		return nil
	case len(bytes.TrimSpace(body)) == 0:
		return errors.New("Empty request body") //nolint:staticcheck // the text is part of the protocol
	case errors.Is(err, httpx.ErrObject):
		return errors.New("request body must be a JSON object")
	}
	return fmt.Errorf("Invalid JSON: %w", err) //nolint:staticcheck // the text is part of the protocol
}

// readMembers stores the named members of the object at s. An absent one keeps the zero Value.
func readMembers(s *jsonscan.Scanner, at httpx.Place, members map[string]*jsonscan.Value) error {
	return s.Object(func(key []byte) (err error) {
		if into := members[string(key)]; into != nil {
			*into, err = s.Value()
		} else {
			err = at.Ignore(string(key), s.Kind())
		}
		return err
	})
}

// given reports whether a member is present and not null.
func given(v jsonscan.Value) bool { return v.Raw != nil && v.Kind != jsonscan.Null }

// optionalName reads a string without control characters. It returns "" if there is none.
func optionalName(v jsonscan.Value, field string) (string, error) {
	if !given(v) {
		return "", nil
	}
	name, err := v.Name()
	if errors.Is(err, jsonscan.ErrNotString) {
		return "", fmt.Errorf("%s must be a string", field)
	} else if err != nil {
		return "", fmt.Errorf("%s contains %w", field, err)
	}
	return string(name), nil
}

// requiredName is optionalName for a member that must be a string, and not empty.
func requiredName(v jsonscan.Value, field string) (string, error) {
	if v.Kind != jsonscan.String || string(v.Raw) == `""` {
		return "", fmt.Errorf("%s is required", field)
	}
	return optionalName(v, field)
}

// optionalBool reads true or false.
func optionalBool(v jsonscan.Value, field string, fallback bool) (bool, error) {
	if !given(v) {
		return fallback, nil
	}
	value, err := v.Bool()
	if err != nil {
		return false, fmt.Errorf("%s must be true or false", field)
	}
	return value, nil
}

// readAddress reads the two ids that a state read and a cycle must have (ST17).
func readAddress(query, partition jsonscan.Value) (stream.Address, error) {
	switch {
	case query.Kind != jsonscan.String:
		return stream.Address{}, errors.New("query_id is required")
	case partition.Kind != jsonscan.String:
		return stream.Address{}, errors.New("partition_id is required")
	}
	return stream.Address{Query: httpx.ScalarText(query), Partition: httpx.ScalarText(partition)}, nil
}
