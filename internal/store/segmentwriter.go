package store

import (
	"cmp"
	"errors"
	"os"
	"slices"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// writtenFile is a synced segment file that is not in the catalog yet.
type writtenFile struct {
	id    queend.FileID
	bytes int64
	raw   int64 // see index.File.Raw
	runs  []state.PartitionRun
}

// writeSegment durably writes one segment file, and calls pace after every write. After a failure it
// starts again with a new file, because the contents of a file are unknown after a failed sync. It
// reports all attempts but the last as failures of j, whichever job does the work.
func (s *Store) writeSegment(
	job, j engine.TaskKind, pace func(int), fill func(*segment.Writer) error,
) (writtenFile, error) {
	for try := 1; ; try++ {
		f, err := s.trySegment(job, pace, fill)
		permanent := errors.Is(err, segment.ErrDamaged) || errors.Is(err, segment.ErrMessage) || errors.Is(err, engine.ErrStopped)
		if err == nil || permanent || try == writeTries {
			return f, err
		}
		s.engine.Tasks.Report(j, err)
	}
}

// discard deletes segment files that will never be installed, so that a job which keeps failing
// does not fill the disk. A file that cannot be deleted now is left to DeleteRetiredFiles.
func (s *Store) discard(files ...writtenFile) {
	for i := range files {
		if err := os.Remove(s.dir.Segment(files[i].id)); err != nil {
			s.engine.Tasks.Report(engine.TaskDelete, err)
			s.Files.Retire(files[i].id, 0)
		}
	}
}

func (s *Store) trySegment(
	job engine.TaskKind, pace func(int), fill func(*segment.Writer) error,
) (out writtenFile, err error) {
	s.engine.LockedFor(job, func() {
		s.nextFile++
		out.id = s.nextFile
	})
	var f *os.File
	err = datadir.ChangeDir(s.dir.Segments(), func() (err error) {
		f, err = os.OpenFile(s.dir.Segment(out.id), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		return err
	})
	if f != nil {
		defer func() {
			if err = cmp.Or(err, f.Close()); err != nil {
				s.discard(out)
			}
		}()
	}
	if err != nil {
		return out, err
	}
	back := datadir.NewBackWriter(f, pace)
	w := segment.NewWriter(back, out.id, segment.Config{Level: s.engine.Config.ZstdLevel})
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

// install adds a written file to the catalog and gives the partitions their runs in it, in several
// records if there are many, and returns the LSN of the last. replaces lists the sources of a merge.
// A crash in between is harmless: some partitions use the new file, and the others keep their old
// runs or tails.
//
// It calls pace between the records. Releasing the lock is not enough: each request would then wait for a record or
// two, and an event loop for as many as it has requests.
func (s *Store) install(
	job engine.TaskKind, f *writtenFile, replaces []queend.FileID, pace func(int),
) (lsn queend.LSN) {
	for rest, first := f.runs, true; first || len(rest) > 0; first = false {
		if !first {
			pace(0)
		}
		s.engine.LockedFor(job, func() {
			part := rest[:min(s.InstallStep, len(rest))]
			if len(replaces) > 0 {
				part = s.fitOneStep(part)
			}
			rest = rest[len(part):]
			rec := s.engine.Local.Begin()
			if first {
				s.installing = append(s.installing, f.id)
				rec.Add(&state.FileNew{ID: f.id, Bytes: f.bytes})
			}
			rec.Add(&state.FileRuns{ID: f.id, Replaces: replaces, Runs: part})
			lsn = s.engine.Local.Commit(rec)
			if len(rest) == 0 {
				s.installing = slices.DeleteFunc(s.installing, func(id queend.FileID) bool { return id == f.id })
			}
			s.state.Catalog.CountRaw(f.id, f.raw)
			for i := range part {
				if p := s.state.Partitions.Get(part[i].Partition); p != nil {
					s.state.Catalog.Assess(p.Runs(), &part[i].Run, len(replaces) == 0, MergeFan)
					s.Merger.noteRun(p, &part[i].Run)
				}
			}
			s.Merger.inheritAge(f.id, replaces)
			if len(replaces) == 0 {
				s.Flusher.flushedRuns += len(part)
			}
		})
		s.step("runs announced")
	}
	return lsn
}

// installedFiles returns the files that may be merged or retired, in ascending order. A file that is
// being installed could look unused although more runs are to come. The caller holds the lock.
func (s *Store) installedFiles() []queend.FileID {
	return slices.DeleteFunc(s.state.Catalog.IDs(), func(id queend.FileID) bool { return slices.Contains(s.installing, id) })
}

// fitOneStep returns as many of the merged runs as can be installed in one hold of the lock.
// Installing one visits all runs of its partition.
func (s *Store) fitOneStep(merged []state.PartitionRun) []state.PartitionRun {
	visited := 0
	for i := range merged {
		if visited >= runStep {
			return merged[:i]
		}
		if p := s.state.Partitions.Get(merged[i].Partition); p != nil {
			visited += len(p.Runs())
		}
	}
	return merged
}
