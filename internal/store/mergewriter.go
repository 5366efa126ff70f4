package store

import (
	"fmt"
	"math"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// runStep is how many runs a merge visits in one hold of the lock.
const runStep = 4000

// merge is what is left to do of a merge. It goes through the partitions in order, and writes and
// installs one file at a time, so it never holds all runs of its sources in memory. It can be
// abandoned after any file. The sources need no pin, because only the holder of Store.merging retires files.
type merge struct {
	files      []queend.FileID      // the sources, in ascending order
	partitions []queend.PartitionID // not yet visited, in ascending order
	large      []queend.PartitionID // visited, and waiting for files of their own
	overdue    bool                 // it rests less, or it would fall further behind the flushes
	partial    bool                 // it leaves some runs in the sources
}

// reads reports whether a file is a source of m, which may be nil.
func (m *merge) reads(id queend.FileID) (found bool) {
	if m != nil {
		_, found = slices.BinarySearch(m.files, id)
	}
	return found
}

// mergePart is the share of one partition in one file of a merge.
type mergePart struct {
	queue   queend.QueueID
	id      queend.PartitionID
	sources []index.Run // by offset
	more    bool        // the partition has further sources, which did not fit
	bytes   int64       // estimated size after the merge
	start   queend.Offset
	// Ids older than cutoff may be dropped. It is 0 unless the first source is the partition's
	// oldest run, because runs must stay contiguous.
	cutoff int64
	needed queend.Offset // ids from there on are kept whatever their age; see Partition.NeededIDs
	redact redaction
}

// mergeWriter is the file that a merge is writing.
type mergeWriter struct {
	*segment.Writer
	sources *SequentialReaders
	isJoin  bool
	pace    func(int)
}

// advance writes and installs the next file of a merge, and retires the sources that are then unused.
func (mg *Merger) advance(m *merge) (done bool, err error) {
	var rest merge
	// Any merge is late while the join lags, because the join waits for it.
	late := func() bool { return m.overdue || mg.engine.Disk.IsTight() || mg.engine.Admission.JoinLags() }
	pace := mg.store.NewPacer(engine.TaskMerge, merging, late).Rest
	f, err := mg.store.writeSegment(engine.TaskMerge, engine.TaskMerge, pace, func(file *segment.Writer) error {
		w := mergeWriter{file, mg.store.Files.Sequential(), m == mg.join.merge, pace}
		rest = *m // every attempt begins at the same partition
		if err := mg.fillShared(w, &rest); err != nil || w.Size() > FileFrame {
			return err
		}
		return mg.fillOwn(w, &rest)
	})
	if err != nil {
		return false, err
	}
	mg.store.step("merge written")
	mg.store.install(engine.TaskMerge, &f, m.files, pace)
	*m = rest
	done = len(m.partitions)+len(m.large) == 0
	mg.engine.LockedFor(engine.TaskMerge, func() {
		mg.dropUnused()
		for _, id := range m.files {
			if done && !m.partial && mg.state.Catalog.Files[id] != nil {
				err = fmt.Errorf("segment file %d has more runs in use than the merge has copied", id)
			}
		}
	})
	return done, err
}

// runsPerFile bounds the partitions in a merged file, so that writing it takes at most a sixteenth of the memory limit.
func (mg *Merger) runsPerFile() int {
	const bytesPerRun = 320 // until the file is installed
	if mg.engine.Config.MemoryBytes <= 0 {
		return math.MaxInt
	}
	return int(max(mg.engine.Config.MemoryBytes/16/bytesPerRun, runStep))
}

// fillShared copies the next partitions until the file is full, and sets the large ones aside. It
// fills at least half of the file, in bytes or in runs, so that no tier takes the file again.
func (mg *Merger) fillShared(w mergeWriter, m *merge) error {
	runsLeft := mg.runsPerFile()
	for len(m.partitions) > 0 {
		for _, part := range mg.nextParts(m, m.partitions) {
			switch {
			case part.more || part.bytes >= ownFileBytes:
				m.large = append(m.large, part.id)
			case w.Size() > max(mg.engine.Config.SegmentBytes-part.bytes, mg.engine.Config.SegmentBytes/2,
				FileFrame), runsLeft == 0:
				return nil
			default:
				runsLeft -= min(len(part.sources), 1)
				if err := mg.copyPart(w, &part); err != nil {
					return err
				}
			}
			m.partitions = m.partitions[1:]
		}
		w.pace(0) // it may have found nothing to write
	}
	return nil
}

// fillOwn copies as much of the next large partition as fits into one file.
func (mg *Merger) fillOwn(w mergeWriter, m *merge) error {
	if len(m.large) == 0 {
		return nil
	}
	part := mg.nextParts(m, m.large[:1])[0]
	if !part.more {
		m.large = m.large[1:]
	}
	return mg.copyPart(w, &part)
}

// nextParts returns a part for each of the first few partitions. That of a deleted one is empty.
func (mg *Merger) nextParts(m *merge, partitions []queend.PartitionID) (parts []mergePart) {
	mg.engine.LockedFor(engine.TaskMerge, func() {
		for visited := 0; len(parts) < len(partitions) && visited < runStep; visited++ {
			var part mergePart
			if p := mg.state.Partitions.Peek(partitions[len(parts)]); p != nil {
				part = mg.partOf(m, p)
				visited += len(p.Runs())
			}
			parts = append(parts, part)
		}
	})
	return parts
}

// partOf returns the oldest runs that a partition still has in the sources, as many as fit into one file.
func (mg *Merger) partOf(m *merge, p *state.Partition) mergePart {
	part := mergePart{queue: p.Queue.ID, id: p.ID, redact: mg.redactionOf(p), start: p.LocalStart()}
	part.needed, _ = p.NeededIDs(mg.engine.LoggedNow())
	for i, run := range p.Runs() {
		if !m.reads(run.File) {
			continue
		}
		bytes := int64(run.Bytes)
		if run.Last < part.start && run.PayloadFrom <= run.Last {
			bytes /= 8 // only its ids will be kept
		}
		if part.more = part.bytes > 0 && part.bytes+bytes > mg.engine.Config.SegmentBytes; part.more {
			break
		}
		if part.sources == nil {
			part.sources = make([]index.Run, 0, min(len(m.files), len(p.Runs())-i))
		}
		part.sources, part.bytes = append(part.sources, run), part.bytes+bytes
		if i == 0 {
			part.cutoff = mg.engine.LoggedNow() - mg.store.IDWindow(p)
		}
	}
	return part
}

// copyPart copies the runs of a partition, and joins adjacent ones.
func (mg *Merger) copyPart(w mergeWriter, part *mergePart) error {
	if mg.engine.Tasks.Stopping() {
		return engine.ErrStopped
	}
	if w.isJoin {
		mg.creditJoin(part)
	}
	joins := func(i int) bool { // whether source i continues source i-1
		return i > 0 && i < len(part.sources) && part.sources[i-1].Last+1 == part.sources[i].First
	}
	for i := range part.sources {
		source := runRead{queue: part.queue, owner: part.id, run: part.sources[i]}
		if !joins(i) {
			w.Begin(part.queue, part.id)
		}
		err := w.sources.use(source.run.File, func(r *segment.Reader) (err error) {
			from := source.run.First
			if i == 0 && part.cutoff > 0 && part.start > from {
				if from, err = firstNeeded(r, &source, part); err != nil {
					return err
				}
			}
			if part.redact.concerns(source.run.First) {
				return part.redact.copy(w, r, source.entry(), from, part.start)
			}
			return w.Copy(r, source.entry(), from, part.start, !joins(i) && !joins(i+1))
		})
		if err == nil && !joins(i+1) {
			err = w.End()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// firstNeeded returns the first offset of a run whose id must be kept. It always keeps the last,
// because only retention drops whole runs.
func firstNeeded(r *segment.Reader, source *runRead, part *mergePart) (queend.Offset, error) {
	kept, err := firstInRun(r, source, part.cutoff)
	return max(min(kept.From, part.start, part.needed, source.run.Last), source.run.First), err
}
