package command

import (
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"queend/internal/config"
	"queend/internal/platform"
)

// IsTerminal reports whether w writes to a terminal.
func IsTerminal(w io.Writer) bool {
	if checked, ok := w.(*checkedWriter); ok {
		w = checked.w
	}
	f, ok := w.(*os.File)
	return ok && platform.UseTerminal(f)
}

// terminalWidth returns the columns of the terminal that w writes to, or 0 if that is none or does not tell.
func terminalWidth(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// canAsk reports whether a person would see a question on stderr and can answer it.
func canAsk(stdin *os.File, stderr io.Writer) bool {
	return IsTerminal(stderr) && term.IsTerminal(int(stdin.Fd()))
}

// allowsColour reports whether the environment lets a terminal show colours
// (https://no-color.org).
func allowsColour(environ []string) bool {
	env := config.NewEnvironment(environ)
	return env.Get("NO_COLOR") == "" && env.Get("TERM") != "dumb"
}

// Style is the parameter of the ANSI sequence that selects a colour or a weight. The
// text always says what a style says, so nothing is lost without it.
type Style string

const (
	Plain  Style = ""
	Bold   Style = "1"
	Red    Style = "31"
	Green  Style = "32"
	Yellow Style = "33"
	Cyan   Style = "36"
)

// Paint escapes text for the standard output, and styles it if that shows colours.
func (c *Console) Paint(s Style, text string) string {
	if !c.Colour || s == Plain {
		return Escape(text)
	}
	return "\x1b[" + string(s) + "m" + Escape(text) + "\x1b[0m"
}

// PaintFirst styles the first occurrence of part in a text that is escaped already.
func (c *Console) PaintFirst(text string, s Style, part string) string {
	return strings.Replace(text, part, c.Paint(s, part), 1)
}
