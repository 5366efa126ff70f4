package httpx

import (
	"encoding/binary"
	"strconv"
	"time"
	"unicode/utf8"

	"queend"
	"queend/api/wire"
)

// The Append functions write JSON without reflection or allocation. Each member is written with a
// leading comma, so the caller writes the first member of an object itself.

func AppendKey(dst []byte, key string) []byte {
	dst = append(dst, ',', '"')
	dst = append(dst, key...)
	return append(dst, '"', ':')
}

func AppendText[T string | []byte](dst []byte, key string, value T) []byte {
	return AppendString(AppendKey(dst, key), value)
}

// AppendTextIf writes value if present is true, and null otherwise.
func AppendTextIf[T string | []byte](dst []byte, key string, present bool, value T) []byte {
	dst = AppendKey(dst, key)
	if present {
		return AppendString(dst, value)
	}
	return append(dst, "null"...)
}

// AppendTextOrNull writes null for nil.
func AppendTextOrNull(dst []byte, key string, value *string) []byte {
	if value == nil {
		return AppendNull(dst, key)
	}
	return AppendText(dst, key, *value)
}

func AppendInt(dst []byte, key string, value int64) []byte {
	return strconv.AppendInt(AppendKey(dst, key), value, 10)
}

func AppendBool(dst []byte, key string, value bool) []byte {
	return strconv.AppendBool(AppendKey(dst, key), value)
}

func AppendRaw(dst []byte, key string, value []byte) []byte {
	return append(AppendKey(dst, key), value...)
}

func AppendNull(dst []byte, key string) []byte { return append(AppendKey(dst, key), "null"...) }

func AppendID(dst []byte, key string, id queend.ID) []byte {
	dst = append(AppendKey(dst, key), '"')
	return append(id.Append(dst), '"')
}

// AppendIDOrNull writes null for the zero id.
func AppendIDOrNull(dst []byte, key string, id queend.ID) []byte {
	if id.IsZero() {
		return AppendNull(dst, key)
	}
	return AppendID(dst, key, id)
}

// AppendIDOrEmpty writes "" for the zero id.
func AppendIDOrEmpty(dst []byte, key string, id queend.ID) []byte {
	if id.IsZero() {
		return append(AppendKey(dst, key), `""`...)
	}
	return AppendID(dst, key, id)
}

// AppendTime writes a time that is given in microseconds since 1970.
func AppendTime(dst []byte, key string, at int64, layout string) []byte {
	dst = append(AppendKey(dst, key), '"')
	t := time.UnixMicro(at).UTC()
	year, month, day := t.Date()
	if year < 0 || year > 9999 {
		return append(t.AppendFormat(dst, layout), '"')
	}
	// This is faster than AppendFormat, and runs for every message of a pop.
	hour, minute, second := t.Clock()
	text := [len(wire.LayoutMicros)]byte{4: '-', 7: '-', 10: 'T', 13: ':', 16: ':', 19: '.'}
	putDigits(text[0:4], year)
	putDigits(text[5:7], int(month))
	putDigits(text[8:10], day)
	putDigits(text[11:13], hour)
	putDigits(text[14:16], minute)
	putDigits(text[17:19], second)
	putDigits(text[20:26], t.Nanosecond()/1000)
	dst = append(dst, text[:len(layout)-1]...)
	return append(dst, 'Z', '"')
}

// AppendTimeOrNull writes null for nil.
func AppendTimeOrNull(dst []byte, key string, at *int64, layout string) []byte {
	if at == nil {
		return AppendNull(dst, key)
	}
	return AppendTime(dst, key, *at, layout)
}

// putDigits fills dst with a number in decimal.
func putDigits(dst []byte, n int) {
	for i := len(dst) - 1; i >= 0; i-- {
		dst[i] = '0' + byte(n%10)
		n /= 10
	}
}

// AppendList writes an array of n elements.
func AppendList(dst []byte, n int, element func(dst []byte, i int) []byte) []byte {
	dst = append(dst, '[')
	for i := range n {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = element(dst, i)
	}
	return append(dst, ']')
}

// AppendFloat writes a number with at most two decimals.
func AppendFloat(dst []byte, value float64) []byte { return wire.Rounded(value).Append(dst) }

func AppendTexts(dst []byte, key string, texts []string) []byte {
	return AppendList(AppendKey(dst, key), len(texts), func(dst []byte, i int) []byte {
		return AppendString(dst, texts[i])
	})
}

// AppendString writes a JSON string. Invalid UTF-8 becomes U+FFFD, so the result is always valid.
func AppendString[T string | []byte](dst []byte, text T) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	done := 0 // text[:done] has been written
	for i := plainASCII(text); i < len(text); {
		c := text[i]
		if c >= 0x20 && c < utf8.RuneSelf && c != '"' && c != '\\' {
			i++
			continue
		}
		dst = append(dst, text[done:i]...)
		switch {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
			i++
		case c < 0x20:
			dst = append(dst, `\u00`...)
			dst = append(dst, hex[c>>4], hex[c&15])
			i++
		default:
			r, n := utf8.DecodeRuneInString(string(text[i:min(i+utf8.UTFMax, len(text))]))
			dst = utf8.AppendRune(dst, r)
			i += n
		}
		done = i
	}
	dst = append(dst, text[done:]...)
	return append(dst, '"')
}

// plainASCII returns the length of the prefix of text that is ASCII and needs no escaping, rounded
// down to a multiple of eight.
func plainASCII[T string | []byte](text T) (n int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; len(text)-n >= 8; n += 8 {
		w := binary.LittleEndian.Uint64([]byte(text[n : n+8]))
		quote, backslash := w^'"'*ones, w^'\\'*ones
		if (w|(w-0x20*ones)|(quote-ones)&^quote|(backslash-ones)&^backslash)&highs != 0 {
			break
		}
	}
	return n
}
