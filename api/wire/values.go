package wire

import (
	"cmp"
	"math"
	"strconv"
	"time"
)

// Time layouts: microseconds on the data routes, milliseconds in listings (docs/rules/rules.md, S1).
const (
	LayoutMicros = "2006-01-02T15:04:05.000000Z"
	LayoutMillis = "2006-01-02T15:04:05.000Z"
)

// Instant is a time in microseconds since 1970 that marshals in the layout of listings. A member with
// omitempty is 0 if there is no such time.
type Instant int64

// Time returns the instant in UTC.
func (at Instant) Time() time.Time { return time.UnixMicro(int64(at)).UTC() }

// String returns the text that JSON has, or "" for 0.
func (at Instant) String() string {
	if at == 0 {
		return ""
	}
	return at.Time().Format(LayoutMillis)
}

// MarshalText writes milliseconds in UTC.
func (at Instant) MarshalText() ([]byte, error) {
	return at.Time().AppendFormat(nil, LayoutMillis), nil
}

// UnmarshalText reads a time in the format of RFC 3339.
func (at *Instant) UnmarshalText(text []byte) error {
	t, err := time.Parse(time.RFC3339, string(text))
	if err == nil {
		*at = Instant(t.UnixMicro())
	}
	return err
}

// ExactInstant is an Instant that marshals with its microseconds.
type ExactInstant Instant

// Time returns the instant in UTC.
func (at ExactInstant) Time() time.Time { return Instant(at).Time() }

// String returns the text that JSON has.
func (at ExactInstant) String() string { return at.Time().Format(LayoutMicros) }

// MarshalText writes microseconds in UTC.
func (at ExactInstant) MarshalText() ([]byte, error) {
	return at.Time().AppendFormat(nil, LayoutMicros), nil
}

// UnmarshalText reads a time in the format of RFC 3339.
func (at *ExactInstant) UnmarshalText(text []byte) error { return (*Instant)(at).UnmarshalText(text) }

// Rounded is a number that marshals with at most two decimals.
type Rounded float64

// Append appends the number as JSON.
func (v Rounded) Append(dst []byte) []byte {
	return strconv.AppendFloat(dst, math.Round(float64(v)*100)/100, 'f', -1, 64)
}

// MarshalJSON implements json.Marshaler.
func (v Rounded) MarshalJSON() ([]byte, error) { return v.Append(nil), nil }

// OrZero returns the value of a member that may be null, or the zero value if it is.
func OrZero[T any](member *T) (value T) {
	if member != nil {
		value = *member
	}
	return value
}

// JSONText is a JSON value as text. Unlike a json.RawMessage, it keeps a struct comparable.
type JSONText string

// UnmarshalJSON implements json.Unmarshaler.
func (t *JSONText) UnmarshalJSON(value []byte) error {
	if string(value) != "null" {
		*t = JSONText(value)
	}
	return nil
}

// MarshalJSON implements json.Marshaler.
func (t JSONText) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(t, "null")), nil }
