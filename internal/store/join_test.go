package store

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"unsafe"

	"gotest.tools/v3/assert"

	"queend"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// joinRig is a store in which one message for each of its partitions fills a file that no tier takes.
type joinRig struct {
	*storeRig
	pushed map[string]int // by queue
}

const joinPartitions = 60

func newJoinRig(t *testing.T, change ...func(*engine.Config)) *joinRig {
	t.Parallel()
	change = append(change, func(c *engine.Config) { c.SegmentBytes = 12 << 10 })
	return &joinRig{newStoreRig(t, change...), map[string]int{}}
}

// add pushes a message whose id is its offset.
func (r *joinRig) add(queue string, size int) {
	r.push(queue, size, fmt.Sprint(r.pushed[queue]))
	r.pushed[queue]++
}

// rounds flushes n files with one message for each partition.
func (r *joinRig) rounds(n int) {
	for range n {
		for i := range joinPartitions {
			r.add(fmt.Sprint(i), 200)
		}
		r.mustFlush()
	}
}

// settle merges until no more files are written, and returns the number of runs.
func (r *joinRig) settle() int {
	r.Helper()
	for range 20 {
		before := r.nextFile
		r.must(r.Merger.RunIfDue())
		if r.nextFile == before {
			r.must(r.engine.AwaitSynced(r.Store.engine.Log.Last()))
			r.DeleteRetiredFiles()
			return r.stored().SegmentRuns
		}
	}
	r.Fatal("the merges do not end")
	return 0
}

// stored counts the runs and bytes of the files.
func (r *joinRig) stored() (sum StorageStats) {
	for _, f := range r.state.Catalog.Files {
		sum.SegmentRuns, sum.SegmentBytes = sum.SegmentRuns+f.Runs, sum.SegmentBytes+f.Bytes
	}
	return sum
}

// wantAllMessages reads every message from the files.
func (r *joinRig) wantAllMessages() {
	r.Helper()
	for queue, count := range r.pushed {
		p := r.state.Partition(r.state.Queue(state.DefaultTenant, queue), "p")
		var got []segment.Message
		for _, run := range p.Runs() {
			r.must(r.Files.use(run.File, func(file *segment.Reader) (err error) {
				got, err = file.AppendMessages(got, EntryOf(p.Queue.ID, p.ID, &run), run.First, count, 1<<30)
				return err
			}))
		}
		assert.Equal(r.T, len(got), count, queue)
		for i, m := range got {
			assert.Assert(r.T, string(m.TxnID) == fmt.Sprint(i) && m.Offset == queend.Offset(i) && !m.Gone, "%s: %+v", queue, m)
		}
	}
}

// setRoom makes the disk gate close after so many bytes.
func (r *joinRig) setRoom(room int64) {
	r.engine.Config.DiskHighPct = 50
	r.engine.Config.StatDisk = func(string) (uint64, uint64, error) { return uint64(1<<30 - room), 2 << 30, nil }
}

func TestRunsDependOnThePartitionsAndNotOnTheMessages(t *testing.T) {
	r := newJoinRig(t)
	assert.Assert(t, unsafe.Sizeof(index.Run{}) <= runMemory)
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 120 {
		for range joinPartitions {
			r.add(fmt.Sprint(random.IntN(joinPartitions)), 200)
		}
		r.mustFlush()
		runs := r.settle()
		assert.Assert(t, runs <= 15*joinPartitions, "%d runs after round %d", runs, round)
	}
	r.restart()
	r.wantAllMessages()
}

func TestADirectoryOfShortRunsHeals(t *testing.T) {
	r := newJoinRig(t)
	r.rounds(40)
	r.restart()
	before := r.stored()
	assert.Equal(t, before.SegmentRuns, 40*joinPartitions)
	assert.Equal(t, r.settle(), joinPartitions)
	assert.Assert(t, r.stored().SegmentBytes < before.SegmentBytes/4)
	for _, f := range r.state.Catalog.Files {
		assert.Assert(t, f.Bytes <= r.engine.Config.SegmentBytes)
	}
	r.wantAllMessages()
}

func TestAJoinGoesOnAfterACrash(t *testing.T) {
	r := newJoinRig(t)
	r.rounds(30)
	r.engine.Locked(func() { r.Merger.planJoin(engine.DiskSpace{Room: 1 << 30}) })
	r.must(r.Merger.continueJoin())
	assert.Assert(t, r.Merger.join.merge != nil, "the join has only one file")
	r.crash()
	r.open(r.engine.Config)
	r.wantAllMessages()
	assert.Equal(t, r.settle(), joinPartitions)
	r.wantAllMessages()
}

func TestAJoinLeavesTheFilesOfIdlePartitions(t *testing.T) {
	r := newJoinRig(t)
	for i := range 10 * joinPartitions {
		r.add(fmt.Sprint("idle", i), 200)
	}
	r.mustFlush()
	idle := r.nextFile
	r.rounds(8)
	assert.Equal(t, r.settle(), 11*joinPartitions)
	assert.Assert(t, r.state.Catalog.Files[idle] != nil)
}

