package store

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"sync"

	"queend"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// A merge rewrites several segment files as fewer, and leaves out expired payloads and unused
// runs. Files are grouped in tiers by size, and merged when a tier is full or half of a file is
// dead. Files that are too large for any tier are merged by a join (see join.go).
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
	// mergesPerRound bounds one call of RunIfDue.
	mergesPerRound = 32
)

// Merger rewrites segment files: to merge small ones, join the runs of a partition, and drop what is removed, erased
// or damaged.
type Merger struct {
	store  *Store
	engine *engine.Engine
	state  *state.State

	mu        sync.Mutex // held by the merge that runs; guards this block
	join      joinState
	salvageAt map[queend.FileID]int64 // when each damaged file has its next salvage
	redactor  Redactor                // of the scrub that is rewriting files, or nil

	// Under the state lock:
	smallMergedAt int64 // when old small files were last merged
	lives         map[queend.FileID]*fileLife
	retainedAt    int64 // see NoteRetention
}

// RunIfDue retires unused files, and merges files as long as that is worthwhile.
func (mg *Merger) RunIfDue() (err error) {
	mg.mu.Lock()
	defer mg.mu.Unlock()
	defer func() {
		err = cmp.Or(err, mg.engine.Local.Sync(), mg.join.err) // also for the records of retention, which does not wait
		if err != nil {
			mg.engine.Admission.SetJoining(false) // the join waits for the retry too
		}
	}()
	for round := range mergesPerRound {
		space, unknown := engine.MeasureDisk(&mg.engine.Config)
		if unknown != nil {
			mg.engine.Tasks.Report(engine.TaskDiskCheck, unknown)
		}
		var files []queend.FileID
		var damaged *merge
		mg.engine.LockedFor(engine.TaskMerge, func() {
			mg.dropUnused()
			mg.planJoin(space)
			damaged = mg.chooseSalvage(space.Free / 2)
			files = mg.chooseMerge(space)
		})
		joinsTurn := round == 0 || round%2 == 0 && mg.engine.Admission.JoinLags() // other merges cannot stop a join
		switch {
		case damaged != nil:
			err = mg.salvage(damaged)
		case mg.join.merge != nil && (len(files) == 0 || joinsTurn):
			err = mg.continueJoin()
		case len(files) > 0:
			err = mg.mergeAll(files)
		default:
			return nil
		}
		if err != nil {
			return err
		}
		mg.store.step("merged")
	}
	return nil
}

// mergeAll runs a merge of some files to its end.
func (mg *Merger) mergeAll(files []queend.FileID) error {
	partitions, err := mg.partitionsIn(files)
	if err == nil {
		err = mg.finish(&merge{files: files, partitions: partitions})
	}
	if err != nil {
		return fmt.Errorf("merge of segment files %v: %w", files, err)
	}
	return nil
}

// finish writes all that is left of a merge.
func (mg *Merger) finish(m *merge) (err error) {
	for done := false; err == nil && !done; {
		done, err = mg.advance(m)
	}
	return err
}

// footerCost is how many partitions can be examined in the time that one entry of a footer takes.
const footerCost = 8

