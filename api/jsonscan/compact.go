package jsonscan

import (
	"encoding/binary"
	"math/bits"
)

// Members is a fast path for long arrays of similar objects. If the object at the scanner is
// compact and has only members among keys, each at most once, Members consumes it and sets
// values[i] to the value of keys[i], or to the zero Value. Otherwise it returns false without
// moving, and the caller falls back to Object. The keys must not need escapes.
func (s *Scanner) Members(keys []string, values []Value) bool {
	text, i := s.text, s.pos
	clear(values)
	for before := byte('{'); has(text, i, before); before = ',' {
		k := 0
		for k < len(keys) && (values[k].Kind != 0 || !hasKey(text, i+1, keys[k])) {
			k++
		}
		if k == len(keys) {
			return false
		}
		at := i + len(`,"":`) + len(keys[k])
		if i = s.compact(at); i < 0 {
			return false
		}
		values[k] = Value{Raw: text[at:i:i], Kind: kindOf(text[at])}
		if has(text, i, '}') {
			s.pos = i + 1
			return true
		}
	}
	return false
}

// hasKey reports whether text has the key at i, with its quotes and its colon.
func hasKey(text []byte, i int, key string) bool {
	end := i + 1 + len(key)
	return end+1 < len(text) && text[end] == '"' && text[end+1] == ':' && text[i] == '"' && string(text[i+1:end]) == key
}

// compact returns the end of the value at i if it has no white space and no escapes in keys, as is
// usual for generated JSON. For anything else, including invalid JSON, it returns -1 and the full
// grammar decides.
//
// This one loop skips nearly all payloads. It keeps its position in a register and builds no
// errors, which makes it twice as fast as recursive descent.
func (s *Scanner) compact(i int) int {
	if s.depth > MaxDepth-64 { // this loop does not track depth, and can add up to 63 levels
		return -1
	}
	text := s.text
	open := uint64(1) // stack of open brackets (1 for an object), below a sentinel 1
	for {
		if open > 1 && open&1 == 1 {
			if !has(text, i, '"') {
				return -1
			}
			if i = plainEnd(text, i+1); !has(text, i, '"') || !has(text, i+1, ':') {
				return -1
			}
			i += 2
		}
		if uint(i) >= uint(len(text)) {
			return -1
		}
		switch c := text[i]; c {
		case '"':
			if i = plainEnd(text, i+1); has(text, i, '"') {
				i++
			} else if i = stringEnd(text, i); i < 0 {
				return -1
			}
		case '{', '[':
			if i++; has(text, i, c+2) { // the closing bracket is two further in ASCII
				i++
				break
			}
			if open>>63 != 0 {
				return -1
			}
			open = open<<1 | uint64(c-'[')/('{'-'[')
			continue
		default:
			if i = compactScalar(text, i); i < 0 {
				return -1
			}
		}
		for ; open > 1 && !has(text, i, ','); i, open = i+1, open>>1 {
			if !has(text, i, ']'+byte(open&1)*('}'-']')) {
				return -1
			}
		}
		if open == 1 {
			return i
		}
		i++
	}
}

// has reports whether text has c at i.
func has(text []byte, i int, c byte) bool { return uint(i) < uint(len(text)) && text[i] == c }

// plainEnd returns the index of the first quote, backslash or control character from i on. It may
// stop earlier within the last seven bytes of text. It is just small enough to be inlined.
func plainEnd(text []byte, i int) int {
	for ; i+8 <= len(text); i += 8 {
		w := binary.LittleEndian.Uint64(text[i : i+8])
		// A byte below n gives its high bit in (w - n*ones) &^ w. With bit 1 flipped the
		// quote is next to the control characters. Borrows can mark bytes above one that
		// is special, never the lowest.
		if w = ((w ^ 2*ones - 0x21*ones) | (w ^ '\\'*ones - ones)) &^ w & highs; w != 0 {
			return i + bits.TrailingZeros64(w)>>3
		}
	}
	return i
}

// stringEnd returns the index after the string that continues at i, or -1 if it is invalid.
func stringEnd(text []byte, i int) int {
	s := Scanner{text: text}
	if s.strFrom(i) != nil {
		return -1
	}
	return s.pos
}

// compactScalar returns the index after the literal or number at i, or -1 if there is none.
func compactScalar(text []byte, i int) int {
	var word string
	switch text[i] {
	case 't':
		word = "true"
	case 'f':
		word = "false"
	case 'n':
		word = "null"
	default:
		return compactNumber(text, i)
	}
	if len(text)-i < len(word) || string(text[i:i+len(word)]) != word {
		return -1
	}
	return i + len(word)
}

// Masks with the lowest and the highest bit of every byte set.
const (
	ones  = 0x0101010101010101
	highs = 0x8080808080808080
)

// compactNumber returns the index after the number at i, or -1 if it is invalid or has an exponent.
func compactNumber(text []byte, i int) int {
	if text[i] == '-' {
		i++
	}
	first := i
	for i < len(text) && text[i]-'0' <= 9 {
		i++
	}
	if i == first || i > first+1 && text[first] == '0' {
		return -1
	}
	if i < len(text) && text[i] == '.' {
		i++
		fraction := i
		for i < len(text) && text[i]-'0' <= 9 {
			i++
		}
		if i == fraction {
			return -1
		}
	}
	if i < len(text) && text[i]|0x20 == 'e' {
		return -1
	}
	return i
}
