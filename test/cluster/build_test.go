//go:build linux

package cluster

import (
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// instruments are the differences between the program under test and a release. Small log files fill
// up within a short history.
var instruments = append(harness.SettableClock(), harness.Edit{
	File: "internal/server/backend.go", Old: "\tif m == nil {\n\t\tb, err := broker.Open(c)",
	New: "c.LogSegmentBytes = 64 << 10\nif m == nil {\nb, err := broker.Open(c)",
})

// plantedBugs are bugs that the campaign must catch.
var plantedBugs = []struct {
	name string
	edit harness.Edit
}{
	{"acknowledge before the sync", harness.Edit{
		File: "internal/cluster/raftlog/raftlog.go", Old: "Sync: c.Sync,", New: "Sync: log.SyncInterval, SyncInterval: 200_000_000,",
	}},
	{"skip ReadIndex", harness.Edit{File: "internal/cluster/stream.go", Old: "round = s.rounds.begun + 1"}},
	{"refuse pushes for one full disk", harness.Edit{
		File: "internal/cluster/fitness.go", Old: "SetPeerDiskFull(f.room.lacking())",
		New: "SetPeerDiskFull(func() bool { _, full := f.room.count(); return full > 0 }())",
	}},
	{"delete cumulatively", harness.Edit{
		File: "internal/queue/consume/receipts.go", Old: "cur.Inflight.Marks = cur.Marks().WithDone(x.offsets...)", New: "cur.Committed = slices.Max(x.offsets)",
	}},
	{"complete the earlier jobs of a pop too", harness.Edit{
		File: "internal/state/eventjobs.go", Old: "s.splitSpan(p, g, t, span.First)",
		New: "if !span.Done { s.splitSpan(p, g, t, span.First) }",
	}},
	{"keep the state after losing the lead", harness.Edit{
		File: "internal/cluster/tenure.go", Old: "case t.retired():", New: `case t.retired() && t.term != 0 && !k.receiver.installing:
			t.stream.err, t.stream.leading, t.stream.rounds = nil, false, readRounds{}
			t.stream.Applied(t.stream.Last())
			t.term, t.serving, t.inFlight = 0, false, nil
		case t.retired():`,
	}},
}

// build returns the instrumented program, with further edits.
func build(t *testing.T, edits ...harness.Edit) string {
	t.Helper()
	program, err := harness.BuildEdited(t.TempDir(), slices.Concat(instruments, edits))
	assert.NilError(t, err)
	return program
}

func TestPlantedBugsStillMatchTheCode(t *testing.T) {
	for _, bug := range plantedBugs {
		_, err := harness.Overlay(t.TempDir(), append(slices.Clone(instruments), bug.edit))
		assert.NilError(t, err, bug.name)
	}
}
