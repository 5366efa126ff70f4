package command

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
)

// The widths in this file count the cells of a terminal, of which a character takes up to two.

// cutToWidth shortens text to at most width, between two characters, and marks the cut.
func cutToWidth(text string, width int) string {
	if uniseg.StringWidth(text) <= width {
		return text
	}
	end := 0
	for characters := uniseg.NewGraphemes(text); characters.Next(); {
		if width -= characters.Width(); width < 1 {
			break
		}
		_, end = characters.Positions()
	}
	return text[:end] + "…"
}

// wrap breaks text at spaces into lines of at most width. A longer word stays whole, because it may be an id.
func wrap(text string, width int) []string { return fillLines(strings.Split(text, " "), width) }

func fillLines(words []string, width int) (lines []string) {
	start, used := 0, -1
	for i, word := range words {
		needed := 1 + uniseg.StringWidth(word)
		if i > start && used+needed > width {
			lines = append(lines, strings.Join(words[start:i], " "))
			start, used = i, -1
		}
		used += needed
	}
	return append(lines, strings.Join(words[start:], " "))
}

// Paragraph returns text, escaped and with indent before each line. With the width 0 that is one line.
func Paragraph(width int, indent, text string) string {
	if width == 0 {
		return indent + Escape(text)
	}
	return indent + strings.Join(wrap(Escape(text), width-len(indent)), "\n"+indent)
}

var (
	proseLines = regexp.MustCompile(`(?m)^\S.*(\n\S.*)*`)
	listEntry  = regexp.MustCompile(`(?m)^( +\S.*?  +)(\S.*)`) // an indented term, and its explanation
)

// Reflow wraps the paragraphs and the lists of a help text that are wider than width, unless that is 0.
func Reflow(text string, width int) string {
	if width == 0 {
		return text
	}
	tooWide := func(line string) bool { return uniseg.StringWidth(line) > width }
	text = proseLines.ReplaceAllStringFunc(text, func(prose string) string {
		if !slices.ContainsFunc(strings.Split(prose, "\n"), tooWide) {
			return prose
		}
		return strings.Join(fillLines(strings.Fields(prose), width), "\n")
	})
	return listEntry.ReplaceAllStringFunc(text, func(entry string) string {
		parts := listEntry.FindStringSubmatch(entry)
		indent := uniseg.StringWidth(parts[1])
		return parts[1] + strings.Join(wrap(parts[2], max(width-indent, minExcerpt)), "\n"+strings.Repeat(" ", indent))
	})
}

// quotedWord matches one result of ShellQuote.
var quotedWord = regexp.MustCompile(`(?:'[^']*'|\\.|[^ '\\])+`)

// Pasteable is Paragraph for a command line for the user to paste, which it paints. A shell joins the lines again.
func (c *Console) Pasteable(width int, indent, command string) string {
	const continued, deeper = ` \`, "  "
	lines := []string{command}
	if width > 0 && len(indent)+uniseg.StringWidth(command) > width {
		lines = fillLines(quotedWord.FindAllString(command, -1), width-len(indent+deeper+continued))
	}
	for i := range lines {
		lines[i] = c.Paint(Cyan, lines[i])
	}
	return indent + strings.Join(lines, continued+"\n"+indent+deeper)
}
