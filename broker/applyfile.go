package broker

import (
	"slices"

	"queend"
	"queend/index"
)

// The events in this file change local state: which segment files are live, and which
// runs of them each partition uses. They describe the disk of one node, and are written
// with the engine's CommitLocal.

func (v *fileNew) apply(s *state, _ int64) {
	f := s.catalog.Add(v.id)
	s.touchFile(f)
	f.Bytes = v.bytes
	for _, id := range v.gone {
		s.retireFile(id)
	}
}

func (v *fileGone) apply(s *state, _ int64) { s.retireFile(v.id) }

// retireFile removes a segment file from the catalog. The store deletes it later, when
// this record is synced and the last reader is done.
func (s *state) retireFile(id queend.FileID) {
	if f := s.catalog.Files[id]; f != nil {
		s.touchFile(f)
		delete(s.catalog.Files, id)
		s.fileObserver.FileRetired(id)
	}
}

func (v *fileRuns) apply(s *state, _ int64) {
	f := s.catalog.Add(v.id)
	s.touchFile(f)
	for i := range v.runs {
		p, run := s.partitions.get(v.runs[i].partition), &v.runs[i].run
		if p == nil {
			f.Dead += int64(run.Bytes)
			continue
		}
		s.touchPartition(p)
		if len(v.replaces) == 0 {
			s.installFlushed(p, run)
		} else if !s.installMerged(p, run, v.replaces) {
			f.Dead += int64(run.Bytes)
		}
	}
}

// installFlushed adds a run that takes over the oldest messages of the tail.
func (s *state) installFlushed(p *partition, run *index.Run) {
	if run.Last < p.flushed {
		return
	}
	s.shortenTail(p, run.Last+1)
	p.flushed = run.Last + 1
	p.end = max(p.end, p.flushed)
	p.setRuns(p.runs().Insert(*run))
	s.catalog.Reference(run, p.start)
}

// installMerged replaces the runs that a merged run was made from: those in the replaced
// files, up to its last offset. It returns false if retention has dropped all of them
// during the merge.
func (s *state) installMerged(p *partition, run *index.Run, replaces []queend.FileID) (installed bool) {
	for i := range p.runs() {
		if p.runs()[i].First <= run.Last && slices.Contains(replaces, p.runs()[i].File) {
			s.dropRuns(p.runs()[i : i+1])
			installed = true
		}
	}
	if installed {
		p.setRuns(p.runs().Replace(replaces, *run))
		s.catalog.Reference(run, p.start)
	}
	return installed
}

func (v *idsGone) apply(s *state, _ int64) {
	p := s.partitions.get(v.partition)
	if p == nil {
		return
	}
	n := p.runs().At(min(v.below, p.start))
	if n == 0 {
		return
	}
	s.touchPartition(p)
	s.dropRuns(p.runs()[:n])
	p.setRuns(slices.Clone(p.runs()[n:]))
}

// dropRuns counts runs as unused in their files.
func (s *state) dropRuns(runs index.Runs) {
	for i := range runs {
		s.fileObserver.RunDropped(&runs[i])
		if f := s.catalog.Files[runs[i].File]; f != nil {
			s.touchFile(f)
		}
		s.catalog.Release(&runs[i])
	}
}
