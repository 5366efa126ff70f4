package store

import (
	"errors"
	"os"

	"queend"
	"queend/internal/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// writtenFile is a synced segment file that no event names yet.
type writtenFile struct {
	id    queend.FileID
	bytes int64
	runs  []state.PartitionRun
}

// writeSegment writes and syncs one segment file; the directory is for the
// caller to sync. After a failure it writes the file anew under a new number,
// since what a failed sync left behind is not known. pace is told the bytes
// of every write. Attempts that are repeated are reported as failures of j; the
// caller reports the last one.
func (s *Store) writeSegment(j engine.Job, pace func(int), fill func(*segment.Writer) error) (writtenFile, error) {
	for try := 1; ; try++ {
		f, err := s.trySegment(pace, fill)
		permanent := errors.Is(err, segment.ErrDamaged) || errors.Is(err, segment.ErrMessage) || errors.Is(err, engine.ErrStopped)
		if err == nil || permanent || try == writeTries {
			return f, err
		}
		s.Report(j, err)
	}
}

// discard deletes segment files that will never be announced, so that a job
// which keeps failing does not fill the disk. A file that cannot be deleted now
// is left to DeleteRetiredFiles.
func (s *Store) discard(files ...writtenFile) {
	for i := range files {
		if err := os.Remove(s.dir.Segment(files[i].id)); err != nil {
			s.Report(engine.JobDelete, err)
			s.Files.Retire(files[i].id, 0)
		}
	}
}

func (s *Store) trySegment(pace func(int), fill func(*segment.Writer) error) (out writtenFile, err error) {
	s.Locked(func() {
		s.nextFile++
		out.id = s.nextFile
	})
	path := s.dir.Segment(out.id)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return out, err
	}
	defer func() {
		if cerr := f.Close(); err == nil {
			err = cerr
		}
		if err != nil {
			s.discard(out)
		}
	}()
	back := datadir.NewBackWriter(f, pace)
	w := segment.NewWriter(back, out.id, segment.Config{Level: s.Config.ZstdLevel})
	if err := fill(w); err != nil {
		return out, err
	}
	entries, err := w.Finish()
	if err != nil {
		return out, err
	}
	if err := f.Sync(); err != nil {
		return out, err
	}
	out.bytes = back.At
	out.runs = make([]state.PartitionRun, len(entries))
	for i := range entries {
		out.runs[i] = runOf(out.id, &entries[i])
	}
	return out, nil
}

// install makes a written file live, and its runs those of their partitions, in the
// place of runs in the files that it replaces. The files of gone are retired with the
// last record, whose LSN it returns. After a crash in between the file holds some
// partitions, and the others are where they were.
func (s *Store) install(f *writtenFile, replaces, gone []queend.FileID) (lsn queend.LSN) {
	step := s.InstallStep
	for from, last := 0, false; !last; from += step {
		last = from+step >= len(f.runs)
		part := f.runs[from:min(from+step, len(f.runs))]
		s.Locked(func() {
			rec := s.Begin()
			if from == 0 {
				rec.Add(&state.FileNew{ID: f.id, Bytes: f.bytes})
			}
			rec.Add(&state.FileRuns{ID: f.id, Replaces: replaces, Runs: part})
			if last && len(gone) > 0 {
				rec.Add(&state.FileNew{ID: f.id, Bytes: f.bytes, Gone: gone})
			}
			lsn = s.CommitLocal(rec)
			for i := range part {
				if p := s.State.Partitions.Get(part[i].Partition); p != nil {
					s.State.Catalog.Assess(p.Runs(), &part[i].Run, len(replaces) == 0, MergeFan)
				}
			}
		})
		s.step("runs announced")
	}
	return lsn
}
