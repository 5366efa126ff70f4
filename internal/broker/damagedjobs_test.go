package broker

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/store"
)

// damageFirstRun flushes, and flips a bit in the ids of the partition that was pushed to first. It returns the file.
func (r *rig) damageFirstRun(t *testing.T) (path string) {
	r.flushed()
	r.close()
	path = byName(t, filepath.Join(r.cfg.Dir, "segments"))[0]
	flip(t, path, 30)
	r.open()
	return path
}

// maintainDespiteDamage does some rounds, of which only the first may run into the damage.
func (r *rig) maintainDespiteDamage() {
	if err := r.b.Maintain(); !store.IsDamage(err) {
		r.must(err)
	}
	for range 2 {
		r.later(10 * state.Minute)
		r.must(r.b.Maintain())
	}
}

func TestMergesGoOnBesideADamagedFileAndLeaveOnlyTheDamageInIt(t *testing.T) {
	r := newRig(t)
	r.pushTo("bad", "p", "a", "b")
	r.push("neighbour")
	path := r.damageFirstRun(t)
	for _, id := range series("m", store.MergeFan) {
		r.push(id)
		r.flushed()
	}
	r.maintainDespiteDamage()
	assert.Equal(t, len(r.part("p").Runs()), 1)
	assert.Equal(t, len(r.popReq(func(q *consume.PopRequest) { q.Batch = 100 }).Messages), 1+store.MergeFan)

	r.must(errorOfRead(r.b.Admin.DeleteQueue(r.Context(), state.DefaultTenant, "bad")))
	r.must(r.b.Maintain())
	r.close()
	_, err := os.Stat(path)
	assert.ErrorIs(t, err, os.ErrNotExist)
	r.open()
}

// A directory can be opened but not read, like a file on bad sectors.
func TestMergesGoOnBesideAnUnreadableFileAndKeepItsMessages(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "bad", "a")
	r.flushed()
	r.close()
	r.open()
	path, aside := byName(t, filepath.Join(r.cfg.Dir, "segments"))[0], filepath.Join(t.TempDir(), "segment")
	r.must(os.Rename(path, aside))
	for _, id := range series("m", store.MergeFan) {
		r.must(os.MkdirAll(filepath.Join(path, strings.Repeat(id, 50)), 0o700)) // which gives it the size of a file
		r.push(id)
		r.flushed()
	}
	assert.ErrorIs(t, r.b.Maintain(), syscall.EISDIR)
	r.maintainDespiteDamage()
	assert.Equal(t, len(r.part("p").Runs()), 1)

	r.close()
	r.must(os.RemoveAll(path))
	r.must(os.Rename(aside, path))
	r.open()
	assert.Equal(t, len(r.popReq(func(q *consume.PopRequest) { q.Batch = 100 }).Messages), 1+store.MergeFan)
}

func TestOS18_TheNeighboursOfADamagedRunAreOffloaded(t *testing.T) {
	r := newOffloadRig(t)
	r.pushKiB("bad", 10)
	r.pushKiB("p", 10)
	r.flushed()
	r.later(state.Day)
	r.must(r.b.Shipper.ShipIfDue())
	r.must(r.b.Shipper.BaseIfDue())
	r.damageFirstRun(t)
	r.later(2 * state.Day)
	r.maintainDespiteDamage()
	assert.Equal(t, r.part("p").LocalStart(), queend.Offset(10))
}

func TestRetentionGoesOnBesideADamagedRun(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "bad", "a", "b")
	r.push("old")
	r.later(state.Hour)
	r.pushTo("q", "bad", "young")
	r.damageFirstRun(t)
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 600 })
	r.later(state.Second)
	r.b.retention.Run()
	assert.Assert(t, r.part("p").Empty())
	assert.Assert(t, !r.part("bad").Empty())
}

func TestAFullQueueDropsAlthoughTheAgeOfAMessageCannotBeRead(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", "bad", "a", "b", "c")
	r.later(state.Hour)
	r.push("d")
	r.damageFirstRun(t)
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 2, true })
	r.push("e")
	r.maintainDespiteDamage()
	r.pop(10).want("d e")
	assert.Assert(t, r.part("bad").Empty())
}

func TestASpooledPushThatCannotBeDeduplicatedHoldsUpNoOther(t *testing.T) {
	r := newRig(t)
	r.pushTo("bad", "p", "a", "b")
	r.damageFirstRun(t)
	r.maintenance(true)
	r.spoolTo("q", "p", "first")
	r.spoolTo("bad", "p", "a")
	r.spoolTo("q", "p", "last")
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.pop(10).want("first last")
	status, err := r.b.Admin.MaintenanceStatus(r.Context())
	r.must(err)
	assert.Assert(t, status.FailedFiles == 1)
}

func TestOS12_ABaseKeepsTheSoundCopyOfAFileThatWasDamagedSince(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.flushed()
	r.must(r.tryWork(2 * state.Day))
	r.damageFirstRun(t)
	bases := len(r.keys("base/"))
	r.pushTo("q", "other", "b")
	r.later(2 * state.Day)
	r.must(r.b.Shipper.ShipIfDue())
	r.must(r.b.Shipper.BaseIfDue())
	assert.Equal(t, len(r.keys("base/")), bases+1)
	assert.Equal(t, len(r.b.Store.Files.Damaged()), 1)
	flip(t, byName(t, filepath.Join(r.cfg.Dir, "segments"))[0], 30) // so that the restore can be compared
	r.restores(r.shipped("c"))
}
