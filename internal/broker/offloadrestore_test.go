package broker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/golden"

	"queend"
	"queend/internal/backup/fsck"
	"queend/internal/backup/restore"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
	"queend/internal/queue/admin"
	"queend/internal/state"
	"queend/test/faultystore"
)

func takeOver(req *restore.Request) { req.TakeOver = true }

// tryRestore restores a moment at the rig's time.
func (r *bucketRig) tryRestore(ctx context.Context, m moment, change ...func(*restore.Request)) (dir string, res restore.Result, err error) {
	r.Helper()
	all, err := restore.Survey(ctx, r.bucket)
	r.must(err)
	history, err := restore.Choose(all, m.timeline, m.time)
	r.must(err)
	req := restore.Request{Bucket: r.bucket, History: history, To: m.time, Dir: r.TempDir(), Now: func() time.Time { return time.UnixMicro(r.now) }}
	for _, f := range change {
		f(&req)
	}
	if res, err = restore.Run(ctx, req); err == nil {
		assert.Equal(r, res.Digest, m.digest)
		assert.DeepEqual(r, verified(r.T, req.Dir), []fsck.Damage(nil))
	}
	return req.Dir, res, err
}

// restored starts a broker from a moment, and ends its hold.
func (r *bucketRig) restored(m moment, change ...func(*restore.Request)) *bucketRig {
	r.Helper()
	dir, _, err := r.tryRestore(r.Context(), m, change...)
	r.must(err)
	other := r.startOn(dir)
	_, err = other.b.ReleaseHold(r.Context())
	r.must(err)
	return other
}

func (m moment) messages() []string { return messageLines(slices.Clone(m.inventory)) }

func TestOS31_ARestoreBringsBackPurgedMessagesAndSharesNothing(t *testing.T) {
	for _, first := range []string{"source", "restored"} {
		t.Run(first, func(t *testing.T) {
			source := newCopiesRig(t, 2)
			m := source.moment()
			if first == "source" {
				source.purge(nil)
			}
			source.days(5)
			var progress restore.Progress
			restored := source.restored(m, func(req *restore.Request) { req.Progress = func(p restore.Progress) { progress = p } })
			assert.Assert(t, progress.Copying && progress.Bytes == progress.Total && progress.Total == restored.b.Offloader.Status().ObjectBytes)
			restored.work(0)
			assert.Equal(t, len(restored.keys("cold/")), 2, "it ships to the timeline of its copies")
			restored.restores(restored.shipped("later")).close()

			purges, reads := source, restored
			if first == "restored" {
				purges, reads = restored, source
			}
			want := reads.messages()
			purges.purge(nil)
			purges.days(12)
			assert.Equal(t, len(purges.keys("cold/")), 0)
			reads.reopen()
			assert.DeepEqual(t, reads.messages(), want)
			assert.DeepEqual(t, want[:5], m.messages())
			reads.purge(nil)
			reads.days(12)
			assert.Equal(t, len(reads.keys("cold/"))+len(keysWith(source.bucket, "/users/")), 0)
		})
	}
}

func TestOS31_ARestoreLeavesUnusedObjectsToTheSource(t *testing.T) {
	source := newCopiesRig(t, 1)
	source.purge(nil)
	source.days(1)
	source.ship()
	unused, before := source.moment(), source.bucket.Keys()
	for _, change := range []func(*restore.Request){func(*restore.Request) {}, takeOver} {
		dir, res, err := source.tryRestore(t.Context(), unused, change)
		assert.Assert(t, err == nil && res.Objects.Timeline.IsZero(), err)
		assert.DeepEqual(t, source.bucket.Keys(), before)
		restored := source.startWith(dir, source.bucket.Clone())
		restored.work(state.Hour)
		assert.Equal(t, restored.b.Offloader.Status().Objects+len(keysWith(restored.bucket, "/users/")), 0)
	}
	source.options(func(o *state.Options) { o.OffloadAfterSeconds = 60 })
	source.offloaded("p", "new")
	source.ship()
	restored := source.restored(source.moment())
	restored.work(state.Hour)
	assert.Assert(t, restored.b.Offloader.Status().Objects == 1 && len(restored.keys("cold/")) == 1 && len(source.keys("users/")) == 0)
}

