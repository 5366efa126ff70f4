package where

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"gotest.tools/v3/assert"
)

var limits = Limits{Conditions: 3, In: 3}

func TestBothFormsGiveOneCanonicalFormAndOneText(t *testing.T) {
	f := func(canonical, shown string, spellings ...string) {
		t.Helper()
		for _, text := range append(spellings, canonical, shown) {
			got, err := Parse(text, limits)
			assert.NilError(t, err, text)
			assert.Equal(t, got.Canonical(), canonical)
			assert.Equal(t, got.String(), shown)
		}
	}
	f(`[{"field":"data.kind","op":"in","value":["paid",1,null]},{"field":"data.total","op":">","value":100}]`,
		`data.kind in ('paid', 1, null) and data.total > 100`,
		"data.kind IN[\"paid\",1.0,NULL]AND\ndata.total>1e2 ", ` [["data.kind","In",["p\u0061id",1,null]],{"value":100,"op":">","field":"data.total"}]`)
	f(`[{"field":"headers.X-a.b","op":"exists"}]`, `headers.X-a.b exists`, `[["headers.X-a.b","exists",{"ignored":1}]]`)
	f(`[{"field":"data.a","op":"!exists"}]`, `data.a !exists`, `[["data.a","exists",false]]`)
	f(`[{"field":"data","op":"=","value":null}]`, `data = null`, `data==null`, `[["data","=="]]`)
	f(`[{"field":"queue","op":"!=","value":"it's \\ n<é"}]`, `queue != 'it''s \\ n<é'`, `queue<>"it's \\ \n<\é"`)
	f(`[{"field":"partition","op":"!prefix","value":""}]`, `partition !prefix ''`, `partition !PREFIX""`)
	f(`[{"field":"data.größe","op":"<=","value":-0.5}]`, `data.größe <= -0.5`, `data.größe<=-5E-1`)
	f(`[{"field":"transactionId","op":"in","value":[]}]`, `transactionId in ()`)
	for _, none := range []string{"", " \n", "null", "[ ]"} {
		got, err := Parse(none, limits)
		assert.Assert(t, got == nil && err == nil, none)
	}
}

func TestAMistakeIsRefusedWithItsPosition(t *testing.T) {
	for text, want := range map[string]string{
		`data.a = 1 or data.b = 2`: `at position 12: there is no "or"`,
		`data.é = paid`:            `at position 10: expected a string in quotes, a number, true, false or null, but found "paid"`,
		`data.a = 1 and`:           `at position 15: expected a field, but the filter ends`,
		`data.a = 1 )`:             `at position 12: expected "and" or the end`,
		`data.a = 'x`:              `at position 10: the string has no closing quote`,
		`data.a = 'x\'`:            `at position 10: the string has no closing quote`,
		`data.a in (1,)`:           `at position 14: expected a string`,
		`data.a in (1]`:            `at position 13: expected "," or ")"`,
		`data.a in 1`:              `at position 11: expected a list`,
		`data.a in (1,2,3,4)`:      `at position 11: in has more than 3 values`,
		`data.a = [1]`:             `at position 10: an array or an object needs the list form`,
		`data.a = 01`:              `at position 10: expected a string`,
		`data.a = 1e999`:           `at position 10: a number is too large`,
		`data.a < true`:            `at position 10: < needs a number or a string`,
		`data.a prefix 1`:          `at position 15: prefix needs a string`,
		`data.a like 'x'`:          `at position 8: "like" is no operator`,
		`data.a => 1`:              `at position 8: "=>" is no operator`,
		`data.a`:                   `at position 7: expected an operator`,
		` Data.a = 1`:              `at position 2: "Data.a" is no field`,
		`offset > 1`:               `"offset" is no field`,
		`headers. exists`:          `"headers." is no field`,
		`data..a = 1`:              `at position 1: the path "data..a" must have 1 to 16 parts`,
		`[["data","=",1],]`:        `at position 17: the list is not JSON`,
		`[["data","="],["data"]]`:  `in condition 2: field and op must be strings`,
		`[["data","=",1,2]]`:       `in condition 1: it must be`,
		`["data"]`:                 `in condition 1: it must be`,
		`[["data","in","a"]]`:      `in condition 1: in needs a list`,
		`[["data","=",1e999]]`:     `in condition 1: a number is too large`,
		`[{"Field":"data"}]`:       `in condition 1: the member "Field" is not known`,
		`[[],[],[],[]]`:            `more than 3 conditions`,
		"data = '\xff'":            `not UTF-8`,
		"data=1 and data=1 and data=1 and data=1":                                  `at position 34: there are more than 3 conditions`,
		"data" + strings.Repeat(".a", 17) + " exists":                              `1 to 16 parts`,
		`[["data","=",` + strings.Repeat("[", 18) + strings.Repeat("]", 18) + `]]`: `nested more than 16 levels`,
		"data='" + strings.Repeat("x", MaxBytes-10) + "'":                          `longer than 16384 bytes`,
	} {
		_, err := Parse(text, limits)
		assert.Check(t, err != nil && strings.Contains(err.Error(), want), "%.80s: %v", text, err)
	}
}

