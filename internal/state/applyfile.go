package state

import (
	"slices"

	"queend"
	"queend/index"
)

// The events in this file change local state: which segment files are live, and which
// runs of them each partition uses. They describe the disk of one node, and are written
// with engine.Local.

func (v *FileNew) apply(s *State, _ int64) {
	f := s.Catalog.Add(v.ID)
	s.touchFile(f)
	f.Bytes = v.Bytes
	for _, id := range v.Gone {
		s.retireFile(id)
	}
}

func (v *FileGone) apply(s *State, _ int64) { s.retireFile(v.ID) }

// retireFile removes a segment file from the catalog. The store deletes it later, when
// this record is synced and the last reader is done.
func (s *State) retireFile(id queend.FileID) {
	if f := s.Catalog.Files[id]; f != nil {
		s.touchFile(f)
		delete(s.Catalog.Files, id)
		s.FileObserver.FileRetired(id)
	}
}

func (v *FileRuns) apply(s *State, _ int64) {
	f := s.Catalog.Add(v.ID)
	s.touchFile(f)
	for i := range v.Runs {
		p, run := s.Partitions.Get(v.Runs[i].Partition), &v.Runs[i].Run
		if p == nil {
			f.Dead += int64(run.Bytes)
			continue
		}
		s.touchPartition(p)
		if len(v.Replaces) == 0 {
			s.installFlushed(p, run)
		} else if !s.installMerged(p, run, v.Replaces) {
			f.Dead += int64(run.Bytes)
		}
	}
}

// installFlushed adds a run that takes over the oldest messages of the tail.
func (s *State) installFlushed(p *Partition, run *index.Run) {
	if run.Last < p.Flushed {
		return
	}
	s.shortenTail(p, run.Last+1)
	p.Flushed = run.Last + 1
	p.End = max(p.End, p.Flushed)
	p.setRuns(p.Runs().Insert(*run))
	s.Catalog.Reference(run, p.LocalStart())
}

// installMerged replaces the runs that a merged run was made from: those in the replaced
// files, up to its last offset. It returns false if retention has dropped all of them
// during the merge.
func (s *State) installMerged(p *Partition, run *index.Run, replaces []queend.FileID) (installed bool) {
	for i := range p.Runs() {
		if p.Runs()[i].First <= run.Last && slices.Contains(replaces, p.Runs()[i].File) {
			s.dropRuns(p, p.Runs()[i:i+1])
			installed = true
		}
	}
	if installed {
		p.setRuns(p.Runs().Replace(replaces, *run))
		s.Catalog.Reference(run, p.LocalStart())
	}
	return installed
}

func (v *IDsGone) apply(s *State, _ int64) {
	p := s.Partitions.Get(v.Partition)
	if p == nil {
		return
	}
	n := p.Runs().At(min(v.Below, p.LocalStart()))
	if n == 0 {
		return
	}
	s.touchPartition(p)
	s.dropRuns(p, p.Runs()[:n])
	kept := slices.Delete(p.Runs(), 0, n) // in place, because the next flush usually needs the room
	if len(kept) < cap(kept)/2 {
		kept = slices.Clone(kept)
	}
	p.setRuns(kept)
}

// dropRuns counts runs of a partition as unused in their files.
func (s *State) dropRuns(p *Partition, runs index.Runs) {
	for i := range runs {
		s.FileObserver.RunDropped(&runs[i])
		if f := s.Catalog.Files[runs[i].File]; f != nil {
			s.touchFile(f)
		}
		s.Catalog.Unreference(&runs[i], p.LocalStart())
	}
}
