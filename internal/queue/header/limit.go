package header

import "strings"

// This file holds the limits of message headers (A1), which both the API and the command line check.

// The limits of the headers of one message, as a JSON object.
const (
	MaxKeys  = 64
	MaxBytes = 16 << 10
)

// plainSeparators undoes the escapes of U+2028 and U+2029, which double their size.
var plainSeparators = strings.NewReplacer(`\\`, `\\`, `\u2028`, "\u2028", `\u2029`, "\u2029")

// Fit reports whether headers have at most maxBytes, not counting those escapes. encoding/json always makes them, so
// a Go program could otherwise not send all headers that it has read.
func Fit(raw []byte, maxBytes int) bool {
	if len(raw) <= maxBytes {
		return true
	}
	return len(raw) <= 2*maxBytes && len(plainSeparators.Replace(string(raw))) <= maxBytes
}
