package log

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"queend"
)

// A generation is a numbered directory of segments, and the unit in which the log is dropped. Open
// and Roll start a new one. It gets its final name only after its first entry and any copied
// groups are synced (see createGeneration). From its first LSN on it supersedes all earlier
// generations: their records from there on were either copied into it or never reported durable.
type generation struct {
	number   uint64
	path     string
	segments []segment // sorted by index
	bad      error     // why the first entry is invalid; the fields below are then 0
	first    queend.LSN
	durable  queend.LSN // the durable LSN at its creation; at least first-1
	salt     uint64
}

// segment is one log file, named by the index of its first entry in the generation.
type segment struct {
	index uint64
	path  string
	size  int64 // bytes
}

// size returns the total size of the segments.
func (g *generation) size() int64 {
	var n int64
	for _, s := range g.segments {
		n += s.size
	}
	return n
}

// Suffixes of unfinished and dropped generations. They are not part of the log; Open removes them.
const (
	tmpSuffix     = ".tmp"
	droppedSuffix = ".dropped"
)

func numberName(n uint64) string { return fmt.Sprintf("%020d", n) }

// parseNumber reads a name of exactly 20 digits.
func parseNumber(name string) (uint64, bool) {
	if len(name) != 20 || strings.Trim(name, "0123456789") != "" {
		return 0, false
	}
	n, err := strconv.ParseUint(name, 10, 64)
	return n, err == nil && n > 0
}

// readGenerations lists the generations in dir by number and reads their first entries. A missing
// directory has none.
func readGenerations(dir string) ([]*generation, error) {
	names, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var gens []*generation
	for _, name := range names {
		number, ok := parseNumber(name.Name())
		if !ok {
			continue
		}
		g := &generation{number: number, path: filepath.Join(dir, name.Name())}
		if g.segments, err = readSegments(g.path); err != nil {
			return nil, err
		}
		if err := g.readStart(); err != nil {
			return nil, err
		}
		gens = append(gens, g)
	}
	slices.SortFunc(gens, func(a, b *generation) int { return cmp.Compare(a.number, b.number) })
	return gens, nil
}

// readSegments lists the segment files of one generation by index.
func readSegments(dir string) ([]segment, error) {
	names, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var segments []segment
	for _, name := range names {
		index, ok := parseNumber(name.Name())
		if !ok {
			continue
		}
		info, err := name.Info()
		if err != nil {
			return nil, err
		}
		segments = append(segments, segment{index, filepath.Join(dir, name.Name()), info.Size()})
	}
	slices.SortFunc(segments, func(a, b segment) int { return cmp.Compare(a.index, b.index) })
	return segments, nil
}

// startEntry is the length of a generation's first entry, in bytes.
const startEntry = 1 + headerBytes

// readStart reads the first entry and sets g.bad if it is invalid. It returns an error only for an
// I/O failure or an unknown version.
func (g *generation) readStart() error {
	if len(g.segments) == 0 || g.segments[0].index != 1 {
		g.bad = errors.New("generation has no first segment")
		return nil
	}
	path := g.segments[0].path
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var data [startEntry]byte
	n, err := io.ReadFull(f, data[:])
	if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
		return fmt.Errorf("%s: %w", path, err)
	}
	entry, _, err := frameEntry(data[:n])
	if err != nil {
		g.bad = err
		return nil
	}
	h, _, err := decodeGroup(entry)
	switch {
	case errors.Is(err, ErrVersion):
		return fmt.Errorf("%s: entry at byte 0: %w", path, err)
	case err != nil:
		g.bad = err
	case h.count != 0:
		g.bad = errors.New("generation does not begin with its first entry")
	case h.generation != g.number:
		g.bad = fmt.Errorf("generation %d stands under the name of %d", h.generation, g.number)
	default:
		g.first, g.durable, g.salt = h.first, h.durable, h.salt
	}
	return nil
}

// hollow reports whether a generation with an invalid first entry holds no valid group at all,
// even of another generation, and is therefore garbage.
func (g *generation) hollow() (bool, error) {
	anyones := *g
	anyones.number = 0
	found, err := newWalker(&anyones).resync()
	return !found, err
}
