package command

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"unicode/utf8"

	"queend/internal/textfile"
)

// Record is one payload or JSON value of the input.
type Record struct {
	Data    []byte
	line    int // on which it starts, from 1; 0 for an argument
	Element int // its position in the array on that line, or among the arguments, from 1
}

// Location describes where the record is in the input, for error messages.
func (r Record) Location() string {
	switch {
	case r.line == 0:
		return fmt.Sprintf("payload %d", r.Element)
	case r.Element > 0:
		return fmt.Sprintf("element %d of the array at line %d", r.Element, r.line)
	}
	return fmt.Sprintf("line %d", r.line)
}

// Records is a sequence that ends after its first error.
type Records = iter.Seq2[Record, error]

// lineReader splits text into lines of valid UTF-8 and counts them.
type lineReader struct {
	in     *bufio.Reader
	number int // of the line returned last
}

func newLineReader(r io.Reader) (*lineReader, error) {
	text, err := textfile.Decode(r)
	if err != nil {
		return nil, err
	}
	return &lineReader{in: bufio.NewReaderSize(text, 1<<20)}, nil
}

// next returns a line without its line end, and io.EOF after the last one. A
// byte order mark is dropped from every line, since files get concatenated.
func (l *lineReader) next() ([]byte, error) {
	line, err := l.in.ReadBytes('\n')
	if err == io.EOF && l.number == 0 && bytes.ContainsRune(line, '\r') {
		// There is no line feed in the whole input, so CR ends its lines.
		l.in.Reset(bytes.NewReader(bytes.ReplaceAll(line, []byte("\r"), []byte("\n"))))
		return l.next()
	}
	if err == io.EOF && (len(line) == 0 || string(line) == "\x1a") { // Ctrl-Z ends files from DOS tools
		return nil, io.EOF
	}
	l.number++
	switch {
	case err != nil && err != io.EOF:
		return nil, fmt.Errorf("line %d: %w", l.number, err)
	case bytes.IndexByte(line, 0) >= 0:
		return nil, fmt.Errorf("line %d has a NUL byte: the input is binary, or UTF-16 without a byte order mark", l.number)
	case textfile.LooksLikeUTF16(bytes.TrimSuffix(line, []byte("\n"))):
		return nil, fmt.Errorf("line %d looks like UTF-16 without a byte order mark; convert it with iconv -f UTF-16LE (or UTF-16BE) -t UTF-8", l.number)
	case !utf8.Valid(line):
		return nil, fmt.Errorf("line %d is not valid UTF-8: the input is cut off, or in another encoding; "+
			"convert it, for example with iconv -f WINDOWS-1252 -t UTF-8", l.number)
	}
	return bytes.TrimRight(bytes.TrimPrefix(line, []byte(textfile.ByteOrderMark)), "\r\n"), nil
}

// TextLines yields the lines of r that are not empty.
func TextLines(r io.Reader) Records {
	return readRecords(r, func(l *lineReader) (Record, error) {
		for {
			if line, err := l.next(); err != nil || len(line) > 0 {
				return Record{Data: line, line: l.number}, err
			}
		}
	})
}

// JSONValues yields the JSON values of r. Each starts on a line of its own and
// may span several.
func JSONValues(r io.Reader) Records { return readRecords(r, (*lineReader).value) }

func readRecords(r io.Reader, next func(*lineReader) (Record, error)) Records {
	return func(yield func(Record, error) bool) {
		l, err := newLineReader(r)
		for err == nil {
			var rec Record
			if rec, err = next(l); err == nil && !yield(rec, nil) {
				return
			}
		}
		if err != io.EOF {
			yield(Record{}, err)
		}
	}
}

// ErrNotJSON is wrapped by errors about text that is not JSON.
var ErrNotJSON = errors.New("not JSON")

// value returns the next JSON value.
func (l *lineReader) value() (Record, error) {
	for {
		line, err := l.next()
		if err != nil {
			return Record{}, err
		}
		if line = bytes.TrimSpace(line); json.Valid(line) {
			return Record{Data: line, line: l.number}, nil
		} else if len(line) > 0 {
			return l.longValue(line)
		}
	}
}

// longValue reads a value that does not end with its first line. The decoder
// gets one line at a time, so a syntax error is in the line that was read last.
func (l *lineReader) longValue(first []byte) (Record, error) {
	start, feed := l.number, &lineFeed{lines: l, line: first, rest: append(first, '\n')}
	decoder := json.NewDecoder(feed)
	var value json.RawMessage
	err := decoder.Decode(&value)
	if err == nil {
		var rest []byte
		if rest, err = io.ReadAll(decoder.Buffered()); err == nil && len(bytes.TrimSpace(append(rest, feed.rest...))) > 0 {
			err = errors.New("more text follows a value on the same line")
		}
	}
	switch {
	case err == nil:
		return Record{Data: value, line: start}, nil
	case feed.err == io.EOF:
		return Record{}, fmt.Errorf("line %d: %w: the input ends inside the value that starts here; it is cut off", start, ErrNotJSON)
	case feed.err != nil:
		return Record{}, feed.err
	case l.number > start:
		return Record{}, fmt.Errorf("line %d: %w: the value that starts here breaks at line %d: %w: %s", start, ErrNotJSON, l.number, err, Truncate(string(feed.line), 60))
	}
	return Record{}, fmt.Errorf("line %d: %w: %w: %s", start, ErrNotJSON, err, Truncate(string(first), 60))
}

// lineFeed is an io.Reader that never returns bytes of two lines at once.
type lineFeed struct {
	lines      *lineReader
	line, rest []byte // the current line, and what is unread of it
	err        error
}

func (f *lineFeed) Read(p []byte) (int, error) {
	if len(f.rest) == 0 {
		if f.line, f.err = f.lines.next(); f.err != nil {
			return 0, f.err
		}
		f.rest = append(f.line, '\n')
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

// IsArray reports whether the record is a JSON array.
func (r Record) IsArray() bool { return bytes.HasPrefix(r.Data, []byte("[")) }

// SplitArrays replaces each value that is an array with its elements.
func SplitArrays(values Records) Records {
	return func(yield func(Record, error) bool) {
		for value, err := range values {
			if err != nil || !value.IsArray() {
				if !yield(value, err) {
					return
				}
				continue
			}
			var elements []json.RawMessage
			if err := json.Unmarshal(value.Data, &elements); err != nil {
				yield(Record{}, fmt.Errorf("%s: %w", value.Location(), err))
				return
			}
			for i, element := range elements {
				if !yield(Record{element, value.line, i + 1}, nil) {
					return
				}
			}
		}
	}
}
