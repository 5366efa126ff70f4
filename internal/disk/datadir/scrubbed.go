package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Scrubbed is the content of the file SCRUBBED, which is one line with these two numbers. No backup or snapshot has
// that file, so a copy searches its own files again.
type Scrubbed struct {
	Through int64 // the last erasure whose data has left the directory
	At      int64 // the timestamp of the last record at that time
}

const scrubbedLine = "queend scrubbed %d %d\n"

func scrubbedPath(dir string) string { return filepath.Join(dir, "SCRUBBED") }

// ReadScrubbed returns zeros for a missing or damaged file, which costs only a further search.
func ReadScrubbed(dir string) (Scrubbed, error) {
	text, err := os.ReadFile(scrubbedPath(dir))
	if errors.Is(err, os.ErrNotExist) {
		return Scrubbed{}, nil
	}
	return parseScrubbed(string(text)), err
}

func parseScrubbed(text string) (s Scrubbed) {
	_, err := fmt.Sscanf(text, scrubbedLine, &s.Through, &s.At)
	if err != nil || text != s.line() || s.Through < 0 || s.Through > s.At {
		return Scrubbed{}
	}
	return s
}

func (s Scrubbed) line() string { return fmt.Sprintf(scrubbedLine, s.Through, s.At) }

// WriteScrubbed durably replaces the file.
func WriteScrubbed(dir string, s Scrubbed) error {
	return WriteFile(scrubbedPath(dir), []byte(s.line()))
}

// Empty durably deletes all that is in a directory, which need not exist, and returns the paths.
func Empty(dir string) (deleted []string, _ error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		deleted, err = append(deleted, path), errors.Join(err, os.RemoveAll(path))
	}
	return deleted, errors.Join(err, SyncDir(dir))
}
