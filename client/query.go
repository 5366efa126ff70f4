package client

import (
	"net/url"
	"strconv"
	"time"

	"queend/api/wire"
)

// queryOf returns the parameters that are not empty. The broker rejects empty filters.
func queryOf(parameters map[string]string) url.Values {
	query := url.Values{}
	for name, value := range parameters {
		if value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// timeText formats a time for the broker, and the zero time as "".
func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// numberText formats a number, and 0 as "".
func numberText(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

// instantOf returns a time for a body, and nil for the zero time.
func instantOf(t time.Time) *wire.ExactInstant {
	if t.IsZero() {
		return nil
	}
	return new(wire.ExactInstant(t.UnixMicro()))
}

// unlessZero returns a member that is left out of a body if it has the zero value.
func unlessZero[T comparable](value T) *T {
	if value == *new(T) {
		return nil
	}
	return &value
}
