package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"unicode/utf8"

	"queend/internal/base/textfile"
)

// payloads yields the payload arguments or, if there are none, the standard input.
// Arguments and regular files are validated completely first, so that a mistake in
// them stores nothing. A pipe can be read only once.
func (p *pushOptions) payloads() (records, error) {
	if len(p.args) > 1 {
		return p.argumentPayloads, firstError(p.argumentPayloads)
	}
	in := p.c.stdin
	if file, ok := in.(*os.File); ok {
		if st, err := file.Stat(); err == nil && st.Mode().IsRegular() {
			at, err := file.Seek(0, io.SeekCurrent)
			if err == nil {
				err = firstError(p.inputPayloads(io.NewSectionReader(file, at, st.Size()-at)))
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return p.inputPayloads(in), nil
}

func firstError(all records) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *pushOptions) argumentPayloads(yield func(record, error) bool) {
	for i, text := range p.args[1:] {
		rec := record{data: bytes.TrimPrefix([]byte(text), []byte(textfile.ByteOrderMark)), element: i + 1}
		var err error
		switch {
		case !utf8.Valid(rec.data):
			err = fmt.Errorf("%s is not valid UTF-8", rec.location())
		case !p.text && !json.Valid(rec.data):
			err = fmt.Errorf("%s is %w: %s", rec.location(), errNotJSON, truncate(text, 60))
		}
		if !yield(rec, err) || err != nil {
			return
		}
	}
}

func (p *pushOptions) inputPayloads(in io.Reader) records {
	switch {
	case p.text:
		return textLines(in)
	case p.arrays == "split":
		return splitArrays(jsonValues(in))
	case p.arrays == "keep":
		return jsonValues(in)
	}
	return p.splitDocument(jsonValues(in))
}

var errAmbiguousArray = errors.New("an array of several lines among other values; " +
	"-arrays split pushes the elements of each array, -arrays keep pushes each array as one message")

// splitDocument decides about arrays when -arrays is not given. An array on one
// line is a message, like every line. An array of several lines that is the
// whole input is a list of messages. Among other values it could be either.
func (p *pushOptions) splitDocument(values records) records {
	return func(yield func(record, error) bool) {
		next, stop := iter.Pull2(values)
		defer stop()
		for n := 1; ; n++ {
			value, err, ok := next()
			if !ok {
				return
			}
			p.soleArray = n == 1 && value.isArray()
			if value.isArray() && bytes.ContainsRune(value.data, '\n') {
				p.soleArray = false
				_, later, more := next()
				if err = later; more && err == nil || n > 1 {
					err = fmt.Errorf("%s: %w", value.location(), errAmbiguousArray)
				}
				splitArrays(func(yield func(record, error) bool) { yield(value, err) })(yield)
				return
			}
			if !yield(value, err) {
				return
			}
		}
	}
}
