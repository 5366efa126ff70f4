package where

import (
	"encoding/json"
	"math/big"
	"testing"

	"github.com/tidwall/gjson"
	"gotest.tools/v3/assert"
)

func parse(t *testing.T, text string) *Filter {
	t.Helper()
	f, err := Parse(text, limits)
	assert.NilError(t, err)
	return f
}

func TestWholeNumbersAreComparedExactly(t *testing.T) {
	f := func(text, matching, other string) {
		t.Helper()
		stored, err := Load(parse(t, text).Stored())
		assert.NilError(t, err)
		assert.Check(t, stored.Matches(&Message{Payload: []byte(matching)}), text)
		assert.Check(t, !stored.Matches(&Message{Payload: []byte(other)}), text)
	}
	f(`data = 1234567890123456789`, `1234567890123456789`, `1234567890123456790`)
	f(`data = 1234567890123456789`, `1.2345678901234567890E18 `, `"1234567890123456789"`)
	f(`data = 9007199254740992`, `9007199254740992.0`, `9007199254740993`)
	f(`data != 18446744073709551615`, `18446744073709551614`, `18446744073709551615`)
	f(`data > -9223372036854775808`, `-9223372036854775807`, `-9223372036854775809`)
	f(`data in (1, 9007199254740993)`, `9007199254740993`, `9007199254740992`)
	f(`[["data","=",{"a":[9007199254740993]}]]`, `{"a":[9007199254740993]}`, `{"a":[9007199254740992]}`)
	f(`data = 0.1`, `0.10000000000000001`, `0.11`)
}

func TestAFilterOfFormat5StillMatchesTheIDThatWasRounded(t *testing.T) {
	const stored = `[{"field":"data","op":"=","value":1234567890123456800}]`
	old, err := Load(stored)
	assert.NilError(t, err)
	for _, f := range []*Filter{old, parse(t, old.Canonical()), parse(t, old.String())} {
		assert.Assert(t, f.Matches(&Message{Payload: []byte(`1234567890123456789`)}))
		assert.Equal(t, f.Stored(), stored)
	}
	exact := parse(t, `data = 1234567890123456789`)
	assert.Equal(t, exact.Stored(), `6:[{"field":"data","op":"=","value":1234567890123456789}]`)
	assert.Assert(t, exact.AgreesWith(old) && !old.AgreesWith(exact))
	assert.Assert(t, !exact.AgreesWith(parse(t, `data = 1234567890123456800`)))
}

func FuzzCompareExactly(f *testing.F) {
	f.Add("9999999999999999999", "10000000000000000000")
	f.Add("-0.01e21", "-9999999999999999999")
	f.Add("1999999999999999999.5", "2000000000000000000")
	f.Fuzz(func(t *testing.T, payload, value string) {
		parsed, err := parseNumber(value)
		n, large := parsed.(largeInteger)
		if err != nil || !large || !json.Valid([]byte(value)) || !json.Valid([]byte(payload)) {
			return
		}
		a, isNumber := new(big.Rat).SetString(payload)
		b, _ := new(big.Rat).SetString(value)
		if isNumber {
			assert.Equal(t, compareExactly(gjson.Parse(payload), n), a.Cmp(b))
		}
	})
}
