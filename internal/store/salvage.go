package store

import (
	"fmt"
	"io"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// Merges, joins and offloading leave a damaged file alone, or it would stop them for good. A salvage is a merge of that
// file by itself, which takes only the partitions that can be read. Those are then free of the file, and the file is
// retired as soon as the damaged messages are removed.

// salvageInterval is the time between two salvages of a file. A later one gets further if the disk has recovered, or if
// the damaged part of a run has been removed.
const salvageInterval = 10 * state.Minute

// soundFiles returns the files that merges and joins may take, in ascending order. The caller holds the lock.
func (mg *Merger) soundFiles() []queend.FileID {
	return slices.DeleteFunc(mg.store.installedFiles(), mg.store.Files.isDamaged)
}

// chooseSalvage returns a salvage that is due and writes at most room bytes, or nil. The caller holds the lock, which
// is released in between.
func (mg *Merger) chooseSalvage(room int64) *merge {
	for _, id := range mg.store.installedFiles() {
		due := mg.store.Files.isDamaged(id) && mg.engine.Config.Now() >= mg.salvageAt[id]
		if due && !mg.join.merge.reads(id) && mg.state.Catalog.Files[id].LiveBytes() <= room {
			mg.salvageAt[id] = mg.engine.Config.Now() + salvageInterval
			return &mg.findRuns([]queend.FileID{id}, allPartitions).merge // the footer may be what is damaged
		}
	}
	return nil
}

// salvage leaves the unreadable partitions out of a merge, and runs it.
func (mg *Merger) salvage(m *merge) error {
	trial, pacer := mergeWriter{sources: mg.store.Files.Sequential()}, mg.store.NewPacer(engine.TaskMerge, leisurely,
		nil)
	m.partial = true
	m.partitions = slices.DeleteFunc(m.partitions, func(id queend.PartitionID) bool {
		if trial.Writer == nil {
			trial.Writer = segment.NewWriter(io.Discard, 0, segment.Config{})
		}
		part := mg.nextParts(m, []queend.PartitionID{id})[0]
		pacer.Rest(int(part.bytes))
		unreadable := isUnreadable(mg.copyPart(trial, &part)) // any other error fails the merge itself
		if unreadable {
			trial.Writer = nil // it keeps its first error
		}
		return unreadable
	})
	if len(m.partitions) == 0 {
		return nil
	}
	if err := mg.finish(m); err != nil {
		return fmt.Errorf("salvage of segment file %d: %w", m.files[0], err)
	}
	return nil
}
