package mux

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"testing"

	"gotest.tools/v3/assert"
)

// clientLine is the grammar in docs/reference/multiplexing.md.
var clientLine = regexp.MustCompile(`^(\d+)(?: (\d+) (GET|POST|PUT|DELETE) (/[!-~]*))?$`)

// specified returns what a line means, or "" if it is a mistake.
func specified(line []byte) string {
	fields := clientLine.FindSubmatch(line)
	if fields == nil {
		return ""
	}
	id, idErr := strconv.Atoi(string(fields[1]))
	length, lengthErr := strconv.Atoi("0" + string(fields[2]))
	if idErr != nil || id == 0 || lengthErr != nil || length > 64<<10 {
		return ""
	}
	return fmt.Sprintf("%d %d %s %s", id, length, fields[3], fields[4])
}

func FuzzParseHead(f *testing.F) {
	for _, line := range []string{
		"1", "007", "0", "-1", "+1", "", " ", "1 ", "1\r", "9223372036854775807", "9223372036854775808",
		"18446744073709551617", "25000000000000000000", "1 0 GET /", "2 65536 POST /api/v1/push?a=%20", "2 65537 PUT /",
		"1 25000000000000000000 PUT /", "1 -1 PUT /", "1  GET /", "1 0 GET", "1 0 GET ", "1 0 get /", "1 0 HEAD /",
		"1 0 DELETE x", "1 0 GET / HTTP/1.1", "1 0 GET /\r", "1 0 GET /\x00", "1 0 GET /\x7f", "1 0 GET /é",
	} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		h, err := parseHead(bytes.Clone(line))
		got := ""
		if err == nil {
			got = fmt.Sprintf("%d %d %s %s", h.id, h.length, h.method, h.target)
		}
		assert.Equal(t, got, specified(line), "%q: %v", line, err)
	})
}
