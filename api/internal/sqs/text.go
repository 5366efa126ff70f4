package sqs

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"
)

// firstForbidden returns the position and the length of the first character that SQS does not allow, or a length
// of 0. It allows the characters of XML 1.0 (SQ19).
func firstForbidden(text []byte) (at, size int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for at < len(text) {
		if at+8 <= len(text) {
			if w := binary.LittleEndian.Uint64(text[at:]); (w|(w-' '*ones))&highs == 0 { // eight bytes of printable ASCII
				at += 8
				continue
			}
		}
		if c := text[at]; c >= ' ' && c < utf8.RuneSelf || c == '\t' || c == '\n' || c == '\r' {
			at++
			continue
		}
		r, size := utf8.DecodeRune(text[at:])
		if size == 1 || r == 0xfffe || r == 0xffff {
			return at, size
		}
		at += size
	}
	return at, 0
}

func isAllowed(text []byte) bool {
	_, size := firstForbidden(text)
	return size == 0
}

// allowedText replaces the characters that SQS does not allow, which only a producer on queend's own API can have
// stored. In JSON they are within strings, so an escape keeps the value. In any other text they become U+FFFD.
func allowedText(text []byte, isJSON bool) []byte {
	var out []byte
	for {
		at, size := firstForbidden(text)
		if size == 0 && out == nil {
			return text
		}
		out = append(out, text[:at]...)
		if size == 0 {
			return out
		}
		if r, _ := utf8.DecodeRune(text[at:]); isJSON {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = append(out, replacement...)
		}
		text = text[at+size:]
	}
}

// isMessageID reports whether text may be a group id or a deduplication id (SQ25).
func isMessageID(text []byte) bool {
	for _, c := range text {
		if c < '!' || c > '~' {
			return false
		}
	}
	return len(text) > 0 && len(text) <= 128
}
