package where

import (
	"cmp"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// largeInteger is a whole number that a float64 cannot tell from its neighbours, such as a 64-bit id (W9).
type largeInteger struct {
	text    string // digits, after a minus if it is negative
	nearest float64
}

func (n largeInteger) MarshalJSON() ([]byte, error) { return []byte(n.text), nil }

func isLarge(n float64) bool { return math.Abs(n) >= 1<<53 }

// parseNumber turns a JSON number into a largeInteger or a float64.
func parseNumber(text string) (any, error) {
	n, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil:
		return nil, errors.New("a number is too large for a 64-bit float")
	case isLarge(n) && !strings.ContainsAny(text, ".eE"):
		return largeInteger{text, n}, nil
	}
	return n, nil
}

// compareExactly orders a number of a payload and n. It does no arithmetic, because the payload's number may have
// millions of digits.
func compareExactly(v gjson.Result, n largeInteger) int {
	if v.Num != n.nearest {
		return cmp.Compare(v.Num, n.nearest)
	}
	// The two are so close that their digits decide, unless a power of ten lies between them.
	a, b := significantDigits(v.Raw), significantDigits(n.text)
	order := strings.Compare(a, b)
	if min(a, b) < "2" && max(a, b) >= "9" {
		order = -order
	}
	if n.nearest < 0 {
		return -order
	}
	return order
}

func significantDigits(number string) string {
	if exponent := strings.IndexAny(number, "eE"); exponent >= 0 {
		number = number[:exponent]
	}
	return strings.Trim(strings.Replace(number, ".", "", 1), "-0")
}

// replaceAll returns a copy of a value in which each scalar of the type T is replaced, at all levels.
func replaceAll[T any](value any, replace func(T) any) any {
	switch v := value.(type) {
	case T:
		return replace(v)
	case []any:
		elements := make([]any, len(v))
		for i, inner := range v {
			elements[i] = replaceAll(inner, replace)
		}
		return elements
	case map[string]any:
		members := make(map[string]any, len(v))
		for name, inner := range v {
			members[name] = replaceAll(inner, replace)
		}
		return members
	}
	return value
}

// contains reports whether a value has a scalar of the type T that passes a test, at any level.
func contains[T any](value any, test func(T) bool) (found bool) {
	replaceAll(value, func(scalar T) any {
		found = found || test(scalar)
		return nil
	})
	return found
}
