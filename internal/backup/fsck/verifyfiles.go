package fsck

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
	"queend/segment"
)

// segments verifies every segment file, orphans included.
func (v *verifier) segments() error {
	files, rest, err := datadir.Numbered(v.dir.Segments(), ".seg")
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range rest {
		v.reportFile(filepath.Join(v.dir.Segments(), name), errors.New("this is no segment file"))
	}
	for _, n := range slices.Sorted(maps.Keys(files)) {
		if err := v.segment(queend.FileID(n)); err != nil {
			return err
		}
	}
	return nil
}

// segment verifies one file. Damage outside the runs in use is moot.
func (v *verifier) segment(id queend.FileID) error {
	path := v.dir.Segment(id)
	err := readSegment(path, (*segment.Reader).Verify)
	if !errors.Is(err, segment.ErrDamaged) {
		return err
	}
	bad, openErr := damagedRuns(v.recovered.State, id, path)
	if openErr != nil {
		return openErr
	}
	found := Damage{File: path, Offset: errorOffset(err), Text: err.Error(), Moot: v.replayErr == nil && len(bad) == 0}
	if found.Moot {
		found.Text = "no message is kept in this part: " + found.Text
	}
	v.report(found)
	for _, r := range bad {
		text := fmt.Sprintf("%s cannot be read: %v", r.name(), r.why)
		if r.isSpare() && r.run.Last >= r.partition.Start {
			text = "the offloaded messages are not affected, but the local copy of " + text
		}
		v.report(Damage{File: path, Offset: errorOffset(r.why), Text: text})
	}
	v.timersIn(path, bad)
	return nil
}

func readSegment(path string, fn func(*segment.Reader) error) error {
	return readFile(path, func(f *os.File, size int64) error {
		r, err := segment.NewReader(f, size)
		if err != nil {
			return err
		}
		return fn(r)
	})
}

func readFile(path string, fn func(f *os.File, size int64) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read from
	st, err := f.Stat()
	if err != nil {
		return err
	}
	return fn(f, st.Size())
}

// damagedRun is a run of a partition that cannot be read.
type damagedRun struct {
	partition *state.Partition
	run       index.Run
	why       error
}

// isSpare reports whether the run is in a segment file, and all of its messages are removed or offloaded.
func (r *damagedRun) isSpare() bool {
	return !state.IsObject(r.run.File) && r.run.Last < r.partition.LocalStart()
}

func (r *damagedRun) name() string {
	if r.partition.Queue.IsInternal() { // its offsets mean nothing to an operator
		return r.partition.Label()
	}
	return fmt.Sprintf("%s, offsets %d to %d", r.partition.Label(), r.run.First, r.run.Last)
}

// damagedRuns returns the damaged runs in use in a file, by partition and offset. If the file is
// missing or cannot be opened, that is all of them.
func damagedRuns(s *state.State, id queend.FileID, path string) (bad []damagedRun, err error) {
	check := func(e segment.Entry) error {
		return readSegment(path, func(r *segment.Reader) error { return r.VerifyRun(e) })
	}
	for p := range s.Partitions.All() {
		for i := range p.Runs() {
			run := &p.Runs()[i]
			if run.File != id {
				continue
			}
			why := check(store.EntryOf(p.Queue.ID, p.ID, run))
			switch {
			case why == nil:
			case errors.Is(why, segment.ErrDamaged), errors.Is(why, fs.ErrNotExist):
				bad = append(bad, damagedRun{p, *run, why})
			default:
				return nil, why
			}
		}
	}
	return bad, nil
}

// mark verifies the close mark of the log in dir.
func (v *verifier) mark(dir string) error {
	path := filepath.Join(dir, "clean")
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if _, ok, err := log.ParseMark(data); err != nil || !ok {
		v.report(Damage{File: path, Offset: 0, Text: "this does not say that the log was closed", Moot: true})
	}
	return nil
}
