package broker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/harness"
)

// Short runs are flushed uncompressed, in the expectation of a merge.
func TestShortRunsEndUpCompressedWhateverTheSizeOfAFlush(t *testing.T) {
	t.Parallel()
	const segmentBytes, flushes = 1 << 20, 2 * store.MergeFan
	payload := []byte(`"` + strings.Repeat("x", 4000) + `"`)
	for _, flushBytes := range []int{segmentBytes / 4, segmentBytes * 6 / 10, 2 * segmentBytes} {
		rig := newRig(t, func(c *engine.Config) { c.SegmentBytes = segmentBytes })
		var items []produce.PushItem
		for i := range flushBytes / len(payload) {
			items = append(items, produce.PushItem{Queue: "q", Partition: fmt.Sprint(i), Payload: payload})
		}
		for range flushes {
			_, err := rig.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
			rig.must(err)
			rig.flushed()
		}
		rig.later(rig.b.Engine.Config.SealAgeSeconds * state.Second)
		rig.must(rig.b.Store.Merger.RunIfDue())
		if stored := rig.b.Telemetry.Stats().Storage.SegmentBytes; stored > int64(flushes*flushBytes/4) {
			t.Errorf("%d flushes of %d bytes take %d bytes", flushes, flushBytes, stored)
		}
	}
}

// A merge makes runs longer. It must not copy what has nothing to gain.
func TestFilesAreNotMergedForNothing(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	noise := func(bytes int) []byte {
		b := []byte{'"'}
		for len(b) < bytes {
			b = append(b, "0123456789abcdef"[r.IntN(16)])
		}
		return append(b, '"')
	}
	random := func(int) queend.ID {
		id := queend.ID{6: 0x40, 8: 0x80}
		for i := range 6 {
			id[i] = byte(r.Uint32())
		}
		return id
	}
	rising := func(n int) queend.ID { return queend.ID{3: 1, 4: byte(n >> 8), 5: byte(n), 6: 0x70, 8: 0x80} }
	for name, row := range map[string]struct {
		id     func(n int) queend.ID
		bytes  int // of a message
		parts  int // partitions, of which each flush has the next
		merged bool
	}{
		"rising ids":                               {rising, 20_000, 1, false},
		"random ids":                               {random, 20_000, 1, false},
		"few bytes at a time":                      {rising, 500, 1, true},
		"partitions written often":                 {random, 5_000, 2, true},
		"partitions written seldom":                {random, 30_000, store.MergeFan, false},
		"small files of partitions written seldom": {random, 500, store.MergeFan, true},
	} {
		t.Run(name, func(t *testing.T) {
			rig := newRig(t, func(c *engine.Config) { c.SegmentBytes = 2 << 20 })
			const flushes = 2 * store.MergeFan
			for flush := range flushes {
				var items []produce.PushItem
				for i := range 10 {
					items = append(items, produce.PushItem{Queue: "q", Partition: fmt.Sprint(flush % row.parts), TxnID: row.id(10*flush + i).Append(nil), Payload: noise(row.bytes)})
				}
				_, err := rig.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
				rig.must(err)
				rig.flushed()
			}
			rig.must(rig.b.Store.Merger.RunIfDue())
			if files := len(rig.b.Engine.State.Catalog.Files); (files < flushes) != row.merged {
				t.Errorf("%d files after %d flushes", files, flushes)
			}
			got := 0
			for range row.parts {
				got += len(rig.pop(1000).Messages)
			}
			if got != 10*flushes {
				t.Errorf("%d messages", got)
			}
		})
	}
}

func TestStateSurvivesAKillAtAnyStepOfAJoin(t *testing.T) {
	harness.SkipUnderRace(t)
	t.Parallel()
	const partitions, flushes = 12, 16
	rig := newRig(t, func(c *engine.Config) { c.SegmentBytes, c.LogSegmentBytes = 1<<10, 64<<10 })
	b := rig.b
	b.Store.InstallStep = 1
	for flush := range flushes {
		for i := range partitions {
			rig.pushTo("q", fmt.Sprint(i), fmt.Sprint("message-", flush))
		}
		rig.flushed()
	}
	steps := 0
	b.Store.OnStep = func(name string) {
		steps++
		rig.pushTo("q", fmt.Sprint(steps%partitions), fmt.Sprint("during-", steps))
		again := reopened(t, b, newClock())
		sameDump(t, name, dump(t, b), dump(t, again))
		kill(t, again)
	}
	rig.must(b.Store.Merger.RunIfDue())
	b.Store.OnStep = nil
	if runs := b.Telemetry.Stats().Storage.SegmentRuns; runs > partitions*flushes/4 {
		t.Errorf("%d runs are left", runs)
	}
}

// The last checkpoint does not mention the replaced files, so the next start would take them for orphans.
func TestAStopLeavesNoReplacedFileForTheQuarantine(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for i := range store.MergeFan {
		r.push(fmt.Sprint(i))
		r.flushed()
	}
	r.must(r.b.Store.Merger.RunIfDue())
	r.reopen()
	if kept := filesOf(t, r.b, "quarantine"); len(kept) > 0 {
		t.Errorf("in quarantine: %v", kept)
	}
	r.pop(10).want("0 1 2 3 4 5 6 7")
}
