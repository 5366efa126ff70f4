package store

import (
	"fmt"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// agingRig is a joinRig whose messages and ids expire.
type agingRig struct {
	*joinRig
	life int64
}

func newAgingRig(t *testing.T, hours int64) *agingRig {
	r := &agingRig{newJoinRig(t, func(c *engine.Config) { c.SealAgeSeconds = 1 << 30 }), hours * state.Hour}
	r.setDiskFull(false)
	for i := range joinPartitions {
		q := r.push(fmt.Sprint(i), 200, "0").Queue
		r.pushed[q.Name]++
		r.engine.Locked(func() {
			rec, ev := r.engine.Begin(), q.Event()
			ev.Options.MaxWaitTimeSeconds = r.life / state.Second
			rec.Add(ev)
			r.engine.Commit(rec)
		})
	}
	return r
}

// hours flushes one file an hour.
func (r *agingRig) hours(n int) {
	for range n {
		r.rounds(1)
		r.time.Add(state.Hour)
	}
}

// expire does the work of retention.
func (r *agingRig) expire() {
	cutoff := r.engine.Now() - r.life
	for p := range r.state.Partitions.All() {
		r.must(r.PlanWithLookup(func(lookup *IDLookup) bool {
			start, ready := lookup.FirstAt(p, cutoff)
			if ready {
				rec := r.engine.Begin()
				rec.Add(&state.LogStart{Partition: p.ID, Start: start})
				rec.Add(&state.IDsGone{Partition: p.ID, Below: start})
				r.engine.Commit(rec)
			}
			return ready
		}))
	}
}

func (r *agingRig) expireMostOfAFile() {
	for i := range joinPartitions {
		r.add(fmt.Sprint(i), 200)
		r.time.Add(state.Minute)
	}
	r.mustFlush()
	r.time.Add(r.life - 10*state.Minute)
	r.expire()
}

func TestFilesExpireWholeAndAreRewrittenOnlyIfTheyLiveLong(t *testing.T) {
	mostRuns := windowsPerLife * joinTiers[0].factor * joinPartitions
	for life, rewrites := range map[int64]int{20: 0, 54: 1} {
		t.Run(fmt.Sprint(life), func(t *testing.T) {
			r, rewritten := newAgingRig(t, life), 0
			for range 2 * life {
				r.hours(1)
				r.expire()
				flushed := r.nextFile
				runs := r.settle()
				assert.Assert(t, runs <= mostRuns, "%d runs", runs)
				for _, run := range r.state.PartitionNamed(state.DefaultTenant, "0", "p").Runs() {
					if run.File > flushed {
						rewritten += int(run.Last + 1 - run.First)
					}
				}
			}
			assert.Assert(t, rewritten <= rewrites*r.pushed["0"], "%d of %d", rewritten, r.pushed["0"])
		})
	}
}

func TestOldShortRunsHealWindowByWindow(t *testing.T) {
	r := newAgingRig(t, 60)
	r.hours(40)
	r.restart()
	assert.Equal(t, r.settle(), 3*joinPartitions)
	r.wantAllMessages()
}

func TestFilesThatOutliveTheirForecastAreJoined(t *testing.T) {
	r := newAgingRig(t, 20)
	r.hours(16)
	assert.Equal(t, r.settle(), 16*joinPartitions)
	r.time.Add(r.life)
	assert.Equal(t, r.settle(), 16*joinPartitions, "retention is only late")
	r.Merger.NoteRetention(r.time.Add(surveyInterval))
	assert.Equal(t, r.settle(), joinPartitions)
	r.wantAllMessages()
}

func TestAMostlyDeadFileWaitsForItsEndOnlyBrieflyAndWithRoomOnTheDisk(t *testing.T) {
	for name, change := range map[string]func(*agingRig){
		"full disk": func(r *agingRig) { r.setDiskFull(true) },
		"long wait": func(r *agingRig) { r.engine.Config.SealAgeSeconds = 60 },
	} {
		t.Run(name, func(t *testing.T) {
			r := newAgingRig(t, 20)
			r.expireMostOfAFile()
			before := r.stored().SegmentBytes
			r.settle()
			assert.Equal(t, r.stored().SegmentBytes, before)
			change(r)
			r.settle()
			assert.Assert(t, r.stored().SegmentBytes < before/2)
		})
	}
}

func TestTheLastRunsOfAWideFileAreFoundWithoutItsFooter(t *testing.T) {
	r := newStoreRig(t)
	var parts []*state.Partition
	for i := range runStep / 4 {
		parts = append(parts, r.push(fmt.Sprint(i), 10, "m"))
	}
	r.mustFlush()
	first, last := parts[0], parts[len(parts)-1]
	r.engine.Locked(func() {
		rec := r.engine.Begin()
		for _, p := range parts[1 : len(parts)-1] {
			rec.Add(&state.PartitionGone{ID: p.ID})
		}
		r.engine.Commit(rec)
	})
	found, err := r.Merger.partitionsIn(r.state.Catalog.IDs())
	r.must(err)
	assert.DeepEqual(t, found, []queend.PartitionID{first.ID, last.ID})
}

func TestAFewLastingRunsDoNotDecideTheLifetimeOfAFile(t *testing.T) {
	short, long := lifetime{1, 2}, lifetime{forever, forever}
	assert.Equal(t, usualLifetime(map[lifetime]int64{short: 700, long: 100}), short)
	assert.Equal(t, usualLifetime(map[lifetime]int64{short: 600, long: 200}), long)
}

func TestJoinsCrossWindowsWhenRunsTakeMuchMemory(t *testing.T) {
	r := newAgingRig(t, 20)
	r.hours(12)
	assert.Equal(t, r.settle(), 12*joinPartitions)
	r.engine.Config.TailBytes = 10 * joinPartitions * runMemory / windowedTails
	r.hours(1)
	assert.Equal(t, r.settle(), joinPartitions)
	r.wantAllMessages()
}

func TestARebuildWaitsForNoFileToExpire(t *testing.T) {
	r := newAgingRig(t, 20)
	r.expireMostOfAFile()
	r.must(r.Checkpointer.Run(true, false))
	before, last := r.stored().SegmentBytes, r.Store.engine.Log.Last()
	r.crash()
	rebuild, err := OpenRebuild(r.engine.Config, last)
	assert.NilError(t, err)
	assert.NilError(t, rebuild.Merger.RunIfDue())
	assert.NilError(t, rebuild.Finish())
	r.open(r.engine.Config)
	assert.Assert(t, r.stored().SegmentBytes < before/2)
}
