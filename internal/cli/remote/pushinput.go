package remote

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"unicode/utf8"

	"queend/internal/cli/command"
	"queend/internal/textfile"
)

// payloads yields the payload arguments or, if there are none, the standard input.
// Arguments and regular files are validated completely first, so that a mistake in
// them stores nothing. A pipe can be read only once.
func (p *pushOptions) payloads() (command.Records, error) {
	if len(p.Args) > 1 {
		return p.argumentPayloads, firstError(p.argumentPayloads)
	}
	in := p.Stdin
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

func firstError(all command.Records) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *pushOptions) argumentPayloads(yield func(command.Record, error) bool) {
	for i, text := range p.Args[1:] {
		rec := command.Record{Data: bytes.TrimPrefix([]byte(text), []byte(textfile.ByteOrderMark)), Element: i + 1}
		var err error
		switch {
		case !utf8.Valid(rec.Data):
			err = fmt.Errorf("%s is not valid UTF-8", rec.Location())
		case !p.text && !json.Valid(rec.Data):
			err = fmt.Errorf("%s is %w: %s", rec.Location(), command.ErrNotJSON, command.Truncate(text, 60))
		}
		if !yield(rec, err) || err != nil {
			return
		}
	}
}

func (p *pushOptions) inputPayloads(in io.Reader) command.Records {
	switch {
	case p.text:
		return command.TextLines(in)
	case p.arrays == "split":
		return command.SplitArrays(command.JSONValues(in))
	case p.arrays == "keep":
		return command.JSONValues(in)
	}
	return p.splitDocument(command.JSONValues(in))
}

var errAmbiguousArray = errors.New("an array of several lines among other values; " +
	"-arrays split pushes the elements of each array, -arrays keep pushes each array as one message")

// splitDocument decides about arrays when -arrays is not given. An array on one
// line is a message, like every line. An array of several lines that is the
// whole input is a list of messages. Among other values it could be either.
func (p *pushOptions) splitDocument(values command.Records) command.Records {
	return func(yield func(command.Record, error) bool) {
		next, stop := iter.Pull2(values)
		defer stop()
		for n := 1; ; n++ {
			value, err, ok := next()
			if !ok {
				return
			}
			p.soleArray = n == 1 && value.IsArray()
			if value.IsArray() && bytes.ContainsRune(value.Data, '\n') {
				p.soleArray = false
				_, later, more := next()
				if err = later; more && err == nil || n > 1 {
					err = fmt.Errorf("%s: %w", value.Location(), errAmbiguousArray)
				}
				command.SplitArrays(func(yield func(command.Record, error) bool) { yield(value, err) })(yield)
				return
			}
			if !yield(value, err) {
				return
			}
		}
	}
}
