package store

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/core/engine"
	"queend/internal/core/state"
	"queend/segment"
)

// A merge rewrites several segment files as fewer, and leaves out expired payloads and unused
// runs. Files are grouped in tiers by size, and merged when a tier is full or half of a file is
// dead.
//
// The old files stay until the new ones are complete, so a merge needs space. It takes at most half
// of what there is, because the log and flushes go on writing: half of the room until the disk gate
// closes, or half of the free space if it drops dead data, which a full disk needs most.

const (
	// MergeFan is how many files of a tier are merged at once, and also the size factor between
	// tiers.
	MergeFan = 8
	// mergeFiles is the most files in one merge.
	mergeFiles = 64
	// smallestTier is the live size below which all files are in the same tier.
	smallestTier = 256 << 10
	// mergesPerRound bounds one call of MergeIfDue.
	mergesPerRound = 32
)

// MergeIfDue retires unused files, and merges files as long as that is worthwhile.
func (s *Store) MergeIfDue() (err error) {
	s.merging.Lock()
	defer s.merging.Unlock()
	defer func() {
		err = cmp.Or(err, s.SyncLocal()) // also for the records of retention, which does not wait
		s.Report(engine.JobMerge, err)
	}()
	for range mergesPerRound {
		var files []queend.FileID
		space, unknown := engine.MeasureDisk(&s.Config)
		if unknown != nil {
			s.Report(engine.JobDiskCheck, unknown)
		}
		s.Locked(func() {
			s.dropUnused()
			files = s.chooseMerge(space)
			for _, id := range files {
				s.Files.Pin(id)
			}
		})
		if len(files) == 0 {
			return nil
		}
		err := s.merge(files)
		for _, id := range files {
			s.Files.Unpin(id)
		}
		if err != nil {
			return fmt.Errorf("merge of segment files %v: %w", files, err)
		}
		s.step("merged")
	}
	return nil
}

// dropUnused retires the files whose runs no partition uses.
func (s *Store) dropUnused() {
	rec := s.BeginLocal()
	for _, id := range s.State.Catalog.IDs() {
		if s.State.Catalog.Files[id].Runs == 0 {
			rec.Add(&state.FileGone{ID: id})
		}
	}
	s.CommitLocal(rec)
}

// chooseMerge returns the files to merge next: those that are half dead, or else a full tier, or
// none.
func (s *Store) chooseMerge(space engine.DiskSpace) []queend.FileID {
	var dead []*index.File
	tiers := map[int][]*index.File{}
	for _, f := range s.State.Catalog.Files {
		switch {
		case 2*f.Dead >= f.Bytes:
			dead = append(dead, f)
		case f.LiveBytes() >= s.Config.SegmentBytes/16 && 8*f.Whole >= 7*f.Runs:
			// A merge would only copy it (see index.Catalog.Assess).
		case f.MergedBytes() < s.Config.SegmentBytes/2:
			tier := bits.Len64(uint64(max(f.MergedBytes(), smallestTier)/smallestTier)) / 3
			tiers[tier] = append(tiers[tier], f)
		}
	}
	if files := s.fitOneMerge(dead, space.Free/2); len(files) > 0 {
		return files
	}
	fan := MergeFan
	if s.Now()-s.smallMergedAt >= s.Config.SealAgeSeconds*state.Second {
		fan = 2 // old small files are merged even when there are few
	}
	for _, tier := range slices.Sorted(maps.Keys(tiers)) {
		if len(tiers[tier]) >= fan {
			if files := s.fitOneMerge(tiers[tier], space.Room/2); len(files) > 1 {
				return files
			}
		}
	}
	if fan == 2 {
		s.smallMergedAt = s.Now()
	}
	return nil
}

// fitOneMerge returns as many of the oldest files as fit into one merge that writes at most room
// bytes. It passes over those that are too large for that.
func (s *Store) fitOneMerge(files []*index.File, room int64) (ids []queend.FileID) {
	slices.SortFunc(files, func(a, b *index.File) int { return cmp.Compare(a.ID, b.ID) })
	sum := int64(0)
	for _, f := range files {
		if len(ids) > 0 && (sum+f.MergedBytes() > s.Config.SegmentBytes || len(ids) == mergeFiles) {
			break
		}
		if f.LiveBytes() <= room { // MergedBytes could be too low, because it assumes compression
			sum, room = sum+f.MergedBytes(), room-f.LiveBytes()
			ids = append(ids, f.ID)
		}
	}
	return ids
}

// source is a run that a merge reads.
type source struct {
	file  queend.FileID
	entry segment.Entry
}

// mergePart is the share of one partition in a merge.
type mergePart struct {
	id      queend.PartitionID
	sources []source // runs that are still in use, by offset
	start   queend.Offset
	// Ids older than cutoff may be dropped. It is 0 unless the first source is the partition's
	// oldest run, because runs must stay contiguous.
	cutoff int64
	leased queend.Offset // the lowest leased offset, or End; ids from there on are kept whatever their age
	bytes  int64         // estimated size after the merge
}

// merge rewrites the used runs of some pinned files, and replaces these files with the new ones.
func (s *Store) merge(files []queend.FileID) error {
	parts, err := s.mergeParts(files)
	if err != nil {
		return err
	}
	alive := map[queend.FileID]int{}
	for i := range parts {
		for _, src := range parts[i].sources {
			alive[src.file]++
		}
	}
	written, err := s.writeMerged(parts)
	if err == nil {
		s.step("merge written")
		err = s.installMerge(files, written, alive)
	}
	if err != nil {
		for i := range written {
			s.Files.closeFile(written[i].id)
		}
		s.discard(written...)
	}
	return err
}

