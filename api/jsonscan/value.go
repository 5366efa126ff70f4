package jsonscan

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// Errors for a value that cannot be converted as requested.
var (
	ErrNotString  = errors.New("not a string")
	ErrNotInteger = errors.New("not an integer of 64 bits")
	ErrNotBool    = errors.New("not true or false")
	ErrControl    = errors.New("a string with a control character")
	ErrSurrogate  = errors.New("a string with half of a surrogate pair")
)

// Value is a validated JSON value. Raw is its original text without surrounding white space, and
// aliases the input.
type Value struct {
	Raw  []byte
	Kind Kind
}

// Scanner returns a scanner at the value. Its depth starts again at zero.
func (v Value) Scanner() Scanner { return Scanner{text: v.Raw} }

// String returns the text of a string. Half of a surrogate pair becomes U+FFFD.
// The error is ErrNotString.
func (v Value) String() (string, error) {
	text, err := v.Text()
	return string(text), err
}

// Text is String without a copy: it points into the scanned text, unless the
// string has escapes.
func (v Value) Text() ([]byte, error) {
	if v.Kind != String {
		return nil, ErrNotString
	}
	inner := v.Raw[1 : len(v.Raw)-1]
	if bytes.IndexByte(inner, '\\') < 0 {
		return inner, nil
	}
	text, _ := unescape(inner)
	return text, nil
}

// Name is like Text for a string that is used as a name or an id. It also rejects escaped control
// characters (ErrControl) and half of a surrogate pair (ErrSurrogate), since replacing that could
// make two different names equal.
func (v Value) Name() ([]byte, error) {
	if v.Kind != String {
		return nil, ErrNotString
	}
	inner := v.Raw[1 : len(v.Raw)-1]
	if bytes.IndexByte(inner, '\\') < 0 {
		return inner, nil
	}
	text, whole := unescape(inner)
	if !whole {
		return nil, ErrSurrogate
	}
	for _, c := range text {
		if c < 0x20 {
			return nil, ErrControl
		}
	}
	return text, nil
}

// Int64 returns a number that is written without fraction or exponent. The
// error is ErrNotInteger.
func (v Value) Int64() (int64, error) {
	if v.Kind != Number {
		return 0, ErrNotInteger
	}
	n, err := strconv.ParseInt(string(v.Raw), 10, 64)
	if err != nil {
		return 0, ErrNotInteger
	}
	return n, nil
}

// Bool returns true or false. The error is ErrNotBool.
func (v Value) Bool() (bool, error) {
	if v.Kind != Bool {
		return false, ErrNotBool
	}
	return v.Raw[0] == 't', nil
}

// unescape decodes the content of a validated string into a new slice. whole is false if half of a
// surrogate pair became U+FFFD.
func unescape(inner []byte) (text []byte, whole bool) {
	text, whole = make([]byte, len(inner)), true
	end := 0 // no escape is shorter than what it stands for, so end <= i
	for i := 0; i < len(inner); {
		switch {
		case inner[i] != '\\' && i+8 <= len(inner):
			// JSON inside a string has an escape every few bytes, for which a call of copy costs too much.
			binary.LittleEndian.PutUint64(text[end:], binary.LittleEndian.Uint64(inner[i:]))
			n := max(plainEnd(inner[i:i+8], 0), 1)
			i, end = i+n, end+n
		case inner[i] != '\\':
			text[end] = inner[i]
			i, end = i+1, end+1
		case inner[i+1] != 'u':
			text[end] = unescaped(inner[i+1])
			i, end = i+2, end+1
		default:
			r, n := codePoint(inner[i+1:])
			if r < 0 {
				r, whole = utf8.RuneError, false
			}
			i, end = i+1+n, end+utf8.EncodeRune(text[end:], r)
		}
	}
	return text[:end], whole
}

func unescaped(c byte) byte {
	switch c {
	case 'b':
		return '\b'
	case 'f':
		return '\f'
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	}
	return c
}

// codePoint reads "u0061", or a pair "ud83d\ude00", and returns how many bytes
// it took. The code point is -1 for half of a pair.
func codePoint(at []byte) (r rune, n int) {
	r = hex4(at[1:5])
	if !utf16.IsSurrogate(r) {
		return r, 5
	}
	if len(at) >= 11 && at[5] == '\\' && at[6] == 'u' {
		if pair := utf16.DecodeRune(r, hex4(at[7:11])); pair != utf8.RuneError {
			return pair, 11
		}
	}
	return -1, 5
}