func TestConditions(t *testing.T) {
	m := &Message{
		Queue: "q", Partition: "acme/7", TxnID: []byte("t"), Headers: []byte(`{"n":"1","a.b":"x"}`),
		Payload: []byte(` {"n":1.0, "s":"Z\u00fcrich","no":null,"yes":true,"list":[{"a":[]},2],"0":0,"#":{"*":1},"twice":1,"twice":2}`),
	}
	for want, texts := range map[bool][]string{
		true: {
			`queue = 'q' and partition prefix 'acme/' and transactionId in ('s', 't')`, `data.n = 1`, `data.n != '1'`,
			`data.n >= 1 and data.n <= 1`, `data.n > 0 and data.n < 2`, `data.s = 'Zürich' and data.s > 'Zz'`, `data.s !prefix 'z'`,
			`data.no exists and data.no = null`, `data.yes = true and data.yes != false`, `data.list.1 = 2 and data.0 = 0`,
			`headers.a.b = 'x'`, `data.twice = 2`, `data exists`, `[["data.#.*","=",1]]`, `[["data.list","=",[{"a":[]},2.0]]]`,
		},
		false: {
			`data.n = 1 and queue = 'r'`, `data.gone != 1`, `data.gone !prefix 'x'`, `data.gone = null`, `data.gone exists`,
			`data.n !prefix 'x'`, `data.n < 1`, `data.n > 1`, `data.n < 'a'`, `data.s > 0`, `data.no = false`, `data.no <= 0`, `data.n in ()`,
			`headers.n = 1`, `headers.N exists`, `data.list.2 exists`, `data.list.a exists`, `data.list.0.a.0 exists`, `data.s.0 exists`,
			`[["data.list.#","exists"]]`, `[["data.list","=",[{"a":[]}]]]`, `[["data.list.0","=",{}]]`, `[["data.list.0","=",{"a":[],"b":1}]]`,
		},
	} {
		for _, text := range texts {
			f, err := Parse(text, limits)
			assert.NilError(t, err, text)
			assert.Check(t, f.Matches(m) == want, "%s is not %v", text, want)
		}
	}
}

// BenchmarkAListOfObjects shows that the cost of a large payload does not grow with the number of values (W10).
func BenchmarkAListOfObjects(b *testing.B) {
	m := &Message{Payload: []byte(`{"a":{"a":[` + strings.Repeat("0,", 1<<19) + `0]}}`)}
	for _, values := range []int{1, 64} {
		f, err := Load(`[["data","in",[` + strings.Repeat(`{"a":{"a":[1]}},`, values) + `0]]]`)
		assert.NilError(b, err)
		b.Run(fmt.Sprint("values=", values), func(b *testing.B) {
			for b.Loop() {
				assert.Assert(b, !f.Matches(m))
			}
		})
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`data.kind in ('paid', "it''s") and data.total > -1e2 and headers.a exists`)
	f.Add(`[["data.a b","!=",{"a":[1,null]}],{"field":"queue","op":"prefix","value":"\ud800"}]`)
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := Parse(text, limits)
		if err != nil || parsed == nil {
			return
		}
		stored, err := Load(parsed.Stored())
		assert.NilError(t, err)
		for _, warning := range Warnings(text, "q") {
			assert.Assert(t, !strings.ContainsFunc(warning, func(r rune) bool { return r < ' ' || r > '~' }))
		}
		for i := range parsed.conditions {
			parsed.conditions[i].misread = ""
		}
		assert.Assert(t, reflect.DeepEqual(stored, parsed))
		if strings.TrimSpace(text)[0] != '[' {
			shown, err := Parse(parsed.String(), limits)
			assert.NilError(t, err)
			assert.Equal(t, shown.Canonical(), parsed.Canonical())
		}
	})
}

// FuzzEqual compares the reading of payloads with that of encoding/json.
func FuzzEqual(f *testing.F) {
	f.Add(`{"a":[1,{"b":"\u00e9\"\\"}, [ ] ],"":{ },"a\n":-0}`, `{"":{},"a\n":0,"a":[1.0,{"b":"é\"\\"},[]]}`)
	f.Add(`[true,null]`, `[true,false]`)
	f.Add(`{"a":[[[1,2,3,4]]],"a":[]}`, `{"a":[]}`)
	f.Add(`[1,2,3,4]`, `[1,2]`)
	f.Add(`[[[[]]]]`, `[null]`)
	f.Fuzz(func(t *testing.T, payload, value string) {
		var got, want any
		both := payload + value
		if json.Unmarshal([]byte(payload), &got) != nil || json.Unmarshal([]byte(value), &want) != nil ||
			!utf8.ValidString(both) || strings.Contains(strings.ToLower(both), `\ud`) { // half a surrogate pair has no one meaning
			return
		}
		data := field{source: inPayload}
		v := data.of(&Message{Payload: []byte(payload)})
		assert.Assert(t, isOneOf(v, got) && isOneOf(v, want, got))
		assert.Equal(t, isOneOf(v, want), reflect.DeepEqual(got, want))
	})
}
