package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
)

const (
	columnGap  = 2
	minExcerpt = 20 // a shorter one says too little
)

// printFitted prints a table that is wider than the terminal.
func (t *Table) printFitted() {
	if !t.headed {
		for _, cells := range t.rows {
			t.printField(cells[0], t.columns[0].width, cells[1], t.columns[1].excerpt)
		}
		return
	}
	cols, omitted := t.narrowed()
	if lineWidth(cols) > t.c.Width {
		t.printRecords()
		return
	}
	t.print(cols)
	if len(omitted) > 0 {
		note := "Left out to fit the terminal: " + strings.Join(omitted, ", ") + ". A pipe gets all."
		fmt.Fprintln(t.c.Stderr, Paragraph(t.c.ErrWidth, "", note))
	}
}

// narrowed returns the columns that fit the terminal, or else the narrowest ones, and the headings
// of those whose content it has left out. It drops empty columns and then details, from the
// right, until cutting the excerpts is enough.
func (t *Table) narrowed() (cols []tableColumn, omitted []string) {
	cols = slices.Clone(t.columns)
	isEmpty := func(col tableColumn) bool { return !col.filled && col.index > 0 }
	isDetail := func(col tableColumn) bool { return col.detail }
	for _, mayGo := range []func(tableColumn) bool{isEmpty, isDetail} {
		for i := len(cols) - 1; i >= 0 && lineWidth(cutExcerpts(cols, t.c.Width)) > t.c.Width; i-- {
			if !mayGo(cols[i]) {
				continue
			}
			if cols[i].filled {
				omitted = slices.Insert(omitted, 0, t.rows[0][cols[i].index].text)
			}
			cols = slices.Delete(cols, i, i+1)
		}
	}
	return cutExcerpts(cols, t.c.Width), omitted
}

// cutExcerpts limits all excerpts to the largest width with which cols fit, but at least to minExcerpt.
func cutExcerpts(cols []tableColumn, width int) []tableColumn {
	cols = slices.Clone(cols)
	for limit := width; limit >= minExcerpt && lineWidth(cols) > width; limit-- {
		for i := range cols {
			if cols[i].excerpt {
				cols[i].width = min(cols[i].width, limit)
			}
		}
	}
	return cols
}

func lineWidth(cols []tableColumn) int {
	width := -columnGap
	for _, col := range cols {
		width += col.width + columnGap
	}
	return width
}

// printRecords prints each row as a paragraph, with a line for each column that is not empty.
func (t *Table) printRecords() {
	heading, nameWidth := t.rows[0], 0
	for _, name := range heading {
		nameWidth = max(nameWidth, len(name.text))
	}
	for n, cells := range t.rows[1:] {
		if n > 0 {
			t.c.Printf("\n")
		}
		for _, col := range t.columns {
			if col.filled && col.index < len(cells) {
				t.printField(heading[col.index], nameWidth, cells[col.index], col.excerpt)
			}
		}
	}
}

// printField prints a value beside its name, or below it if one of its words needs that room.
func (t *Table) printField(name tableCell, nameWidth int, value tableCell, isExcerpt bool) {
	indent := nameWidth + columnGap
	if isExcerpt {
		value.text = cutToWidth(value.text, max(t.c.Width-indent, minExcerpt))
	}
	lines := wrap(value.text, t.c.Width-indent)
	start := t.c.Paint(name.style, name.text) + strings.Repeat(" ", indent-uniseg.StringWidth(name.text))
	if slices.ContainsFunc(lines, func(line string) bool { return indent+uniseg.StringWidth(line) > t.c.Width }) {
		indent = columnGap
		lines = wrap(value.text, t.c.Width-indent)
		start = t.c.Paint(name.style, name.text) + "\n" + strings.Repeat(" ", indent)
	}
	for _, line := range lines {
		t.c.Printf("%s%s\n", start, t.c.Paint(value.style, line))
		start = strings.Repeat(" ", indent)
	}
}