// installMerge logs a merge. It fails if partitions use more runs of the old files than the merge
// has copied, because retiring the files would then lose messages.
func (s *Store) installMerge(files []queend.FileID, written []writtenFile, alive map[queend.FileID]int) error {
	var err error
	s.Locked(func() {
		for _, id := range files {
			if f := s.State.Catalog.Files[id]; f == nil || f.Runs > alive[id] {
				err = fmt.Errorf("segment file %d has more runs in use than the merge has copied", id)
			}
		}
	})
	if err != nil {
		return err
	}
	if len(written) == 0 {
		s.Locked(func() {
			rec := s.BeginLocal()
			for _, id := range files {
				rec.Add(&state.FileGone{ID: id})
			}
			s.CommitLocal(rec)
		})
	}
	for i := range written {
		var gone []queend.FileID
		if i == len(written)-1 {
			gone = files
		}
		s.install(&written[i], files, gone)
	}
	return nil
}

// mergeParts lists the runs in the files that partitions still use.
func (s *Store) mergeParts(files []queend.FileID) ([]mergePart, error) {
	byID := map[queend.PartitionID][]source{}
	for _, id := range files {
		err := s.Files.use(id, func(r *segment.Reader) error {
			return r.Entries(func(e segment.Entry) error {
				byID[e.Partition] = append(byID[e.Partition], source{id, e})
				return nil
			})
		})
		if err != nil {
			return nil, err
		}
	}
	var parts []mergePart
	for step := range slices.Chunk(slices.Sorted(maps.Keys(byID)), snapshotStep) {
		s.Locked(func() {
			for _, id := range step {
				if p := s.State.Partitions.Get(id); p != nil {
					if m := s.mergePart(p, byID[id]); len(m.sources) > 0 {
						parts = append(parts, m)
					}
				}
			}
		})
	}
	return parts, nil
}

func (s *Store) mergePart(p *state.Partition, all []source) mergePart {
	m := mergePart{id: p.ID, start: p.Start}
	m.leased, _ = p.LeasedIDs(s.LoggedNow())
	for _, src := range all {
		i := p.Runs().At(src.entry.First)
		if i == len(p.Runs()) || p.Runs()[i].File != src.file || p.Runs()[i].Pos != src.entry.Pos {
			continue // dropped or merged in the meantime
		}
		m.sources = append(m.sources, src)
		if src.entry.Last >= p.Start {
			m.bytes += int64(src.entry.Bytes)
		}
		if i == 0 {
			m.cutoff = s.LoggedNow() - s.IDWindow(p)
		}
	}
	slices.SortFunc(m.sources, func(a, b source) int { return cmp.Compare(a.entry.First, b.entry.First) })
	return m
}

// writeMerged durably writes the files of a merge. With an error it returns the files that were complete by then.
func (s *Store) writeMerged(parts []mergePart) ([]writtenFile, error) {
	p := s.pacer()
	var files []writtenFile
	write := func(parts []mergePart) error {
		if len(parts) == 0 {
			return nil
		}
		f, err := s.writeSegment(engine.JobMerge, p.pace, func(w *segment.Writer) error {
			for i := range parts {
				if err := s.copyPart(w, &parts[i]); err != nil {
					return err
				}
			}
			return nil
		})
		if err == nil {
			files = append(files, f)
		}
		return err
	}
	var shared []mergePart
	for i := range parts {
		if parts[i].bytes < ownFileBytes {
			shared = append(shared, parts[i])
		} else if err := write(parts[i : i+1]); err != nil {
			return files, err
		}
	}
	err := write(shared)
	return files, err
}

// copyPart copies the runs of a partition, and joins adjacent ones.
func (s *Store) copyPart(w *segment.Writer, m *mergePart) error {
	joins := func(i int) bool { // whether source i continues source i-1
		return i > 0 && i < len(m.sources) && m.sources[i-1].entry.Last+1 == m.sources[i].entry.First
	}
	for i := range m.sources {
		src := &m.sources[i]
		if !joins(i) {
			if i > 0 {
				if err := w.End(); err != nil {
					return err
				}
			}
			w.Begin(src.entry.Queue, src.entry.Partition)
		}
		err := s.Files.use(src.file, func(r *segment.Reader) error {
			from := src.entry.First
			if i == 0 && m.cutoff > 0 {
				var err error
				if from, err = firstNeeded(r, src, m); err != nil {
					return err
				}
			}
			return w.Copy(r, src.entry, from, m.start, !joins(i) && !joins(i+1))
		})
		if err != nil {
			return err
		}
	}
	return w.End()
}

// firstNeeded returns the first offset of a run whose id must be kept. It always keeps the last,
// because only retention drops whole runs.
func firstNeeded(r *segment.Reader, src *source, m *mergePart) (queend.Offset, error) {
	e := &src.entry
	placed := runOf(src.file, e)
	n := runRead{queue: e.Queue, owner: e.Partition, run: placed.Run}
	from, err := firstInRun(r, &n, m.cutoff)
	return max(min(from, m.start, m.leased, e.Last), e.First), err
}

// DeleteRetiredFiles deletes the retired segment files that are no longer needed (see index.Pins).
func (s *Store) DeleteRetiredFiles() {
	s.Report(engine.JobDelete, s.Files.deleteRetired(s.SyncedLocal(), s.pacer().pace))
	s.step("swept")
}

// IDWindow returns how long after a push the partition must keep its id, even if the message has
// expired.
func (s *Store) IDWindow(p *state.Partition) int64 {
	if p.Ordinal < 0 {
		return 0
	}
	return state.AckWindow(&p.Queue.Options, s.TxnWindow())
}
