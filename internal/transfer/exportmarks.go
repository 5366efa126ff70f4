package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
)

// exportMarks tracks the marks on the first and last lines of exports to detect
// truncation. The input may hold several exports in a row, and unmarked lines from
// earlier versions or other tools.
type exportMarks struct {
	partial  bool // missing marks are accepted
	open     bool // a first line has been seen, and its last line not yet
	unmarked bool // there were lines outside of marks
	lines    int  // since the latest first line
	lacking  int  // lines that are missing between a first and a last one
}

// parse decodes and checks the next line.
func (m *exportMarks) parse(text []byte) (v exportLine, err error) {
	if err := json.Unmarshal(text, &v); err != nil {
		return v, fmt.Errorf("not a line of an export: %w", err)
	}
	return v, m.observe(&v)
}

// observe checks the next line.
func (m *exportMarks) observe(v *exportLine) error {
	switch {
	case m.partial:
	case v.First && m.open:
		return errors.New("another export starts here, and the one before it is cut off")
	case v.Last && !v.First && !m.open:
		return errors.New("the export is incomplete: its first line is missing; -partial accepts that")
	}
	m.lines++
	if v.First {
		m.lines = 1
	}
	m.lacking += max(v.Lines-m.lines, 0)
	m.unmarked = m.unmarked || !m.open && !v.First
	m.open = (m.open || v.First) && !v.Last
	return nil
}

// end checks the end of the input. last is the location of the last line, or "" if the
// input was empty.
func (m *exportMarks) end(last string) error {
	switch {
	case m.partial:
	case last == "":
		return errors.New("the input is empty; the export may have failed")
	case m.open:
		return fmt.Errorf("the export is incomplete: it is cut off after %s; import the whole export, or accept this part with -partial", last)
	case m.lacking > 0:
		return fmt.Errorf("the export is incomplete: it lacks %d of its lines; import the whole export, or accept this part with -partial", m.lacking)
	}
	return nil
}
