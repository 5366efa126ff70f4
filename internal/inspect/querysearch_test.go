package inspect

import "testing"

func TestPayloadsAndHeadersAreComparedAsTextAndDecoded(t *testing.T) {
	f := func(got, want bool) {
		t.Helper()
		if got != want {
			t.Errorf("%v, want %v", got, want)
		}
	}
	payload := []byte(`{"n":1e999,"city":"Z\u00fcrich","url":"a\/b"}`)
	f(payloadContains(payload, `"n":1e9`), true)
	f(payloadContains(payload, "Zürich"), true)
	f(payloadContains(payload, "a/b"), true)
	f(payloadContains(payload, "zürich"), false)
	headers := []byte(`{"x:y":"a:b","empty":"","\u00e9":"1"}`)
	for wanted, want := range map[string]bool{"x:y": true, "x:y:a:b": true, "empty:": true, "é:1": true, "x": false, "x:y:a": false, "x:y:": false} {
		f(hasHeader(headers, wanted), want)
	}
	f(hasHeader(nil, "x"), false)
}

func FuzzParsePosition(f *testing.F) {
	f.Add(position{1700000000, 7, 0}.String(), false)
	f.Add("0-1--1", true)
	f.Fuzz(func(t *testing.T, text string, byID bool) {
		if p, err := parsePosition(text, byID); err == nil && text != "" && (p.String() != text || p.off < 0 || p.time < 0) {
			t.Errorf("%q is accepted as %+v", text, p)
		}
	})
}
