package log

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// ScanFile reads a single log file, which may be a quarantined fragment. It calls visit for each
// group and damaged for each invalid region, in file order, and stops if either returns an error.
// Only Scan checks continuity between files. A file without a group is damaged at byte 0.
func ScanFile(path string, visit func(Group) error, damaged func(*Damage) error) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	g := &generation{path: filepath.Dir(path), segments: []segment{{1, path, int64(len(data))}}}
	at := findGroup(data, 0, 0, 0)
	if at >= 0 {
		h := readHeader(data[at:])
		g.number, g.salt = h.generation, h.salt
	}
	w := &walker{gen: g, seg: -1}
	for {
		group, err := w.next()
		var d *Damage
		switch {
		case err == io.EOF:
			return nil
		case errors.As(err, &d):
			if err := damaged(d); err != nil {
				return err
			}
			if found, err := w.resync(); err != nil || !found {
				return err
			}
		case err != nil:
			return err
		default:
			if err := visit(group); err != nil {
				return err
			}
		}
	}
}
