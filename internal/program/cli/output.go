package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"queend/broker"
	"queend/internal/program/exit"
)

// checkedWriter remembers the first failed write and fails all later ones, so
// that commands print without checking each call and the failure is still
// reported, once, by console.run.
type checkedWriter struct {
	w   io.Writer
	err error
}

func (w *checkedWriter) Write(p []byte) (n int, err error) {
	if w.err == nil {
		n, w.err = w.w.Write(p)
	}
	return n, w.err
}

// outputErr returns the error of the first failed write to the standard output.
// Long-running commands check it so that they stop early.
func (c *console) outputErr() error {
	if w, ok := c.stdout.(*checkedWriter); ok {
		return w.err
	}
	return nil
}

// printf writes to the standard output.
func (c *console) printf(format string, args ...any) {
	fmt.Fprintf(c.stdout, format, args...)
}

// printError writes one line to the standard error, prefixed with the name of a
// command. The arguments may contain user data, which is escaped.
func (c *console) printError(name, format string, args ...any) {
	line := strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ") // errors.Join separates by line feeds
	fmt.Fprintf(c.stderr, "%s: %s\n", name, escape(line))
}

// unsafeForTerminal reports whether a terminal would act on r instead of showing it:
// control characters, line separators, and marks that reorder text.
func unsafeForTerminal(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
}

// escape makes user data safe for a terminal. It uses the escapes of JSON, so compact
// JSON stays valid and keeps its meaning. A byte that is not UTF-8 becomes \xNN.
func escape(s string) string {
	if !strings.ContainsFunc(s, unsafeForTerminal) && utf8.ValidString(s) {
		return s
	}
	var out []byte
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		switch i := strings.IndexRune("\n\r\t", r); {
		case i >= 0:
			out = append(out, '\\', "nrt"[i])
		case r == utf8.RuneError && size == 1:
			out = fmt.Appendf(out, `\x%02x`, s[0])
		case unsafeForTerminal(r):
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, s[:size]...)
		}
		s = s[size:]
	}
	return string(out)
}

// jsonLine encodes v as one line that is safe for a terminal, without a line end.
func jsonLine(v any) (string, error) {
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return escape(strings.ToValidUTF8(strings.TrimSuffix(buf.String(), "\n"), "\ufffd")), err
}

// printJSON prints one object on a line. w is the standard output of a console.
func printJSON(w io.Writer, v any) {
	line, err := jsonLine(v)
	if err != nil {
		panic(fmt.Sprintf("%T cannot be encoded: %v", v, err))
	}
	fmt.Fprintln(w, line)
}

// compact puts a payload on one line; the broker stores it as it was sent.
func compact(payload json.RawMessage) string {
	var buf bytes.Buffer
	if err := json.Compact(&buf, payload); err != nil {
		return string(payload)
	}
	return buf.String()
}

// fail reports the error of a command that works on files, and returns its exit code.
func (c *console) fail(name string, err error) int {
	c.printError("queend "+name, "%v", err)
	if errors.Is(err, broker.ErrLocked) {
		fmt.Fprintln(c.stderr, "A directory in use changes while it is read. Stop the broker, or look at a copy.")
	}
	return exit.CodeOf(err)
}
