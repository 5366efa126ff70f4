package log

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"queend"
)

// Span is an inclusive range of LSNs. It is empty if Last is First-1.
type Span struct{ First, Last queend.LSN }

// Rewrite replaces the log in c.Dir with its records in keep, which must all exist, followed by
// the records in more. It syncs them as a new generation and then moves the old generations
// unchanged to c.Quarantine. It discards records and is meant for repair tools.
//
// After a crash, the log is either the old one or is rejected as damaged until Rewrite runs again.
func Rewrite(c Config, keep Span, more [][]byte) error {
	if err := c.complete(); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	l := &Log{c: c, files: files{hook: c.hook}}
	chain, err := readChain(c.Dir)
	if err != nil {
		return fmt.Errorf("log: rewrite %s: %w", c.Dir, err)
	}
	old := append(chain.gens, chain.hollow...)
	number := uint64(1)
	for _, g := range old {
		number = max(number, g.number+1)
	}
	if err := l.files.mkdirAll(c.Dir); err != nil {
		return err
	}
	unfinished := filepath.Join(c.Dir, numberName(number)+tmpSuffix)
	if err := l.files.removeAll(unfinished); err != nil {
		return err
	}
	w, err := l.createGeneration(number, keep.First, keep.Last, func(w *generationWriter) error {
		return copySpan(w, c.Dir, keep, more)
	})
	if err != nil {
		return fmt.Errorf("log: rewrite %s: %w", c.Dir, errors.Join(err, l.files.removeAll(unfinished)))
	}
	if err := w.close(); err != nil {
		return err
	}
	return l.setAside(old)
}

// Copy writes the records in keep as a new log in the directory to. The log in dir may be in use,
// provided that these records are synced and nothing is dropped meanwhile.
func Copy(dir string, keep Span, to string) error {
	c := Config{Dir: to, Quarantine: to}
	if err := c.complete(); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	l := &Log{c: c}
	if err := l.files.mkdirAll(c.Dir); err != nil {
		return err
	}
	w, err := l.createGeneration(1, keep.First, keep.Last, func(w *generationWriter) error {
		return copySpan(w, dir, keep, nil)
	})
	if err != nil {
		return fmt.Errorf("log: copy %s: %w", dir, err)
	}
	return w.close()
}

// copySpan writes the records in keep from the log in dir, followed by more.
func copySpan(w *generationWriter, dir string, keep Span, more [][]byte) error {
	next := keep.First
	_, err := Scan(dir, func(g Group) error {
		if g.Last < next || g.First > next || g.First > keep.Last {
			return nil
		}
		var recs [][]byte
		first := next
		for lsn, rec := range g.Records() {
			if lsn == next && lsn <= keep.Last {
				recs = append(recs, rec)
				next++
			}
		}
		return w.copy(first, first-1, recs)
	})
	switch {
	case err != nil:
		return err
	case next != keep.Last+1:
		return fmt.Errorf("record %d is not in the log", next)
	case len(more) == 0:
		return nil
	}
	return w.copy(next, next-1, more)
}

// setAside moves the mark and the old generations to quarantine. It goes oldest first, so that a
// crash leaves a log without its start, which Open rejects.
func (l *Log) setAside(old []*generation) error {
	if err := l.files.mkdirAll(l.c.Quarantine); err != nil {
		return err
	}
	paths := []string{filepath.Join(l.c.Dir, markName)}
	for _, g := range old {
		paths = append(paths, g.path)
	}
	for _, path := range paths {
		if err := l.moveAway(path); err != nil {
			return fmt.Errorf("log: set aside %s: %w", path, err)
		}
	}
	if err := l.files.syncDir(l.c.Quarantine); err != nil {
		return err
	}
	return l.files.syncDir(l.c.Dir)
}

// moveAway moves path, if it exists, to an unused name in quarantine.
func (l *Log) moveAway(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	to := filepath.Join(l.c.Quarantine, "wal-"+filepath.Base(path))
	for i, base := 1, to; ; i++ {
		switch _, err := os.Lstat(to); {
		case errors.Is(err, os.ErrNotExist):
			return l.files.rename(path, to)
		case err != nil:
			return err
		}
		to = fmt.Sprintf("%s.%d", base, i)
	}
}
