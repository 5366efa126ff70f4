package httpx

import (
	"cmp"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"queend/api/jsonscan"
)

// decimal matches a number with an optional sign, fraction and exponent. The lengths are
// bounded, so that the exact arithmetic of ParseDecimal stays cheap.
var decimal = regexp.MustCompile(`^[+-]?\d{1,40}(\.\d{0,40})?([eE][+-]?\d{1,2})?$`)

// ParseDecimal reads a decimal number exactly, or returns nil.
func ParseDecimal(text string) *big.Rat {
	if text = strings.TrimSpace(text); !decimal.MatchString(text) {
		return nil
	}
	n, _ := new(big.Rat).SetString(text)
	return n
}

// ParseInteger parses a 64-bit integer from a query or a body. Languages without integers write 60
// as 60.0 or 6e1, so those are accepted; 1.5 is not.
func ParseInteger(text string) (int64, bool) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, true
	}
	n := ParseDecimal(text)
	if n == nil || !n.IsInt() || !n.Num().IsInt64() {
		return 0, false
	}
	return n.Num().Int64(), true
}

// ScalarText returns the content of a JSON string, or the raw text of any other value.
func ScalarText(v jsonscan.Value) string {
	if text, err := v.String(); err == nil {
		return text
	}
	return string(v.Raw)
}

// NotATime completes the error for a value that consume.ParseTime does not accept.
const NotATime = "not an ISO-8601 time with a zone"

// TimeBound converts a time that a client sent into a bound of a broker query, in which
// 0 means "not sent". The start of 1970 therefore moves one microsecond back.
func TimeBound(at int64) int64 {
	return cmp.Or(at, -1)
}

// ReadText stores a member that must be a valid name. Its error, like those of the other Read
// functions, names the member.
func ReadText(key string, v jsonscan.Value, into *string) error {
	text, err := v.Name()
	if err != nil {
		return fmt.Errorf("%s is %w", key, err)
	}
	*into = string(text)
	return nil
}

func ReadInt(key string, v jsonscan.Value, into *int64) error {
	n, ok := ParseInteger(string(v.Raw))
	if !ok {
		return fmt.Errorf("%s is %w", key, jsonscan.ErrNotInteger)
	}
	*into = n
	return nil
}

func ReadBool(key string, v jsonscan.Value, into *bool) (err error) {
	if *into, err = v.Bool(); err != nil {
		return fmt.Errorf("%s is %w", key, err)
	}
	return nil
}
