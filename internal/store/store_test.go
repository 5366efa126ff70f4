package store

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

func TestReadingAFewFilesManyTimesKeepsFewOpen(t *testing.T) {
	r := newStoreRig(t)
	r.Files.limit = 4
	var p *state.Partition
	for i := range 20 {
		p = r.push("q", 10, fmt.Sprint(i))
		r.mustFlush()
	}
	v := r.View(p, 0, 20)
	defer v.Release()
	if messages, err := v.Read(1 << 20); err != nil || len(messages) != 20 {
		t.Fatalf("%d messages, %v", len(messages), err)
	}
	if n := len(r.Files.open); n > 4 {
		t.Fatalf("%d files open", n)
	}
}

func TestAnIDFromLaterIsLookedForNowhere(t *testing.T) {
	r := newStoreRig(t)
	minted := func(n int) string { return queend.ID{1, 2, 3, byte(n >> 8), byte(n)}.String() }
	for run := range 5 {
		for n := range 40 {
			r.push("q", 5, minted(2*(run*40+n)))
		}
		r.mustFlush()
	}
	p := r.push("q", 5, minted(500))
	reads := func(txn string) int {
		lookup := r.NewLookup()
		defer lookup.Release()
		lookup.FindNew(p, []byte(txn), segment.Hash([]byte(txn)), 0, 0, p.End-1)
		return len(lookup.partReads) + len(lookup.findReads)
	}
	if n := reads(minted(501)); n != 0 {
		t.Errorf("a later id asks for %d parts of runs", n)
	}
	if n := reads(minted(81)); n != 1 {
		t.Errorf("an id from between asks for %d parts, want the filter of one run", n)
	}
	if off := r.offsetOf(p, minted(500)); off != 200 {
		t.Errorf("the highest id is found at %d", off)
	}
}

func TestNothingStaysCachedOfRunsThatAreGone(t *testing.T) {
	r, ids := newStoreRig(t), numberedIDs("txn-", 2*IDChunk+1)
	p := r.push("q", 1, ids...)
	r.mustFlush()
	for _, id := range ids {
		r.offsetOf(p, id)
	}
	r.must(r.PlanWithLookup(func(lookup *IDLookup) (ready bool) {
		_, ready = lookup.TimeAt(p, IDChunk)
		return ready
	}))
	if r.ids.filters.Bytes() == 0 || r.ids.chunks.Bytes() == 0 {
		t.Fatal("the lookups have cached nothing")
	}
	rec := r.engine.Begin()
	rec.Add(&state.LogStart{Partition: p.ID, Start: p.End})
	rec.Add(&state.IDsGone{Partition: p.ID, Below: p.End})
	r.engine.Commit(rec)
	if filters, chunks := r.ids.filters.Bytes(), r.ids.chunks.Bytes(); filters+chunks > 0 {
		t.Errorf("%d bytes of filters and %d of ids are still cached", filters, chunks)
	}
}

func TestAFailedFlushLeavesNoFiles(t *testing.T) {
	r := newStoreRig(t)
	r.push("large", ownFileBytes, "a")
	r.push("small", 1, "a")
	// The large partition gets file 1. Every attempt at the shared file finds its name taken.
	for id := range queend.FileID(writeTries) {
		r.must(os.Mkdir(r.dir.Segment(id+2), 0o700))
	}
	if _, err := r.Flusher.Flush(); !errors.Is(err, os.ErrExist) {
		t.Fatalf("flush: %v", err)
	}
	if _, err := os.Stat(r.dir.Segment(1)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the file of the failed flush: %v", err)
	}
	if got := r.engine.Tasks.Statuses()[0].Failures; got != writeTries {
		t.Errorf("%d failures were counted, want %d", got, writeTries)
	}
}

// A base whose directory sync failed may keep its name, although the broker went on with
// the chain before it.
func TestDeltasExtendTheNewestStateAndNotAFailedBase(t *testing.T) {
	r := newStoreRig(t, func(c *engine.Config) { c.CheckpointBytes = 64 << 10 })
	for _, name := range numberedIDs("queue", 50) {
		r.push(name, 1, "a") // a base that is worth deltas
	}
	r.must(r.Checkpointer.Run(true, false))
	lsn, globals := r.Checkpointer.cut()
	serial := r.Checkpointer.serial
	_, err := r.Checkpointer.writeCheckpoint(datadir.CheckpointHeader{Serial: serial, Base: serial, LSN: lsn}, globals)
	r.must(err)
	r.state.EndSnapshot(false)
	id := r.push("q", 1, "b").ID
	r.restart()
	r.restart()
	if p := r.state.Partitions.Get(id); p == nil || r.offsetOf(p, "b") != 0 {
		t.Fatal("the message that followed the failed base is lost")
	}
}

// No flush covers the tail of a partition that is deleted after the cut. The checkpoint is then whole
// only together with the record that deletes it.
func TestACheckpointRestsOnTheDeletionOfATailThatItCouldNotFlush(t *testing.T) {
	r := newStoreRig(t)
	p := r.push("q", 1, "a")
	var deleted queend.LSN
	r.OnStep = func(step string) {
		if step == "images" {
			r.engine.Locked(func() {
				rec := r.engine.Begin()
				rec.Add(&state.PartitionGone{ID: p.ID})
				deleted = r.engine.Commit(rec)
			})
		}
	}
	r.must(r.Checkpointer.Run(true, false))
	if durable := r.Checkpointer.Chains()[0].Newest().Durable; deleted == 0 || durable < deleted {
		t.Errorf("the checkpoint has waited for record %d, and the deletion is record %d", durable, deleted)
	}
}
