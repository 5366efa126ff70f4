package cli

import (
	"fmt"
	"strings"

	"github.com/rivo/uniseg"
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

// These wrap the cells of a column that gives way on a narrow terminal. Any other cell is printed
// whole, because people copy names and ids.
type (
	excerpt struct{ cell any } // free text, which may be cut
	detail  struct{ cell any } // of less interest, so it may be left out
)

// table aligns rows of cells on the standard output. It does not use text/tabwriter,
// which would count colour sequences as text.
type table struct {
	c       *console
	headed  bool // the first row is the heading
	rows    [][]tableCell
	columns []tableColumn
}

type tableCell struct {
	text  string // escaped
	style style
}

// tableColumn is the layout of one column.
type tableColumn struct {
	index, width    int
	excerpt, detail bool
	filled          bool // a row has something in it
}

// newTable starts a table. Without columns it has no heading, and each row is a name and a value.
func (c *console) newTable(cols columns) *table {
	t := &table{c: c, headed: len(cols) > 0}
	var heading []any
	for _, col := range cols {
		heading = append(heading, styled{bold, col.name})
	}
	if t.headed {
		t.row(heading...)
	}
	return t
}

func (t *table) row(values ...any) {
	cells := make([]tableCell, len(values))
	for i, value := range values {
		if i == len(t.columns) {
			t.columns = append(t.columns, tableColumn{index: i})
		}
		col := &t.columns[i]
		switch v := value.(type) {
		case excerpt:
			value, col.excerpt = v.cell, true
		case detail:
			value, col.detail = v.cell, true
		}
		if v, ok := value.(styled); ok {
			value, cells[i].style = v.value, v.style
		}
		cells[i].text = escape(fmt.Sprint(value))
		col.width = max(col.width, uniseg.StringWidth(cells[i].text))
		col.filled = col.filled || len(t.rows) > 0 && orDash(cells[i].text) != "-"
	}
	t.rows = append(t.rows, cells)
}

// flush prints the table. A pipe or a file gets all of it, with one line for each row.
func (t *table) flush() {
	if t.c.width == 0 || lineWidth(t.columns) <= t.c.width {
		t.print(t.columns)
	} else {
		t.printFitted()
	}
}

func (t *table) print(cols []tableColumn) {
	for _, cells := range t.rows {
		var line strings.Builder
		padding := 0
		for _, col := range cols {
			if col.index >= len(cells) {
				break
			}
			text := cutToWidth(cells[col.index].text, col.width)
			line.WriteString(strings.Repeat(" ", padding) + t.c.paint(cells[col.index].style, text))
			padding = col.width - uniseg.StringWidth(text) + columnGap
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
