package broker

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/test/faultystore"
)

func TestABucketThatWasEmptiedGetsABaseWithinAnHour(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	for _, key := range r.bucket.Keys() {
		r.bucket.Remove(key)
	}
	r.work(state.Hour)
	r.restores(r.shipped("b"))
}

func TestTheBucketKeepsTheWindowAndNothingElse(t *testing.T) {
	r := newBucketRig(t, func(c *engine.Config) { c.Objects.BackupDays = 2 })
	r.settings("q", "maxWaitTimeSeconds=100000")
	var moments []moment
	var counts []int
	for day := range 12 {
		moments = append(moments, r.shipped(fmt.Sprint(day)))
		r.work(state.Day)
		counts = append(counts, len(r.bucket.Keys()))
	}
	assert.Assert(t, slices.Max(counts[9:]) <= slices.Max(counts[:9]), counts)
	assert.Equal(t, len(r.keys("base/")), 4)
	for _, m := range moments[9:] { // the window, and a day for a restore to finish
		r.restores(m)
	}
	_, _, err := restoreFrom(t, r.bucket, queend.ID{}, moments[6].time)
	assert.ErrorContains(t, err, "does not reach back")

	r.push("last")
	for range 3 {
		r.work(30 * state.Day)
	}
	r.ship()
	assert.Equal(t, len(r.keys("base/")), 1)
	r.restores(r.moment())
}

func TestABaseUploadsEachFileOnce(t *testing.T) {
	r := newBucketRig(t)
	r.push("m")
	uploads, interrupted := map[string]int{}, false
	r.fail(func(c faultystore.Call) bool {
		if _, sum, _ := strings.Cut(filepath.Base(c.Key), "-"); c.Op == faultystore.Put {
			uploads[sum]++
		}
		return c.Op == faultystore.Create && strings.Contains(c.Key, "/base/") && !interrupted
	})
	assert.ErrorIs(t, r.tryWork(state.Day), faultystore.ErrInjected)
	interrupted = true
	r.work(state.Minute)
	for _, id := range []string{"a", "b"} {
		r.push(id)
		r.work(state.Day)
		r.reopen()
	}
	assert.Equal(t, len(r.keys("base/")), 4)
	for sum, n := range uploads {
		assert.Equal(t, n, 1, sum)
	}

	r.fail(nil)
	for _, key := range r.keys("file/") { // as a lifecycle rule would
		r.bucket.Remove(key)
	}
	r.push("c")
	r.work(state.Day)
	r.restores(r.moment())
}

func TestABaseLetsGoOfRetiredFilesOnAFullDisk(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.flushed()
	r.push("b")
	r.flushed()
	r.fail(func(c faultystore.Call) bool {
		if c.Op == faultystore.Put && !r.full.Swap(true) {
			r.deleteQueue("q")
			r.must(r.b.Store.Merger.RunIfDue())
			r.b.Engine.Disk.Check()
		}
		return false
	})
	r.later(state.Day)
	r.must(r.b.Shipper.ShipIfDue())
	assert.ErrorContains(t, r.b.Shipper.BaseIfDue(), "disk is nearly full")
	assert.Equal(t, r.b.Store.Files.Pinned(), 0)
	r.work(state.Minute) // the disk is still full, but this base keeps nothing from being deleted
	assert.Equal(t, len(r.keys("base/")), 2)
}

func TestADamagedSegmentFileDoesNotEnterABase(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.flushed()
	m := r.shipped("b")
	flip(t, filepath.Join(r.cfg.Dir, "segments", "00000000000000000001.seg"), 30)
	parts := r.keys("file/")
	for i := range 3 {
		r.push(fmt.Sprint(i))
		assert.ErrorContains(t, r.tryWork(30*state.Day), "segments/00000000000000000001.seg")
	}
	assert.DeepEqual(t, r.keys("file/"), parts)
	r.restores(m)
}

func TestADamagedCheckpointDoesNotEnterABase(t *testing.T) {
	r := newBucketRig(t, func(c *engine.Config) { c.CheckpointBytes = 64 << 10 }) // so that deltas are written
	for _, part := range series("p", 200) {
		r.pushTo("q", part, "a")
	}
	r.flushed()
	r.checkpointed(true)
	flip(t, r.newest(), 100)
	for _, key := range r.keys("file/") { // the restore cannot fall back to the first base
		r.bucket.Remove(key)
	}
	r.later(state.Day)
	r.must(cmp.Or(r.b.Shipper.ShipIfDue(), r.b.Shipper.BaseIfDue()))
	r.restores(r.moment())
}

func TestAStartWithAFastClockMakesNothingExpire(t *testing.T) {
	var wrongBy int64
	r := newBucketRig(t, func(c *engine.Config) {
		now := c.Now
		c.Now = func() int64 { return now() + wrongBy }
		c.Wall = c.Now
	})
	m := r.shipped("a")
	r.work(state.Day)
	r.fail(everyCall) // as S3 does for a client with a wrong clock
	for _, next := range []int64{365 * state.Day, 0} {
		r.close()
		wrongBy = next
		r.open()
		r.push(fmt.Sprint(wrongBy))
	}
	r.fail(nil)
	r.ship()
	r.work(2 * state.Hour)
	r.restores(m)
}
