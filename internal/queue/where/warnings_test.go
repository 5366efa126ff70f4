package where

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

func TestADoubtfulConditionGetsAWarning(t *testing.T) {
	f := func(want string, filters ...string) {
		t.Helper()
		for _, text := range filters {
			got := Warnings(text, "q")
			assert.Check(t, len(got) == 1 && strings.Contains(got[0], want), "%s: %q", text, got)
		}
	}
	f("in quotes", `headers.v = 2`, `headers.v != true`, `partition in ('a', 7)`, `transactionId > 5`, `queue = null`)
	f("can never hold", `data.a in ()`, `data !prefix ''`, `data < ''`, `partition !exists`, `queue = 'other'`)
	f("together", `data.a = 1 and data.a = 2`, `data.a != 1 and data.a = 1`, `data.a in (1, 2) and data.a > 2`,
		`data.a < 3 and data.a > 5`, `data.a > 3 and data.a <= 3`, `data.a >= 3 and data.a < 3`,
		`data.a > 1 and data.a < '5'`, `data prefix 'a' and data prefix 'b'`, `data prefix 'ab' and data !prefix 'a'`,
		`data.a !exists and data.a.b = 1`, `data.a.b exists and data.a = 1`)
	f("rounded", `data.id = 1.2345678901234568e18`, `data.id in (1234567890123456789.0)`)
	f("data.items.0", `[["data.items[0]","=",1]]`, `[["data.*.id","=",1]]`)
	f("wildcard", `partition prefix 'eu-*'`, `data !prefix 'a%'`)
	f("ignores its value", `[["data.a","exists","false"]]`, `[["data.a","exists",0]]`)
	f("backslash", `data.city = 'Z\u00fcrich'`, `data in ('a', 'C:\temp') and data exists`)
}

func TestASoundFilterGetsNoWarning(t *testing.T) {
	for _, text := range []string{
		`headers.v = '2' and headers.v.w = '3'`, `headers.v != null`, `queue in ('q', 'r')`, `data = 9007199254740993`,
		`data.a = 1 and data.ab = 2 and headers.a = '3'`, `data >= 3 and data <= 3`, `data > 1 and data > 2`,
		`data prefix 'a' and data prefix 'ab' and data !prefix 'abc'`, `data.a exists and data.a.b !exists`,
		`data in (1, 2) and data != 1`, `[["data.a","exists",true],["data.b","exists",false]]`, `data = 'it\'s \\'`,
	} {
		got := Warnings(parse(t, text).Canonical(), "q")
		assert.Check(t, got == nil && Warnings(text, "") == nil, "%s: %q", text, got)
	}
}