func TestOS31_ATakeOverCopiesNothingAndLeaksNothing(t *testing.T) {
	source := newOffloadRig(t)
	source.offloaded("p", "purged")
	source.purge(nil)
	source.offloaded("p", "a")
	source.ship()
	m, objects := source.moment(), source.coldKeys()
	source.close()
	heir := source.restored(m, takeOver)
	assert.Equal(t, len(keysWith(heir.bucket, m.timeline.String()+"/users/")), 1, "before any background work")
	assert.DeepEqual(t, heir.coldKeys(), objects)
	heir.days(12)
	assert.DeepEqual(t, heir.coldKeys(), objects[1:])
	assert.DeepEqual(t, heir.messages(), m.messages())

	m = heir.moment()
	heir.close()
	last := heir.restored(m, takeOver)
	last.purge(nil)
	last.days(12)
	assert.Equal(t, len(last.coldKeys()), 0)
}

func TestOS31_ATakeOverAdoptsWhatTheSourceHasUploadedOfABackupFile(t *testing.T) {
	first := newCopiesRig(t, 6)
	source := first.startWith(first.backedUp(first.b.Backup).dir, faultystore.New())
	source.work(0) // the base has all files, and four are uploaded after it
	source.must(source.b.Shipper.Finish(t.Context()))
	m := source.moment()
	source.close()
	heir := source.restored(m, takeOver)
	assert.Equal(t, len(coldFiles(t, heir.cfg.Dir)), 2)
	heir.days(2)
	assert.Equal(t, len(heir.coldKeys()), 6)
	assert.DeepEqual(t, heir.messages(), m.messages())
}

func TestOS31_AfterATakeOverFromABrokerThatStillRunsNobodyDeletesSharedObjects(t *testing.T) {
	for _, purger := range []string{"source", "heir"} {
		t.Run(purger, func(t *testing.T) {
			source := newCopiesRig(t, 2)
			m := source.moment()
			purges, reads := source, source.restored(m, takeOver) // which does no background work yet
			if purger == "heir" {
				source.work(state.Hour)
				purges, reads = reads, purges
			}
			purges.purge(nil)
			purges.days(12)
			assert.Assert(t, purges.b.Offloader.Status().Kept.Bytes > 0)
			reads.reopen()
			assert.DeepEqual(t, reads.messages(), m.messages())
		})
	}
}

func TestOS31_ALostObjectStopsARestoreButNotATakeOver(t *testing.T) {
	for name, spoil := range map[string]func(*faultystore.Store, string){
		"is missing":    (*faultystore.Store).Remove,
		"does not have": func(s *faultystore.Store, key string) { s.Set(key, []byte("short")) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newCopiesRig(t, 3)
			m, key := r.moment(), r.objectKeys()[2]
			spoil(r.bucket, key)
			before := r.bucket.Keys()
			_, _, err := r.tryRestore(t.Context(), m)
			assert.ErrorIs(t, err, timeline.ErrDamaged)
			assert.ErrorContains(t, err, key+" with offloaded messages "+name)
			assert.ErrorContains(t, err, "-take-over")
			assert.DeepEqual(t, r.bucket.Keys(), before)

			dir, res, err := r.tryRestore(t.Context(), m, takeOver)
			assert.Assert(t, err == nil && res.Objects.Count == 3 && res.Objects.Missing == 1, "%+v, %v", res, err)
			r.startOn(dir).pop(4).want("a0 b0 a1 b1")
		})
	}
}

func TestOS32_ABrokerStartsAfterTheTimelineThatItHasAdoptedWasDeleted(t *testing.T) {
	source := newCopiesRig(t, 1)
	m, keys := source.moment(), source.bucket.Keys()
	heir := source.restored(m, takeOver)
	heir.work(0)
	for _, key := range keys {
		heir.bucket.Remove(key)
	}
	heir.close()
	n, _, err := heir.coldDamage(heir.bucket)
	assert.Assert(t, err == nil && n.Lost == 1, "%+v, %v", n, err)
	heir.open()
	_, err = heir.tryPop()
	assert.ErrorContains(t, err, "is lost")
	heir.purge(nil)
	heir.restores(heir.shipped("new"))
}

