package cli

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// columns defines a table. The heading and the explanation in the help both come from
// it, so they cannot disagree.
type columns []struct{ name, meaning string }

// help returns a paragraph to append to the description of a command.
func (cols columns) help(title string) string {
	width := 0
	for _, col := range cols {
		width = max(width, len(col.name))
	}
	text := "\n\n" + title + ":"
	for _, col := range cols {
		text += fmt.Sprintf("\n  %-*s  %s", width, col.name, col.meaning)
	}
	return text
}

func (cols columns) names() (names []string) {
	for _, col := range cols {
		names = append(names, col.name)
	}
	return names
}

// styled is a table cell with a colour.
type styled struct {
	style style
	value any
}

// highlight returns a cell that has a style if n is not zero.
func highlight(s style, n int64) styled {
	if n == 0 {
		s = plain
	}
	return styled{s, n}
}

// table aligns rows of cells on the standard output. It does not use text/tabwriter,
// which would count colour sequences as text.
type table struct {
	c      *console
	rows   [][]tableCell
	widths []int
}

type tableCell struct {
	text  string // escaped and painted
	width int
}

// newTable starts a table. Without columns it has no heading.
func (c *console) newTable(cols columns) *table {
	t := &table{c: c}
	var heading []any
	for _, col := range cols {
		heading = append(heading, styled{bold, col.name})
	}
	if heading != nil {
		t.row(heading...)
	}
	return t
}

func (t *table) row(values ...any) {
	cells := make([]tableCell, len(values))
	for i, value := range values {
		cell, ok := value.(styled)
		if !ok {
			cell.value = value
		}
		text := escape(fmt.Sprint(cell.value))
		cells[i] = tableCell{t.c.paint(cell.style, text), utf8.RuneCountInString(text)}
		if i == len(t.widths) {
			t.widths = append(t.widths, 0)
		}
		t.widths[i] = max(t.widths[i], cells[i].width)
	}
	t.rows = append(t.rows, cells)
}

func (t *table) flush() {
	for _, cells := range t.rows {
		var line strings.Builder
		for i, cell := range cells {
			line.WriteString(cell.text)
			if i < len(cells)-1 {
				line.WriteString(strings.Repeat(" ", t.widths[i]-cell.width+2))
			}
		}
		t.c.printf("%s\n", line.String())
	}
}

// printRows prints items as a table, or with -json as one object on each line.
func printRows[T any](r *remote, cols columns, items []T, cells func(*T) []any) {
	t := r.c.newTable(cols)
	for i := range items {
		if r.json {
			r.printJSON(&items[i])
		} else {
			t.row(cells(&items[i])...)
		}
	}
	if !r.json && len(items) > 0 {
		t.flush()
	}
}
