package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
)

// Columns defines a table. The heading and the explanation in the help both come from
// it, so they cannot disagree.
type Columns []struct{ Name, Meaning string }

// Help returns a paragraph to append to the description of a command.
func (cols Columns) Help(title string) string {
	width := 0
	for _, col := range cols {
		width = max(width, len(col.Name))
	}
	text := "\n\n" + title + ":"
	for _, col := range cols {
		text += fmt.Sprintf("\n  %-*s  %s", width, col.Name, col.Meaning)
	}
	return text
}

func (cols Columns) Names() (names []string) {
	for _, col := range cols {
		names = append(names, col.Name)
	}
	return names
}

// Styled is a table cell with a colour.
type Styled struct {
	style Style
	value any
}

// Cell returns a table cell in this style.
func (s Style) Cell(value any) Styled { return Styled{s, value} }

// Highlight returns a cell that has a style if n is not zero.
func Highlight(s Style, n int64) Styled {
	if n == 0 {
		s = Plain
	}
	return Styled{s, n}
}

// These wrap the cells of a column that gives way on a narrow terminal. Any other cell is printed
// whole, because people copy names and ids.
type (
	excerptCell struct{ cell any }
	detailCell  struct{ cell any }
)

// Excerpt marks a cell as free text, which a narrow terminal may cut.
func Excerpt(cell any) any { return excerptCell{cell} }

// Detail marks a cell as being of less interest, so that a narrow terminal may leave it out.
func Detail(cell any) any { return detailCell{cell} }

type optionalCell struct{ cell any }

// Optional is Detail for a column that is left out, also in a pipe, if all its values are zero.
func Optional[T comparable](value T) any {
	var zero T
	if value == zero {
		return optionalCell{"-"}
	}
	return optionalCell{value}
}

// Table aligns rows of cells on the standard output. It does not use text/tabwriter,
// which would count colour sequences as text.
type Table struct {
	c       *Console
	headed  bool // the first row is the heading
	rows    [][]tableCell
	columns []tableColumn
}

type tableCell struct {
	text  string // escaped
	style Style
}

// tableColumn is the layout of one column.
type tableColumn struct {
	index, width    int
	excerpt, detail bool
	optional        bool
	filled          bool // a row has something in it
}

// NewTable starts a table. Without columns it has no heading, and each row is a name and a value.
func (c *Console) NewTable(cols Columns) *Table {
	t := &Table{c: c, headed: len(cols) > 0}
	var heading []any
	for _, col := range cols {
		heading = append(heading, Styled{Bold, col.Name})
	}
	if t.headed {
		t.Row(heading...)
	}
	return t
}

// Row adds a row. A value is printed as by fmt.Sprint, unless it comes from Cell, Excerpt, Detail
// or Optional.
func (t *Table) Row(values ...any) {
	cells := make([]tableCell, len(values))
	for i, value := range values {
		if i == len(t.columns) {
			t.columns = append(t.columns, tableColumn{index: i})
		}
		col := &t.columns[i]
		switch v := value.(type) {
		case excerptCell:
			value, col.excerpt = v.cell, true
		case detailCell:
			value, col.detail = v.cell, true
		case optionalCell:
			value, col.detail, col.optional = v.cell, true, true
		}
		if v, ok := value.(Styled); ok {
			value, cells[i].style = v.value, v.style
		}
		cells[i].text = Escape(fmt.Sprint(value))
		col.width = max(col.width, uniseg.StringWidth(cells[i].text))
		col.filled = col.filled || len(t.rows) > 0 && OrDash(cells[i].text) != "-"
	}
	t.rows = append(t.rows, cells)
}

// Flush prints the table. A pipe or a file gets all of it, with one line for each row.
func (t *Table) Flush() {
	t.columns = slices.DeleteFunc(t.columns, func(col tableColumn) bool { return col.optional && !col.filled })
	if t.c.Width == 0 || lineWidth(t.columns) <= t.c.Width {
		t.print(t.columns)
	} else {
		t.printFitted()
	}
}

func (t *Table) print(cols []tableColumn) {
	for _, cells := range t.rows {
		var line strings.Builder
		padding := 0
		for _, col := range cols {
			if col.index >= len(cells) {
				break
			}
			text := cutToWidth(cells[col.index].text, col.width)
			line.WriteString(strings.Repeat(" ", padding) + t.c.Paint(cells[col.index].style, text))
			padding = col.width - uniseg.StringWidth(text) + columnGap
		}
		t.c.Printf("%s\n", line.String())
	}
}
