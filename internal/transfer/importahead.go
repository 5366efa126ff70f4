package transfer

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"queend/client"
)

// An older export says only at its end what the groups have completed. That is too late for a queue in use, so the
// importer then reads the rest of the export into a temporary file first, and completes its lines.

// inputLine is a line of the input. Its fields are exported for package gob.
type inputLine struct {
	Data     []byte
	Location string
}

// readAhead is what the lines of the groups in such an export say.
type readAhead struct {
	file    *os.File
	groups  map[string][]client.ImportedGroup // by queue
	cursors map[partitionName][]groupRange
}

// readAhead reads to the end of the current export, and makes m.next yield those lines again.
func (m *importer) readAhead() (err error) {
	a := &readAhead{groups: map[string][]client.ImportedGroup{}, cursors: map[partitionName][]groupRange{}}
	if a.file, err = os.CreateTemp("", "queend-import-"); err != nil {
		return fmt.Errorf("an export of an older version needs a temporary file: %w", err)
	}
	_ = os.Remove(a.file.Name()) //nolint:errcheck // so that a kill leaves no payloads; close repeats it for Windows
	m.ahead = a
	if err := a.fill(m.next, m.marks); err != nil {
		return err
	}
	decoder, rest := gob.NewDecoder(io.NewSectionReader(a.file, 0, math.MaxInt64)), m.next
	m.next = func() (line inputLine, err error) {
		if err = decoder.Decode(&line); err != io.EOF {
			return line, err
		}
		a.close()
		m.ahead, m.next = nil, rest
		return rest()
	}
	return nil
}

// fill fails for an export that is cut off, because it would lack the cursors.
func (a *readAhead) fill(next func() (inputLine, error), marks exportMarks) error {
	w := bufio.NewWriter(a.file)
	encoder := gob.NewEncoder(w)
	for last := "the line of a queue"; ; {
		line, err := next()
		if err == io.EOF {
			return errors.Join(marks.end(last), w.Flush())
		} else if err != nil {
			return err
		}
		last = line.Location
		v, err := marks.parse(line.Data)
		if err != nil {
			return located(last, err)
		}
		if err := encoder.Encode(line); err != nil {
			return err
		}
		a.note(&v)
		if v.Last {
			return errors.Join(marks.end(last), w.Flush())
		}
	}
}

func (a *readAhead) note(v *exportLine) {
	if v.Kind != "group" && (v.Kind != "filteredGroup" || v.Where == "") {
		return
	}
	a.groups[v.Queue] = append(a.groups[v.Queue], v.importedGroup())
	for _, c := range v.Cursors {
		at := partitionName{v.Queue, c.Partition}
		a.cursors[at] = append(a.cursors[at], groupRange{v.Group, 0, c.Next - 1})
	}
}

// complete adds the groups that are done with a message to its line. a may be nil.
func (a *readAhead) complete(v *exportLine) {
	if a == nil || v.Offset == nil {
		return
	}
	for _, c := range a.cursors[partitionName{v.Queue, v.Partition}] {
		if *v.Offset <= c.Last && !slices.Contains(v.Done, c.Group) {
			v.Done = append(v.Done, c.Group)
		}
	}
}

//nolint:errcheck // its contents are no longer needed, and its name is usually gone
func (a *readAhead) close() {
	if a != nil {
		_ = a.file.Close()
		_ = os.Remove(a.file.Name())
	}
}
