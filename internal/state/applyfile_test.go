package state

import (
	"testing"

	"queend"
	"queend/index"
)

// A file is deleted once it has no runs.
func TestAFileKeepsItsRunUntilBothItsMessagesAndItsIDsAreGone(t *testing.T) {
	const files, perFile, deletedPartition = 4, 2, 9
	forTrials(t, 100, func(t trial) {
		s, p := onePartition()
		p.End = files * perFile
		for id := queend.FileID(1); id <= files; id++ {
			run := index.Run{File: id, First: p.Flushed, Last: p.Flushed + perFile - 1}
			runs := []PartitionRun{{Partition: deletedPartition, Run: run}, {Partition: p.ID, Run: run}}
			(&FileRuns{ID: id, Runs: runs}).apply(s, 0)
		}
		start, ids := t.below(p.End+1), t.below(p.End+1)
		(&LogStart{Partition: p.ID, Start: start}).apply(s, 0)
		(&IDsGone{Partition: p.ID, Below: ids}).apply(s, 0)
		for id, file := range s.Catalog.Files {
			last := queend.Offset(id)*perFile - 1
			t.agrees((file.Runs == 0) == (last < start && last < ids), "the use of a file", id, start, ids)
		}
	})
}
