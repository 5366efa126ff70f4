package broker

import (
	"slices"

	"queend"
	"queend/index"
)

// file is a live segment file.
type file struct {
	id    queend.FileID
	bytes int64
	runs  int   // runs that partitions still name
	dead  int64 // bytes known to be needed no more; derived
	whole int   // runs that a merge would make no better, see noteRuns; derived, 0 after a start
	epoch uint32
}

// live is about how many bytes a merge of the file would keep.
func (f *file) live() int64 { return max(f.bytes-f.dead, 0) }

func (v *fileNew) apply(b *Broker, _ int64) {
	s := &b.state
	s.lastFile = max(s.lastFile, v.id)
	f := s.files[v.id]
	if f == nil {
		f = &file{id: v.id}
		s.files[v.id] = f
	}
	b.touchFile(f)
	f.bytes = v.bytes
	for _, id := range v.gone {
		b.retireFile(id)
	}
}

// retireFile takes a file off the live ones; the storage loop unlinks it once
// that is durable and nobody reads it.
func (b *Broker) retireFile(id queend.FileID) {
	f := b.state.files[id]
	if f == nil {
		return
	}
	b.touchFile(f)
	delete(b.state.files, id)
	b.fileRetired(id)
}

func (v *fileRuns) apply(b *Broker, _ int64) {
	s := &b.state
	f := s.files[v.id]
	if f == nil {
		f = &file{id: v.id}
		s.files[v.id] = f
		s.lastFile = max(s.lastFile, v.id)
	}
	b.touchFile(f)
	for i := range v.runs {
		p := s.partitions.get(v.runs[i].partition)
		if p == nil {
			f.dead += int64(v.runs[i].run.Bytes)
			continue
		}
		b.touchPartition(p)
		if len(v.replaces) == 0 {
			b.placeFlushed(p, f, v.runs[i].run)
		} else {
			b.placeMerged(p, f, v.runs[i].run, v.replaces)
		}
	}
}

// placeFlushed adds a run that takes over the lowest part of the tail.
func (b *Broker) placeFlushed(p *partition, f *file, run index.Run) {
	if run.Last < p.flushed {
		return
	}
	b.state.shortenTail(p, run.Last+1)
	p.flushed = run.Last + 1
	p.end = max(p.end, p.flushed)
	p.setRuns(p.runs().Insert(run))
	f.runs++
	b.countDead(p, &run)
}

// placeMerged puts a run in the place of those it was made from: the runs in
// the files it replaces, up to its last offset. When all of them were dropped
// meanwhile there is no place for it.
func (b *Broker) placeMerged(p *partition, f *file, run index.Run, replaces []queend.FileID) {
	old := 0
	for i := range p.runs() {
		if p.runs()[i].First <= run.Last && slices.Contains(replaces, p.runs()[i].File) {
			b.unplaceRuns(p.runs()[i : i+1])
			old++
		}
	}
	if old == 0 {
		f.dead += int64(run.Bytes)
		return
	}
	p.setRuns(p.runs().Replace(replaces, run))
	f.runs++
	b.countDead(p, &run)
}

// unplaceRuns takes runs off the counts of their files.
func (b *Broker) unplaceRuns(runs index.Runs) {
	for i := range runs {
		b.storage.ids.forget(&runs[i])
		if f := b.state.files[runs[i].File]; f != nil {
			b.touchFile(f)
			f.runs--
			f.dead += int64(runs[i].Bytes)
		}
	}
}

func (v *idsGone) apply(b *Broker, _ int64) {
	p := b.state.partitions.get(v.partition)
	if p == nil {
		return
	}
	n := p.runs().At(min(v.below, p.start))
	if n == 0 {
		return
	}
	b.touchPartition(p)
	b.unplaceRuns(p.runs()[:n])
	p.setRuns(slices.Clone(p.runs()[n:]))
}

func (v *fileGone) apply(b *Broker, _ int64) { b.retireFile(v.id) }

// payloadDied counts the bytes that a start which moved up from an offset
// leaves without use.
func (b *Broker) payloadDied(p *partition, from queend.Offset) {
	for i := p.runs().At(from); i < len(p.runs()) && p.runs()[i].Last < p.start; i++ {
		b.countDead(p, &p.runs()[i])
	}
}

// countDead counts the payload of a run as dead if all of it is removed. Ids
// stay; about idBytes of each is kept.
func (b *Broker) countDead(p *partition, r *index.Run) {
	const idBytes = 24
	if f := b.state.files[r.File]; f != nil && r.Last < p.start && r.PayloadFrom <= r.Last {
		f.dead += max(int64(r.Bytes)-idBytes*int64(r.Last-r.First+1), 0)
	}
}

// noteRuns notes of runs that were just announced, by a flush or else by a merge, which
// ids they hold and whether merging them would be of use. It is not logged: after a start
// the ids are learned when they are first asked for.
func (b *Broker) noteRuns(placed []partitionRun, flushed bool) {
	for k := range placed {
		p, from := b.state.partitions.get(placed[k].partition), &placed[k].run
		if p == nil {
			continue
		}
		runs := p.runs()
		i := runs.At(from.First)
		if i == len(runs) || runs[i].File != from.File || runs[i].Pos != from.Pos {
			continue
		}
		runs[i].Low, runs[i].High = from.Low, from.High
		if isWhole(runs, i) || flushed && isAlone(runs, i) {
			b.state.files[from.File].whole++
		}
	}
}

// isAlone reports whether a merge would not join a run of a flush to the one before it,
// as in partitions that are written once, or seldom. For the run of a merge it cannot
// tell: files that merges have made are merged again, however many came between them.
func isAlone(runs index.Runs, i int) bool {
	return i == 0 || runs[i-1].File+mergeFan <= runs[i].File
}

// wholeRun is the size from which on a run has so many blocks that reading it is no
// slower than reading a part of a longer one.
const wholeRun = 64 << 10

// isWhole reports whether a merge would make nothing of a run better: it is long, and
// its ids follow those of the run before it, so that hardly any id has to be looked for
// in both.
func isWhole(runs index.Runs, i int) bool {
	r := &runs[i]
	if r.Bytes < wholeRun || r.High == 0 {
		return false
	}
	if i == 0 {
		return true
	}
	before := &runs[i-1]
	return before.High != 0 && r.Low > before.Low/2+before.High/2
}