// readOnly refuses all writes, as a server's policy does.
type readOnly struct{ objstore.Store }

func (readOnly) Put(context.Context, string, []byte) error    { return objstore.ErrDenied }
func (readOnly) Create(context.Context, string, []byte) error { return objstore.ErrDenied }
func (readOnly) Copy(context.Context, string, string) error   { return objstore.ErrDenied }
func (readOnly) Delete(context.Context, string) error         { return objstore.ErrDenied }

func TestOS31_ARestoreRepeatsItsWritesAndUndoesThemIfItEnds(t *testing.T) {
	for _, takesOver := range []bool{false, true} {
		t.Run(fmt.Sprint("takesOver=", takesOver), func(t *testing.T) {
			r := newCopiesRig(t, 2)
			m, before := r.moment(), r.bucket.Keys()
			mode := func(req *restore.Request) { req.TakeOver = takesOver }
			_, _, err := r.tryRestore(t.Context(), m, mode, func(req *restore.Request) { req.Bucket = readOnly{req.Bucket} })
			assert.Error(t, err, "the restored state has offloaded messages, so the restore needs the right to write to the bucket: access is denied")

			for write, ended := int64(1), false; !ended; write++ {
				var writes atomic.Int64
				isTheOne := func(c faultystore.Call) bool {
					return (c.Op == faultystore.Copy || c.Op == faultystore.Put || c.Op == faultystore.Create) && writes.Add(1) == write
				}
				ctx, interrupt := context.WithCancel(t.Context())
				r.faultOn(func(c faultystore.Call) (hit bool) {
					if hit = isTheOne(c); hit {
						interrupt()
					}
					return hit
				}, faultystore.FailAfter)
				_, res, err := r.tryRestore(ctx, m, mode)
				interrupt()
				if ended = writes.Load() < write; !ended {
					assert.ErrorIs(t, err, context.Canceled)
					assert.DeepEqual(t, r.bucket.Keys(), before)
					writes.Store(0)
					r.faultOn(isTheOne, faultystore.FailAfter)
					_, res, err = r.tryRestore(t.Context(), m, mode)
				}
				assert.Assert(t, err == nil && len(r.bucket.Keys()) > len(before), err)
				r.must(res.Objects.Discard(ctx, r.bucket))
				assert.DeepEqual(t, r.bucket.Keys(), before)
			}
		})
	}
}

func TestOS31_TheTimelineOfARestoreCountsOnlyOnceItsBrokerHasRun(t *testing.T) {
	r := newCopiesRig(t, 1)
	m := r.moment()
	r.later(state.Hour)
	restored := r.restored(m, func(req *restore.Request) { req.Home = "/srv/data" })
	choose := func(to time.Time) queend.ID {
		all, err := restore.Survey(t.Context(), r.bucket)
		assert.Assert(t, err == nil && len(all) == 2 && all[1].Owner.Directory == "/srv/data", "%+v, %v", all, err)
		chosen, err := restore.Choose(all, queend.ID{}, to)
		r.must(err)
		return chosen.Timeline
	}
	assert.Equal(t, choose(time.Time{}), m.timeline)
	later := restored.shipped("x")
	assert.Equal(t, choose(time.Time{}), later.timeline)
	assert.Equal(t, choose(m.time.Add(time.Minute)), m.timeline, "the restore had not been made yet")
}

// offloadSample is a directory of format 5 with offloaded messages, and its bucket. Later versions must open the one and
// restore the other. It has an object that is still a file, one that is adopted, one with purged messages, and one that is
// retired, some of them in a checkpoint and some only in the log.
const offloadSample = "testdata/buckets/2"

