package httpx

import (
	"errors"
	"math"
	"strconv"

	"queend/api/jsonscan"
)

// Limits of message headers (A1).
const (
	maxHeaderKeys  = 64
	maxHeaderBytes = 16 << 10
)

var errHeaderType = errors.New("must be an object of strings")

// CheckHeaders validates the headers of a message (A1). The error continues the word "headers".
func CheckHeaders(v jsonscan.Value) error {
	if v.Kind != jsonscan.Object {
		return errHeaderType
	}
	if len(v.Raw) > maxHeaderBytes {
		return errors.New("are larger than 16 KiB")
	}
	keys := 0
	s := v.Scanner()
	err := s.Object(func([]byte) error {
		keys++
		if s.Kind() != jsonscan.String {
			return errHeaderType
		}
		return nil
	})
	if err == nil && keys > maxHeaderKeys {
		return errors.New("have more than 64 keys")
	}
	return err
}

// DelayMicros converts a number of milliseconds. It rounds up, so that nothing is delivered early, and
// clamps to about a thousand years in each direction, so that no time overflows.
func DelayMicros(v jsonscan.Value) (micros int64, ok bool) {
	const limit = 1 << 55
	if v.Kind != jsonscan.Number {
		return 0, false
	}
	ms, _ := strconv.ParseFloat(string(v.Raw), 64) //nolint:errcheck // a number out of range gives an infinity, which is clamped
	return int64(math.Ceil(min(max(ms*1000, -limit), limit))), true
}