// partitionsIn returns the partitions that may have runs in some files, in ascending order. It reads the footers,
// unless their unused entries would take longer than a walk over all partitions.
func (mg *Merger) partitionsIn(files []queend.FileID) ([]queend.PartitionID, error) {
	var found *survey
	mg.engine.LockedFor(engine.TaskMerge, func() {
		gone := 0
		for _, id := range files {
			gone += mg.lifeOf(id).runs - mg.state.Catalog.Files[id].Runs
		}
		if gone*footerCost > mg.state.Partitions.Len()+runStep {
			found = mg.findRuns(files, allPartitions)
		}
	})
	if found != nil {
		return found.partitions, nil
	}
	var ids []queend.PartitionID
	for _, id := range files {
		err := mg.store.Files.use(id, func(r *segment.Reader) error {
			return r.Entries(func(e segment.Entry) error {
				ids = append(ids, e.Partition)
				return nil
			})
		})
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// dropUnused retires the files whose runs no partition uses.
func (mg *Merger) dropUnused() {
	rec := mg.engine.Local.Begin()
	for _, id := range mg.store.installedFiles() {
		if mg.state.Catalog.Files[id].Runs == 0 {
			rec.Add(&state.FileGone{ID: id})
		}
	}
	mg.engine.Local.Commit(rec)
}

// chooseMerge returns the files to merge next: those that are half dead, or else a full tier, or
// none.
func (mg *Merger) chooseMerge(space engine.DiskSpace) []queend.FileID {
	var dead []queend.FileID
	tiers := map[int][]queend.FileID{}
	for _, id := range mg.soundFiles() {
		switch f := mg.state.Catalog.Files[id]; {
		case mg.join.merge.reads(id):
		case 2*(f.Dead+f.ExpiredIDs) >= f.Bytes:
			if mg.isSmall(f) || mg.engine.Disk.IsTight() || !mg.shrinksSoon(f) {
				dead = append(dead, id)
			}
		case f.LiveBytes() >= mg.engine.Config.SegmentBytes/16 && 8*f.Whole >= 7*f.Runs:
			// A merge would only copy it (see index.Catalog.Assess).
		case mg.awaitsJoin(f), f.Runs >= mg.runsPerFile()/2:
		case f.MergedBytes() < mg.engine.Config.SegmentBytes/2:
			tier := bits.Len64(uint64(max(f.MergedBytes(), smallestTier)/smallestTier)) / 3
			tiers[tier] = append(tiers[tier], id)
		}
	}
	if files := mg.fitOneMerge(dead, space.Free/2); len(files) > 0 {
		return files
	}
	tidying := mg.engine.Now()-mg.smallMergedAt >= mg.engine.Config.SealAgeSeconds*state.Second
	for _, tier := range slices.Sorted(maps.Keys(tiers)) {
		if files := mg.chooseInTier(tiers[tier], tidying, space.Room/2); files != nil {
			return files
		}
	}
	if tidying {
		mg.smallMergedAt = mg.engine.Now()
	}
	return nil
}

// chooseInTier returns the files of a window that fill a tier, or nil. While tidying, two are enough if a merge of
// them is cheap, or if no more seem to come.
func (mg *Merger) chooseInTier(tier []queend.FileID, tidying bool, room int64) []queend.FileID {
	isLarge := func(id queend.FileID) bool { return !mg.isSmall(mg.state.Catalog.Files[id]) }
	windows := []timeWindow{{files: tier}}
	if slices.ContainsFunc(tier, isLarge) {
		windows = mg.windowsOf(tier)
		tidying = tidying && !slices.ContainsFunc(tier, mg.isRecent)
	}
	for _, w := range windows {
		if !tidying && len(w.files) < MergeFan {
			continue
		}
		if files := mg.fitOneMerge(w.files, room); len(files) > 1 {
			return files
		}
	}
	return nil
}

// isSmall reports whether so little of a file is in use that its lifetime is no reason to put a merge off.
func (mg *Merger) isSmall(f *index.File) bool {
	return f.LiveBytes() < mg.engine.Config.SegmentBytes/32
}

func (mg *Merger) isRecent(id queend.FileID) bool {
	return mg.engine.Now()-mg.lifeOf(id).newest < mg.engine.Config.SealAgeSeconds*state.Second
}

// awaitsJoin reports whether a file is better left to a join. Only a few such files fit into one merge, which would
// leave their runs short.
func (mg *Merger) awaitsJoin(f *index.File) bool {
	short := f.LiveBytes() < joinTiers[0].runBytes*int64(f.Runs)
	return short && f.LiveBytes() >= mg.engine.Config.SegmentBytes/MergeFan && mg.isRecent(f.ID)
}

// fitOneMerge returns as many of the first files as fit into one merge that writes at most room
// bytes. It passes over those that are too large for that.
func (mg *Merger) fitOneMerge(files []queend.FileID, room int64) (ids []queend.FileID) {
	sum := int64(0)
	for _, id := range files {
		f := mg.state.Catalog.Files[id]
		if len(ids) > 0 && (sum+f.MergedBytes() > mg.engine.Config.SegmentBytes || len(ids) == mergeFiles) {
			break
		}
		if f.LiveBytes() <= room { // MergedBytes could be too low, because it assumes compression
			sum, room = sum+f.MergedBytes(), room-f.LiveBytes()
			ids = append(ids, f.ID)
		}
	}
	return ids
}

// DeleteRetiredFiles deletes the retired segment files that are no longer needed (see index.Pins).
func (s *Store) DeleteRetiredFiles() {
	pacer := s.NewPacer(engine.TaskDelete, leisurely, nil)
	s.engine.Tasks.Report(engine.TaskDelete, s.Files.deleteRetired(s.engine.Local.Synced(), pacer.Rest))
	s.step("swept")
}

// IDWindow returns how long after a push the partition must keep its id, even if the message has
// expired.
func (s *Store) IDWindow(p *state.Partition) int64 {
	if !p.Listed {
		return 0
	}
	return state.AckWindow(&p.Queue.Options, s.engine.TxnWindow())
}