func writeOffloadSample(r *bucketRig) {
	r.offloaded("adopted", "a")
	r.ship()
	r = r.restored(r.moment(), takeOver)
	r.offloaded("file", "f")
	file := r.objectKeys()[1]
	r.settings("gone", "offloadAfterSeconds=60", "dedupWindowSeconds=60")
	r.pushTo("gone", "p", "g")
	r.offload()
	r.deleteQueue("gone")
	r.work(state.Hour)
	r.checkpointed(true)
	r.push("purged")
	r.later(state.Second)
	before := r.now
	r.offloaded("p", "b", "c")
	_, err := r.b.Admin.Purge(r.Context(), admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: new("p"), Before: &before})
	r.must(err)
	r.push("local")
	r.must(r.b.Shipper.Finish(r.Context()))

	settled(r.T, r.b)
	dir, bucket := copyDir(r.T, r.cfg.Dir), r.TempDir()
	r.must(os.RemoveAll(filepath.Join(dir, "cache")))
	name := filepath.Base(coldFiles(r.T, r.backedUp(r.b.Backup).dir)[1])
	r.must(errors.Join(os.Mkdir(filepath.Join(dir, "cold"), 0o700), os.WriteFile(filepath.Join(dir, "cold", name), r.bucket.Object(file), 0o600)))
	for _, key := range r.bucket.Keys() {
		r.must(objstore.NewDir(bucket).Put(r.Context(), key, r.bucket.Object(key)))
	}
	r.must(os.MkdirAll(offloadSample, 0o755))
	pack(r.T, filepath.Join(offloadSample, "directory.tar.gz"), dir)
	pack(r.T, filepath.Join(offloadSample, "bucket.tar.gz"), bucket)
	r.must(os.WriteFile(filepath.Join(offloadSample, "contents.txt"), []byte(strings.Join(r.messages(), "\n")+"\n"), 0o644))
}

func TestAKeptDirectoryWithOffloadedMessagesOpensAndItsBucketIsRestored(t *testing.T) {
	r := newOffloadRig(t)
	if _, err := os.Stat(offloadSample); errors.Is(err, os.ErrNotExist) && golden.FlagUpdate() {
		writeOffloadSample(r)
	}
	contents, err := os.ReadFile(filepath.Join(offloadSample, "contents.txt"))
	r.must(err)
	want := strings.Split(strings.TrimSpace(string(contents)), "\n")
	bucket, dir := objstore.NewDir(unpack(t, filepath.Join(offloadSample, "bucket.tar.gz"))), unpack(t, filepath.Join(offloadSample, "directory.tar.gz"))
	n, err := fsck.VerifyWith(t.Context(), dir, bucket, func(d fsck.Damage) { assert.Check(t, d.Moot, "%+v", d) })
	assert.Assert(t, err == nil && n == fsck.Objects{Read: 2}, "%+v, %v", n, err)
	r.close()
	r.cfg.Objects.Store = bucket
	r.later(5 * state.Day)
	kept := r.startOn(dir)
	assert.DeepEqual(t, kept.messages(), want)
	s := kept.b.Offloader.Status()
	assert.Assert(t, s.Objects == 4 && s.Runs == 3 && s.Files == 1 && len(s.Adopted) == 1, "%+v", s)

	all, err := restore.Survey(t.Context(), bucket)
	assert.Assert(t, err == nil && len(all) == 2, err)
	dir, _, err = restoreFrom(t, bucket, all[1].Timeline, time.Time{})
	r.must(err)
	kept.days(2)
	assert.Assert(t, len(kept.b.Offloader.Status().Kept.Marks) == 0, "it knows the mark in the bucket as its own")
	assert.DeepEqual(t, kept.messages(), want)
	assert.DeepEqual(t, r.startOn(dir).messages(), want)
}

func TestOS31_ATakeOverNamesEveryTimelineThatHasItsObjects(t *testing.T) {
	r := newCopiesRig(t, 1)
	first := r.b.Shipper.Status().Timeline
	r.close()
	r.must(os.Remove(r.cfg.Dir + "/OWNER"))
	r.open()
	r.work(state.Second)
	r.ship()
	m := r.moment()
	_, res, err := r.tryRestore(t.Context(), m, takeOver)
	r.must(err)
	assert.DeepEqual(t, res.Objects.Adopted, []queend.ID{first, m.timeline})
}
