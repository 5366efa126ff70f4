// Package textfile reads text as editors and Windows tools save it: in UTF-8 or
// UTF-16, with or without a byte order mark. The input of push and import and the
// files that hold secrets all pass through it.
package textfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ByteOrderMark is what Windows programs put at the start of a text file.
const ByteOrderMark = "\ufeff"

// unreadable lists the magic bytes of files that users pass by mistake, each with
// advice for the error message.
var unreadable = []struct{ magic, advice string }{
	{"\xff\xfe\x00\x00", "UTF-32; convert it with iconv -f UTF-32 -t UTF-8"},
	{"\x00\x00\xfe\xff", "UTF-32; convert it with iconv -f UTF-32 -t UTF-8"},
	{"\x1f\x8b", "compressed with gzip; pipe it through zcat"},
	{"\x28\xb5\x2f\xfd", "compressed with zstd; pipe it through zstdcat"},
	{"PK\x03\x04", "a zip archive or a spreadsheet, not text"},
}

// Decode returns the text of r as UTF-8. UTF-16 is recognized by its byte
// order mark, or by starting with two ASCII characters. A byte order mark
// stays in the text, and UTF-8 is passed on without being validated.
func Decode(r io.Reader) (io.Reader, error) {
	in := bufio.NewReader(r)
	peeked, err := in.Peek(4)
	if err != nil && err != io.EOF {
		return nil, err
	}
	head := string(peeked)
	for _, u := range unreadable {
		if strings.HasPrefix(head, u.magic) {
			return nil, fmt.Errorf("the input is %s", u.advice)
		}
	}
	switch {
	case startsAsUTF16(peeked, binary.LittleEndian):
		return fromUTF16(in, binary.LittleEndian, unicode.LittleEndian), nil
	case startsAsUTF16(peeked, binary.BigEndian):
		return fromUTF16(in, binary.BigEndian, unicode.BigEndian), nil
	}
	return in, nil
}

func startsAsUTF16(head []byte, order binary.ByteOrder) bool {
	ascii := func(unit []byte) bool { return order.Uint16(unit) > 0 && order.Uint16(unit) < 0x80 }
	return len(head) >= 2 && order.Uint16(head) == 0xfeff || len(head) == 4 && ascii(head) && ascii(head[2:])
}

// alphabetBytes are the high bytes in UTF-16 of Greek, Cyrillic, Armenian and
// Hebrew, Arabic, Thai and Georgian. In UTF-8 they are control characters that
// text does not repeat at every other byte, as it may a tab or a separator.
const alphabetBytes = "\x03\x04\x05\x06\x0e\x10"

// LooksLikeUTF16 reports whether a line is a word of one of those alphabets in
// UTF-16. Such a word has no NUL byte and is often valid UTF-8.
func LooksLikeUTF16(line []byte) bool {
	const punctuation = 0x20 // the high byte of dashes and typographic quotes
	highBytesFrom := func(start int) bool {
		letters := 0
		for i := start; i < len(line); i += 2 {
			if strings.IndexByte(alphabetBytes, line[i]) >= 0 {
				letters++
			} else if line[i] != punctuation {
				return false
			}
		}
		return letters >= 2 && letters > len(line)/4
	}
	return len(line)%2 == 0 && (highBytesFrom(0) || highBytesFrom(1))
}

func fromUTF16(r io.Reader, order binary.ByteOrder, endianness unicode.Endianness) io.Reader {
	checked := transform.NewReader(r, utf16Validator{order: order})
	return transform.NewReader(checked, unicode.UTF16(endianness, unicode.IgnoreBOM).NewDecoder())
}

var errBrokenUTF16 = errors.New("the UTF-16 text has half a character: it was cut off, or mixed with another encoding")

// utf16Validator copies UTF-16 and fails at an unpaired surrogate or an odd
// last byte, which the decoder would silently replace with U+FFFD.
type utf16Validator struct {
	transform.NopResetter
	order binary.ByteOrder
}

// Transform implements transform.Transformer.
func (v utf16Validator) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	n := 0
	for n < len(src) {
		rest, size := src[n:], 2
		if len(rest) >= 2 && utf16.IsSurrogate(rune(v.order.Uint16(rest))) {
			size = 4
		}
		switch {
		case len(rest) < size && !atEOF:
			return n, n, transform.ErrShortSrc
		case len(rest) < size, size == 4 && utf16.DecodeRune(rune(v.order.Uint16(rest)), rune(v.order.Uint16(rest[2:]))) == '\ufffd':
			return n, n, errBrokenUTF16
		case len(dst)-n < size:
			return n, n, transform.ErrShortDst
		}
		n += copy(dst[n:], rest[:size])
	}
	return n, n, nil
}
