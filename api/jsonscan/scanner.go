// Package jsonscan is a strict single-pass JSON (RFC 8259) reader. It returns sub-slices of its
// input, so payloads are preserved byte for byte, and allocates only for strings with escapes.
//
// The whole input must be valid UTF-8. A \u escape of half a surrogate pair is legal JSON and is
// preserved. An object that the caller iterates may not repeat a key or have more than 65,536 keys;
// objects that are only skipped have no such limits.
package jsonscan

import (
	"fmt"
	"unicode/utf8"
)

// MaxDepth is the deepest allowed nesting of objects and arrays.
const MaxDepth = 512

// Error describes invalid input. At is the zero-based byte offset.
type Error struct {
	At     int
	Reason string
}

func (e *Error) Error() string { return fmt.Sprintf("%s at byte %d", e.Reason, e.At) }

// Kind is the type of a JSON value.
type Kind uint8

// The kinds of values. The zero Kind means that no value starts here.
const (
	_ Kind = iota
	Null
	Bool
	Number
	String
	Array
	Object
)

// Scanner is a position in a JSON text, at the first byte of a value. Object, Array and Value
// advance it. A copy is an independent position, which allows lookahead. After any error a Scanner
// must not be used again.
type Scanner struct {
	text  []byte
	pos   int
	depth int // of open objects and arrays
}

// New checks that text is UTF-8 and returns a scanner at its first value. The scanner's results
// alias text.
func New(text []byte) (Scanner, error) {
	s := Scanner{text: text}
	if !utf8.Valid(text) {
		return Scanner{}, &Error{At: invalidUTF8(text), Reason: "invalid UTF-8"}
	}
	s.space()
	return s, nil
}

// Valid returns an error unless text is exactly one JSON value.
func Valid(text []byte) error {
	s, err := New(text)
	if err != nil {
		return err
	}
	if err := s.skip(); err != nil {
		return err
	}
	return s.End()
}

// Nested returns the one JSON value that text must be. The value is going to be put inside other objects
// and arrays, whose levels count towards MaxDepth.
func Nested(text []byte, levels uint8) (Value, error) {
	s, err := New(text)
	if err != nil {
		return Value{}, err
	}
	s.depth = int(levels)
	v, err := s.Value()
	if err != nil {
		return Value{}, err
	}
	return v, s.End()
}

// Kind returns the kind of the value at the scanner, judged by its first byte.
func (s *Scanner) Kind() Kind {
	if s.pos == len(s.text) {
		return 0
	}
	return kindOf(s.text[s.pos])
}

func kindOf(first byte) Kind {
	switch first {
	case '{':
		return Object
	case '[':
		return Array
	case '"':
		return String
	case 't', 'f':
		return Bool
	case 'n':
		return Null
	case '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
		return Number
	}
	return 0
}

// Object consumes an object and calls member for each member, with the unescaped key and the
// scanner at the value. member may consume the value with one call of Object, Array or Value;
// otherwise it is validated and skipped. An error from member stops the iteration and is returned
// unchanged.
func (s *Scanner) Object(member func(key []byte) error) error {
	if err := s.enter('{', "not an object"); err != nil {
		return err
	}
	var seen keys
	for first := true; ; first = false {
		more, err := s.more(first, '}')
		if !more {
			return err
		}
		at := s.pos
		key, err := s.key()
		if err != nil {
			return err
		}
		if seen.full() {
			return &Error{At: at, Reason: "too many keys"}
		}
		if !seen.add(key) {
			return &Error{At: at, Reason: "duplicate key"}
		}
		at = s.pos
		if err := member(key); err != nil {
			return err
		}
		if err := s.passed(at); err != nil {
			return err
		}
	}
}

// Array consumes an array and calls element for each of its values, with the
// scanner at the value. It is otherwise like Object.
func (s *Scanner) Array(element func(i int) error) error {
	if err := s.enter('[', "not an array"); err != nil {
		return err
	}
	for i := 0; ; i++ {
		more, err := s.more(i == 0, ']')
		if !more {
			return err
		}
		at := s.pos
		if err := element(i); err != nil {
			return err
		}
		if err := s.passed(at); err != nil {
			return err
		}
	}
}

// Value consumes a value of any kind, checks it, and returns it.
func (s *Scanner) Value() (Value, error) {
	at := s.pos
	if end := s.compact(at); end >= 0 {
		s.pos = end
	} else if err := s.skip(); err != nil {
		return Value{}, err
	}
	return Value{Raw: s.text[at:s.pos:s.pos], Kind: kindOf(s.text[at])}, nil
}

// End reports an error if anything but white space follows.
func (s *Scanner) End() error {
	s.space()
	if s.pos < len(s.text) {
		return s.fail("text after the value")
	}
	return nil
}

// passed skips the value that starts at at, unless the callback has consumed it.
func (s *Scanner) passed(at int) error {
	if s.pos == at {
		return s.skip()
	}
	return nil
}

func (s *Scanner) fail(reason string) error { return &Error{At: s.pos, Reason: reason} }

func invalidUTF8(text []byte) int {
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && n == 1 {
			return i
		}
		i += n
	}
	return len(text)
}
