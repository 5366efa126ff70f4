package deadletter

import (
	"strings"
	"testing"
	"unicode/utf8"

	"gotest.tools/v3/assert"
)

func TestA4_APatternLeavesOutIdsNumbersAndTheStack(t *testing.T) {
	for text, want := range map[string]string{
		"":                  "",
		"API token expired": "API token expired",
		"\nTypeError: order 17 costs 3.50\r\n    at pay (a.js:1:2)":       "TypeError: order # costs #",
		"no user_42 or order-7 after 30s":                                 "no user_# or order-# after #",
		"job abcdefab-4bb6-7553-8000-b3a771e9764e is gone":                "job # is gone",
		"dial tcp 10.0.0.7:5432: refused":                                 "dial tcp #:#: refused",
		"No such customer: cus_NffrFeUfNV2Hib":                            "No such customer: cus_#",
		"S3ServiceException: sha256 of utf8":                              "S3ServiceException: sha256 of utf8",
		"order_48211: not found":                                          "order_#: not found",
		"a3f9c2d17b: not found":                                           "#: not found",
		"ZodError: [\n {\n  \"path\": 7\n }]":                             `ZodError: [ { "path": # }]`,
		"Traceback (most recent call last):\n  File x\nOSError: disk 2\n": "OSError: disk #",
		"HTTP 503 for order 404":                                          "HTTP 503 for order #",
		"failed with status code: 404, code 4711":                         "failed with status code: 404, code #",
		"ORD48211: not found":                                             "#: not found",
		"IOError: disk":                                                   "IOError: disk",
		"Traceback (\n  File x\n    a()\nKeyError: 1\n\nTraceback (\n  File y\nDBError: null\n(help)": "DBError: null",
		"Größe 12 fehlt": "Größe # fehlt",
	} {
		assert.Equal(t, PatternOf(text), want)
	}
}

func FuzzPattern(f *testing.F) {
	f.Add("Error: order 17\n at x")
	f.Add(strings.Repeat("é1", 400))
	f.Fuzz(func(t *testing.T, text string) {
		pattern := PatternOf(text)
		assert.Assert(t, len(pattern) <= maxPatternBytes+len("…") && !strings.Contains(pattern, "\n"), "%q", pattern)
		assert.Assert(t, utf8.ValidString(pattern) || !utf8.ValidString(text), "%q", pattern)
	})
}