func TestAJoinSplitsAPartitionThatExceedsAFile(t *testing.T) {
	r := newJoinRig(t)
	for range 20 {
		for range 200 {
			r.add("busy", 1)
		}
		r.rounds(1)
	}
	assert.Assert(t, r.settle() < joinPartitions+20)
	for _, f := range r.state.Catalog.Files {
		assert.Assert(t, f.Bytes <= r.engine.Config.SegmentBytes+FileFrame)
	}
	r.wantAllMessages()
}

func TestAJoinTakesAtMostHalfOfTheRoom(t *testing.T) {
	r := newJoinRig(t)
	r.rounds(30)
	file := r.state.Catalog.Files[r.nextFile].Bytes
	r.setRoom(3 * file)
	assert.Equal(t, r.settle(), 30*joinPartitions)

	r.time.Add(surveyInterval)
	r.engine.Locked(func() { r.Merger.planJoin(engine.DiskSpace{Room: 11 * file}) })
	assert.DeepEqual(t, r.Merger.join.merge.files, []queend.FileID{1, 2, 3, 4, 5})
	r.setRoom(0)
	assert.Equal(t, r.settle(), 30*joinPartitions)
	assert.Assert(t, r.Merger.join.merge == nil)

	r.time.Add(surveyInterval)
	r.setRoom(11 * file)
	assert.Assert(t, r.settle() < joinTiers[1].factor*joinPartitions)
	r.wantAllMessages()
}

func TestAFailedJoinIsReportedUntilItIsTriedWithoutTheDamagedFile(t *testing.T) {
	r := newJoinRig(t)
	r.rounds(20)
	path := r.dir.Segment(5)
	r.must(os.Rename(path, path+".away"))
	assert.ErrorContains(t, r.Merger.RunIfDue(), path)
	assert.ErrorContains(t, r.Merger.RunIfDue(), path)
	r.time.Add(engine.RetryAfter)
	assert.Equal(t, r.settle(), 3*joinPartitions)
	r.must(os.Rename(path+".away", path))
	r.wantAllMessages()
}

func TestAFailedJoinIsNotReportedWhileThereIsNoRoomToRetry(t *testing.T) {
	r := newJoinRig(t)
	r.rounds(20)
	path := r.dir.Segment(5)
	r.must(os.Remove(path))
	assert.ErrorContains(t, r.Merger.RunIfDue(), path)
	r.setRoom(0)
	assert.NilError(t, r.Merger.RunIfDue())
}

func TestTheNewestFilesAreJoinedIfTheOldestGainNothing(t *testing.T) {
	r := newJoinRig(t)
	for i := range joinPartitions { // no two of these files share a partition
		r.add(fmt.Sprint(i), 700)
		if i%10 == 9 {
			r.mustFlush()
		}
	}
	room := r.stored().SegmentBytes
	r.rounds(10)
	r.engine.Locked(func() {
		m := r.Merger.chooseJoin(joinTiers[0], room)
		assert.Assert(t, m.reads(r.nextFile))
	})
}

func TestRunsThatFillAFileAreNotJoinedForEver(t *testing.T) {
	r := newJoinRig(t)
	random := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		for range 200 {
			r.push("q", 1, fmt.Sprintf("%x%x%x", random.Uint64(), random.Uint64(), random.Uint64()))
		}
		r.mustFlush()
	}
	assert.Equal(t, r.settle(), 50)
}

func TestTheExpiredPartOfJoinedRunsIsFreed(t *testing.T) {
	r := newJoinRig(t)
	r.rounds(40)
	r.settle()
	joined := r.stored().SegmentBytes
	r.time.Add(1000 * state.Minute)
	r.engine.Locked(func() {
		rec := r.engine.Begin()
		for p := range r.state.Partitions.All() {
			rec.Add(&state.LogStart{Partition: p.ID, Start: 34})
		}
		r.engine.Commit(rec)
	})
	r.settle()
	assert.Assert(t, r.stored().SegmentBytes < joined/2, "%d of %d bytes", r.stored().SegmentBytes, joined)
}

// After its first record, such a file has no run in use, although more are to come.
func TestAFileIsNotRetiredWhileAFlushInstallsIt(t *testing.T) {
	r := newJoinRig(t)
	r.InstallStep = 1
	deleted := r.push("deleted", 1, "a")
	r.add("kept", 1)
	r.OnStep = func(step string) {
		switch step {
		case "segments written":
			r.engine.Locked(func() {
				rec := r.engine.Begin()
				rec.Add(&state.PartitionGone{ID: deleted.ID})
				r.engine.Commit(rec)
			})
		case "runs announced":
			r.OnStep = nil
			r.must(r.Merger.RunIfDue())
		}
	}
	r.mustFlush()
	r.must(r.engine.AwaitSynced(r.Store.engine.Log.Last()))
	r.DeleteRetiredFiles()
	r.wantAllMessages()
}

func TestOnlyAJoinThatHasFallenBehindDoesNotRest(t *testing.T) {
	r := newJoinRig(t)
	overdueAfter := func(rounds int) (overdue bool) {
		r.rounds(rounds)
		r.engine.Locked(func() { overdue = r.Merger.chooseJoin(joinTiers[0], 1<<30).overdue })
		return overdue
	}
	assert.Assert(t, !overdueAfter(8))
	assert.Assert(t, overdueAfter(4))
}
