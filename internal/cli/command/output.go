package command

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"queend/internal/cli/exit"
	"queend/internal/disk/datadir"
)

// checkedWriter remembers the first failed write and fails all later ones, so
// that commands print without checking each call and the failure is still
// reported, once, when the command has ended.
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

// CheckOutput makes the standard output keep its first error for OutputErr.
func (c *Console) CheckOutput() { c.Stdout = &checkedWriter{w: c.Stdout} }

// OutputErr returns the error of the first failed write to the standard output.
// Long-running commands check it so that they stop early.
func (c *Console) OutputErr() error {
	if w, ok := c.Stdout.(*checkedWriter); ok {
		return w.err
	}
	return nil
}

// Printf writes to the standard output.
func (c *Console) Printf(format string, args ...any) {
	fmt.Fprintf(c.Stdout, format, args...)
}

// PrintError writes one line to the standard error, prefixed with the name of a
// command. The arguments may contain user data, which is escaped.
func (c *Console) PrintError(name, format string, args ...any) {
	line := strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ") // errors.Join separates by line feeds
	fmt.Fprintf(c.Stderr, "%s: %s\n", name, Escape(line))
}

// UnsafeForTerminal reports whether a terminal would act on r instead of showing it:
// control characters, line separators, and marks that reorder text.
func UnsafeForTerminal(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
}

// Escape makes user data safe for a terminal. It uses the escapes of JSON, so compact
// JSON stays valid and keeps its meaning. A byte that is not UTF-8 becomes \xNN.
func Escape(s string) string {
	if !strings.ContainsFunc(s, UnsafeForTerminal) && utf8.ValidString(s) {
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
		case UnsafeForTerminal(r):
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, s[:size]...)
		}
		s = s[size:]
	}
	return string(out)
}

// JSONLine encodes v as one line that is safe for a terminal, without a line end.
func JSONLine(v any) (string, error) {
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return Escape(strings.ToValidUTF8(strings.TrimSuffix(buf.String(), "\n"), "\ufffd")), err
}

// PrintJSON prints one object on a line. w is the standard output of a console.
func PrintJSON(w io.Writer, v any) {
	line, err := JSONLine(v)
	if err != nil {
		panic(fmt.Sprintf("%T cannot be encoded: %v", v, err))
	}
	fmt.Fprintln(w, line)
}

// Compact puts a payload on one line; the broker stores it as it was sent.
func Compact(payload json.RawMessage) string {
	var buf bytes.Buffer
	if err := json.Compact(&buf, payload); err != nil {
		return string(payload)
	}
	return buf.String()
}

// Fail reports the error of a command that works on files, and returns its exit code.
func (c *Console) Fail(name string, err error) int {
	c.PrintError("queend "+name, "%v", err)
	if errors.Is(err, datadir.ErrLocked) {
		fmt.Fprintln(c.Stderr, "A directory in use changes while it is read. Stop the broker, or give its URL to queend backup and restore that elsewhere.")
	}
	return exit.CodeOf(err)
}

// maxWarnings bounds the memory of a command that runs for long, such as tail.
const maxWarnings = 100

// warnings holds the broker's warnings that have been printed.
type warnings struct {
	mu      sync.Mutex // some commands make requests concurrently
	printed []string
}

// PrintWarning writes a warning of the broker to the standard error, unless it has done so before.
func (c *Console) PrintWarning(warning string) {
	w := &c.warnings
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.printed) == maxWarnings || slices.Contains(w.printed, warning) {
		return
	}
	w.printed = append(w.printed, warning)
	if IsTerminal(c.Stderr) {
		fmt.Fprint(c.Stderr, eraseLine) // it may show the progress
	}
	c.PrintError("queend", "the broker warns: %s", warning)
}
