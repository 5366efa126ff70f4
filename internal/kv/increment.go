package kv

import (
	"math"
	"strconv"

	"github.com/cockroachdb/apd/v3"
)

// exactDigits is the precision of a sum (K13).
const exactDigits = 38

var arithmetic = apd.BaseContext.WithPrecision(exactDigits)

// increment holds the numbers of an Incr. min and max are nil if they were not given.
type increment struct{ delta, min, max *apd.Decimal }

func newIncrement(op *Op) (*increment, error) {
	inc := &increment{delta: parseNumber(op.Delta), min: parseNumber(op.Min), max: parseNumber(op.Max)}
	if inc.delta == nil || inc.min == nil && op.Min != "" || inc.max == nil && op.Max != "" {
		return nil, Invalid("kv_bad_request", "incr needs a delta, and delta, min and max must be numbers within the range of a double")
	}
	return inc, nil
}

// parseNumber returns nil for JSON that is no number, or one that is beyond the range of a float64.
// It reads a very long number as a float64, because an exact conversion takes quadratic time.
func parseNumber(text string) *apd.Decimal {
	if text == "" || text[0] != '-' && (text[0] < '0' || text[0] > '9') {
		return nil
	}
	approximate, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsInf(approximate, 0) {
		return nil
	}
	if approximate == 0 || len(text) > 4*exactDigits {
		text = strconv.FormatFloat(approximate, 'e', -1, 64)
	}
	number, _, err := apd.NewFromString(text)
	if err != nil {
		return nil
	}
	return number
}

// addTo returns the sum of a stored value and the delta, or the reason why it must not be stored.
func (inc *increment) addTo(current string) (sum, reason string) {
	number := parseNumber(current)
	if number == nil {
		return "", reasonType
	}
	if _, err := arithmetic.Add(number, number, inc.delta); err != nil {
		return "", reasonLimit
	}
	sum = formatNumber(number)
	if inc.min != nil && number.Cmp(inc.min) < 0 || inc.max != nil && number.Cmp(inc.max) > 0 || parseNumber(sum) == nil {
		return "", reasonLimit
	}
	return sum, ""
}

// formatNumber writes no trailing zeros, and an exponent only for a very large or small number.
func formatNumber(number *apd.Decimal) string {
	if number.IsZero() {
		return "0"
	}
	number.Reduce(number)
	if magnitude := int64(number.Exponent) + number.NumDigits(); magnitude > exactDigits || magnitude < -exactDigits {
		return number.Text('e')
	}
	return number.Text('f')
}
