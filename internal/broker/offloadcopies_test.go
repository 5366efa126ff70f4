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
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"
	"gotest.tools/v3/poll"

	"queend"
	"queend/internal/backup"
	"queend/internal/backup/fsck"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/faultystore"
)

// newCopiesRig returns a broker with a number of objects, each with two messages of p, and one local message after them.
// It offloads no more.
func newCopiesRig(t *testing.T, objects int) *bucketRig {
	r := newOffloadRig(t)
	for i := range objects {
		r.offloaded("p", fmt.Sprint("a", i), fmt.Sprint("b", i))
	}
	r.work(state.Hour) // frees the local copies
	r.options(func(o *state.Options) { o.OffloadAfterSeconds = 0 })
	r.push("local")
	r.ship()
	return r
}

func (r *rig) messages() []string { return messageLines(r.inventory()) }

// objectKeys returns the keys of the objects that the state knows, the oldest first.
func (r *bucketRig) objectKeys() (keys []string) {
	for o := range r.b.Engine.State.Objects.All() {
		keys = append(keys, store.ObjectKey(&o.ObjectInfo))
	}
	return keys
}

// backedUp returns the directory that a backup restores to, after checking its announced size.
func (r *bucketRig) backedUp(backup func(context.Context, store.BackupSink) error) *folder {
	r.Helper()
	to := &folder{dir: r.TempDir()}
	r.must(backup(r.Context(), to))
	size, err := datadir.Size(to.dir)
	assert.Assert(r, err == nil && size == to.moment.Bytes, "%d bytes, %v, %+v", size, err, to.moment)
	assert.DeepEqual(r, verified(r.T, to.dir), []fsck.Damage(nil))
	return to
}

// backupStopped is Broker.Backup for the closed directory.
func (r *bucketRig) backupStopped(ctx context.Context, to store.BackupSink) error {
	offloaded := fsck.Offloaded{Bucket: func() (objstore.Store, error) { return r.bucket, nil }}
	return fsck.BackupDir(ctx, r.cfg.Dir, offloaded, to, func(fsck.Damage) {})
}

// startWith is startOn with another bucket, or with none.
func (r *bucketRig) startWith(dir string, bucket *faultystore.Store) *bucketRig {
	like := *r.rig
	if like.cfg.Objects.Store = nil; bucket != nil {
		like.cfg.Objects.Store = bucket
	}
	return (&bucketRig{rig: &like, bucket: bucket, full: r.full}).startOn(dir)
}

func coldFiles(t *testing.T, dir string) []string { return byName(t, filepath.Join(dir, "cold")) }

func keysWith(bucket *faultystore.Store, part string) []string {
	return slices.DeleteFunc(bucket.Keys(), func(key string) bool { return !strings.Contains(key, part) })
}

func TestOS30_ABackupFileServesEverythingWithoutABucket(t *testing.T) {
	r := newCopiesRig(t, 2)
	want := r.messages()
	running := r.backedUp(r.b.Backup)
	r.close()
	for _, to := range []*folder{running, r.backedUp(r.backupStopped)} {
		assert.Equal(t, len(coldFiles(t, to.dir)), 2)
		restored := r.startWith(to.dir, nil)
		restored.days(2)
		restored.reopen()
		assert.DeepEqual(t, restored.messages(), want)
		assert.Equal(t, len(coldFiles(t, restored.backedUp(restored.b.Backup).dir)), 2)
		restored.pop(10).want("a0 b0 a1 b1 local")
		restored.purge(nil)
		restored.work(state.Second)
		restored.checkpointed(true) // syncs the log
		restored.work(state.Second)
		assert.Equal(t, len(coldFiles(t, to.dir)), 0)
	}
}

func TestOS30_TheFilesOfABackupMoveIntoTheBrokersOwnTimeline(t *testing.T) {
	for _, which := range []string{"same", "another"} {
		t.Run(which, func(t *testing.T) {
			source := newCopiesRig(t, 6) // more than one round uploads
			want, sourceID := source.messages(), source.b.Shipper.Status().Timeline.String()
			sourceKeys, bucket := keysWith(source.bucket, sourceID), source.bucket
			if which == "another" {
				bucket = faultystore.New()
			}
			r := source.startWith(source.backedUp(source.b.Backup).dir, bucket)
			r.fail(isCold)
			assert.ErrorIs(t, r.tryWork(0), faultystore.ErrInjected)
			r.fail(nil)
			var moments []moment
			for _, files := range []int{6, 2, 0} {
				assert.Equal(t, r.b.Offloader.Status().Files, files)
				r.must(r.b.Shipper.Finish(t.Context()))
				moments = append(moments, r.moment())
				r.reopen()
				r.work(state.Minute)
			}
			r.days(1)
			assert.Equal(t, len(coldFiles(t, r.cfg.Dir)), 0)
			assert.DeepEqual(t, r.messages(), want)
			assert.Equal(t, len(r.keys("cold/")), 6)
			assert.DeepEqual(t, keysWith(source.bucket, sourceID), sourceKeys)
			assert.Equal(t, len(keysWith(bucket, "/users/")), 0)

			for _, key := range sourceKeys {
				bucket.Remove(key)
			}
			for _, m := range append(moments, r.moment()) {
				r.restores(m).close()
			}
		})
	}
}

func TestOS30_ALocalOnlyBackupNeedsTheBucketAndAdopts(t *testing.T) {
	source := newCopiesRig(t, 2)
	source.fail(everyCall)
	to := source.backedUp(source.b.BackupLocal)
	source.fail(nil)
	assert.Assert(t, to.moment.ObjectsLeftOut == 2 && len(coldFiles(t, to.dir)) == 0)
	cfg := source.cfg
	cfg.Dir, cfg.Objects.Store = to.dir, nil
	_, err := Open(cfg)
	assert.ErrorContains(t, err, "QUEEN_OBJECT_URL is not set")

	heir, want := source.startOn(to.dir), source.messages()
	heir.work(state.Second)
	assert.Equal(t, len(source.keys("users/")), 1)
	source.purge(nil)
	source.days(12)
	assert.DeepEqual(t, heir.messages(), want)
}

func TestOS30_ABackupThatCannotReadAnObjectFailsAndNamesTheWayOut(t *testing.T) {
	for name, row := range map[string]struct {
		spoil      func(r *bucketRig, key string)
		lost, late bool
	}{
		"down":    {spoil: func(r *bucketRig, _ string) { r.fail(everyCall) }},
		"missing": {spoil: func(r *bucketRig, key string) { r.bucket.Remove(key) }, lost: true},
		"short":   {spoil: func(r *bucketRig, key string) { r.bucket.Set(key, []byte("queenseg")) }, lost: true},
		"damaged": {spoil: func(r *bucketRig, key string) { r.bucket.Damage(key) }, lost: true, late: true},
		"failing": {spoil: func(r *bucketRig, key string) { r.fail(func(c faultystore.Call) bool { return c.Key == key }) }, late: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCopiesRig(t, 2)
			row.spoil(r, r.objectKeys()[1])
			fails := func(backup func(context.Context, store.BackupSink) error, late bool) {
				t.Helper()
				to := &folder{dir: t.TempDir()}
				err := backup(t.Context(), to)
				assert.ErrorContains(t, err, "-local-only")
				assert.Equal(t, errors.Is(err, datadir.ErrDamaged), row.lost, "%v", err)
				assert.Equal(t, to.moment.LSN != 0, late)
			}
			fails(r.b.Backup, row.late)
			fails(r.b.Backup, row.late && !row.lost) // the loss is known by now
			assert.Equal(t, len(r.b.Store.Files.Damaged()), 0)
			r.close()
			fails(r.backupStopped, row.late)
		})
	}
}

func TestBackupDirNeverLeavesOffloadedMessagesOut(t *testing.T) {
	r := newCopiesRig(t, 1)
	r.close()
	to := &folder{dir: t.TempDir()}
	assert.ErrorContains(t, fsck.BackupDir(context.Background(), r.cfg.Dir, fsck.Offloaded{}, to, func(fsck.Damage) {}),
		"offloaded to a bucket")
	assert.Equal(t, len(byName(t, to.dir)), 0)
}

func TestOS30_ABackupOutlastsTheContextOfItsRequest(t *testing.T) {
	r := newCopiesRig(t, 1)
	ctx, cancel := context.WithCancel(t.Context())
	to := &folder{dir: t.TempDir(), begun: cancel}
	r.must(r.b.Backup(ctx, to))
	assert.Equal(t, len(coldFiles(t, to.dir)), 1)
}

func TestOS30_ADamagedObjectFileDoesNotEnterABase(t *testing.T) {
	source := newCopiesRig(t, 1)
	dir := source.backedUp(source.b.Backup).dir
	flip(t, coldFiles(t, dir)[0], 30)
	r := source.startWith(dir, faultystore.New())
	assert.ErrorContains(t, r.tryWork(0), "cold/")
	assert.Equal(t, len(r.keys("base/"))+len(r.coldKeys()), 0)
}

// coldDamage verifies the closed directory with a bucket, and returns the damage as text.
func (r *bucketRig) coldDamage(bucket objstore.Store) (n fsck.Objects, text string, err error) {
	n, err = fsck.VerifyWith(r.Context(), r.cfg.Dir, bucket, func(d fsck.Damage) {
		text += d.File + ": " + d.Text + "\n"
	})
	return n, text, err
}

func TestOS30_VerifyReadsTheObjectsAndNamesTheMessagesOfLostOnes(t *testing.T) {
	r := newCopiesRig(t, 4)
	keys := r.objectKeys()
	r.close()
	sound := func(bucket objstore.Store, want fsck.Objects) {
		t.Helper()
		n, text, err := r.coldDamage(bucket)
		assert.Assert(t, n == want && text == "" && err == nil, "%+v, %s, %v", n, text, err)
	}
	sound(nil, fsck.Objects{Unread: 4})
	var reads atomic.Int64
	r.faultOn(func(faultystore.Call) bool { return reads.Add(1) == 1 }, faultystore.FlipBit)
	sound(r.bucket, fsck.Objects{Read: 4})

	r.fail(everyCall)
	for want, bucket := range map[string]objstore.Store{"injected": r.bucket, "not their bucket": faultystore.New()} {
		_, text, err := r.coldDamage(bucket)
		assert.ErrorContains(t, err, want)
		assert.Assert(t, text == "" && !store.IsDamage(err))
	}
	r.fail(nil)

	r.bucket.Set(keys[3], r.bucket.Object(keys[0]))
	r.bucket.Remove(keys[1])
	damaged := r.bucket.Object(keys[2])
	damaged[30] ^= 1
	r.bucket.Set(keys[2], damaged)
	n, text, err := r.coldDamage(r.bucket)
	assert.Assert(t, n == fsck.Objects{Read: 4, Lost: 3} && err == nil && !strings.Contains(text, keys[0]), "%+v, %v", n, err)
	for i := 1; i < 4; i++ {
		assert.Assert(t, is.Contains(text, fmt.Sprintf(`%s: queue "q", partition "p", offsets %d to %d cannot be read`, keys[i], 2*i, 2*i+1)))
	}
}

func TestARepairOfTheLocalCopyOfOffloadedMessagesLosesNothing(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T, string){
		"damaged": func(t *testing.T, path string) { flip(t, path, 30) },
		"missing": func(t *testing.T, path string) { assert.NilError(t, os.Remove(path)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newOffloadRig(t)
			r.offloaded("p", "a", "b")
			r.push("c")
			want := r.messages()
			r.close()
			spoil(t, r.segmentWith("a"))
			assert.Assert(t, len(live(verified(t, r.cfg.Dir))) > 0)
			assert.DeepEqual(t, repaired(t, r.cfg.Dir).Losses, []string(nil))
			r.open()
			r.days(1)
			assert.DeepEqual(t, r.messages(), want)
		})
	}
}

// segmentWith returns the segment file of the closed directory that has a message.
func (r *rig) segmentWith(id string) (found string) {
	for _, path := range byName(r.T, filepath.Join(r.cfg.Dir, "segments")) {
		r.must(fsck.Dump(path, func(i fsck.Item) error {
			if slices.ContainsFunc(i.Fields, func(f fsck.Field) bool {
				return f.Name == "transactionId" && f.Value == id
			}) {
				found = path
			}
			return nil
		}))
	}
	assert.Assert(r, found != "", "no segment file has %q", id)
	return found
}

func TestARepairThatLosesLocalMessagesNamesTheOffloadedOnesBeforeThem(t *testing.T) {
	r := newCopiesRig(t, 1)
	r.close()
	flip(t, r.segmentWith("local"), 30)
	assert.Assert(t, is.Contains(repaired(t, r.cfg.Dir).Losses,
		`queue "q", partition "p": messages 0 to 2; those from 2 on are in a damaged run, those before it cannot stay without it`))
	r.open()
	assert.Equal(t, r.b.Offloader.Status().Runs, 0)
}

func TestARepairTakesADamagedOrMissingObjectFileOutOfService(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T, string){
		"damaged": func(t *testing.T, path string) { flip(t, path, 30) },
		"short":   func(t *testing.T, path string) { assert.NilError(t, os.Truncate(path, 100)) },
		"missing": func(t *testing.T, path string) { assert.NilError(t, os.Remove(path)) },
	} {
		t.Run(name, func(t *testing.T) {
			source := newCopiesRig(t, 3)
			r := source.startWith(source.backedUp(source.b.Backup).dir, faultystore.New())
			r.must(r.b.Shipper.ShipIfDue()) // it has a timeline now, and has uploaded no object
			r.close()
			file := coldFiles(t, r.cfg.Dir)[1]
			spoil(t, file)
			_, text, err := r.coldDamage(nil)
			r.must(err)
			assert.Assert(t, is.Contains(text, file+`: queue "q", partition "p", offsets 2 to 3 cannot be read`))
			assert.DeepEqual(t, repaired(t, r.cfg.Dir).Losses, []string{`queue "q", partition "p": messages 0 to 3, unless you copy cold/` +
				filepath.Base(file) + " from the backup file instead; those from 2 on are in a damaged run, those before it cannot stay without it"})
			r.open()
			r.push("new")
			r.flushed()
			assert.Assert(t, !state.IsObject(r.b.Engine.State.Catalog.LastFile), "the file in quarantine is no segment file")
			r.days(3)
			assert.Equal(t, len(coldFiles(t, r.cfg.Dir)), 0)
			r.pop(10).want("a2 b2 local new")
		})
	}
}

func TestARepairOfAnObjectFileThatIsUploadedLosesNothing(t *testing.T) {
	source := newCopiesRig(t, 1)
	r := source.startOn(source.backedUp(source.b.Backup).dir)
	file := coldFiles(t, r.cfg.Dir)[0]
	r.days(2)
	r.close()
	r.must(os.WriteFile(file, []byte("its deletion was interrupted"), 0o600))
	repair := repaired(t, r.cfg.Dir)
	assert.Assert(t, len(repair.Losses) == 0 && len(repair.Steps) == 1, "%+v", repair)
	r.open()
	assert.DeepEqual(t, r.messages(), source.messages())
}

func TestTheFilesOfADirectoryWithOffloadedMessagesAreDumped(t *testing.T) {
	r := newCopiesRig(t, 1)
	r.checkpointed(true)
	dir, kinds := r.backedUp(r.b.Backup).dir, map[string]int{}
	for path := range tree(t, dir) {
		for kind, n := range dumped(t, path) {
			kinds[kind] += n
		}
	}
	assert.Assert(t, kinds["objectSet"] > 0 && kinds["coldRunsSet"] > 0 && kinds["damage"] == 0, kinds)
	assert.DeepEqual(t, dumped(t, coldFiles(t, dir)[0]), map[string]int{"segment": 1, "run": 1, "message": 2})
}

func TestOS22_AMemberWhoseObjectsAreAllFilesNeedsNoBucket(t *testing.T) {
	r := newCopiesRig(t, 1)
	cfg, log := r.cfg, new(engine.StandingLog)
	cfg.Dir, cfg.Objects = r.backedUp(r.b.Backup).dir, engine.ObjectConfig{}
	r.must(ConvertToReplica(cfg, func(last queend.LSN) ReplicatedLog {
		log.Applied(last)
		return log
	}))
	member, err := OpenReplica(cfg, log, 0)
	r.must(err)
	assert.Check(t, member.Offloader.CheckIfDue())
	r.must(member.Close(t.Context()))
}

func TestOS31_ABackupFileWithOnlyUnusedObjectsLeavesThemToTheSource(t *testing.T) {
	source := newCopiesRig(t, 1)
	source.purge(nil)
	restored := source.startOn(source.backedUp(source.b.Backup).dir)
	restored.days(12)
	assert.Assert(t, restored.b.Offloader.Status().Objects == 0 && len(source.keys("cold/")) == 1)
	source.days(12)
	assert.Equal(t, len(source.coldKeys())+len(keysWith(source.bucket, "/users/")), 0)
}

// loseTimeline lets a copy of the broker win a fork, and begins a new timeline.
func (r *bucketRig) loseTimeline() {
	r.Helper()
	settled(r.T, r.b)
	r.startOn(copyDir(r.T, r.cfg.Dir)).shipped("of the copy")
	r.push("of the loser")
	assert.ErrorIs(r, r.b.Shipper.Finish(r.Context()), backup.ErrNotBackedUp)
	_, err := r.b.Shipper.NewTimeline(r.Context())
	r.must(err)
}

// whileOwnerIsRead runs a job, and calls during while that reads OWNER, which is a pipe for this one read.
func (r *bucketRig) whileOwnerIsRead(job func() error, during func()) {
	r.Helper()
	path := filepath.Join(r.cfg.Dir, "OWNER")
	owner, err := os.ReadFile(path)
	r.must(errors.Join(err, os.Remove(path), syscall.Mkfifo(path, 0o600)))
	done := make(chan error, 1)
	go func() { done <- job() }()
	var pipe *os.File
	poll.WaitOn(r, func(poll.LogT) poll.Result {
		pipe, err = os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0) // fails until it has a reader
		return poll.Compare(is.Nil(err))
	}, poll.WithDelay(time.Millisecond))
	defer func() {
		_, err := pipe.Write(owner)
		assert.Check(r, errors.Join(err, pipe.Close(), <-done))
	}()
	r.must(errors.Join(os.Remove(path), os.WriteFile(path, owner, 0o600)))
	during()
}

func TestOS30_AnUploadedFileStaysIfANewTimelineBeginsBeforeItIsRetired(t *testing.T) {
	source := newCopiesRig(t, 1)
	r := source.startWith(source.backedUp(source.b.Backup).dir, faultystore.New())
	r.must(r.b.Shipper.ShipIfDue())
	var old []string
	r.whileOwnerIsRead(r.b.Offloader.RunIfDue, func() { // between the upload and the retirement
		old = r.keys("cold/")
		r.loseTimeline()
	})
	assert.Equal(t, len(old), 1)
	assert.Equal(t, r.b.Offloader.Status().Files, 1)

	r.bucket.Remove(old[0]) // as the winner may, because the object is not adopted
	r.days(1)
	assert.Equal(t, r.b.Offloader.Status().Files, 0)
	r.pop(2).want("a0 b0")
}

func TestOS31_AnUploadGetsNoRunsIfANewTimelineHasBegunMeanwhile(t *testing.T) {
	r := newOffloadRig(t)
	r.push("a")
	r.flushed()
	var forked atomic.Bool
	r.faultOn(func(c faultystore.Call) bool {
		if isColdRead(c) && !forked.Swap(true) {
			r.loseTimeline()
		}
		return false
	}, faultystore.None)
	assert.Check(t, is.ErrorContains(r.tryWork(2*state.Day), "a new timeline has begun"))
	r.work(state.Minute)
	assert.Assert(t, r.b.Offloader.Status().Runs > 0)
	r.close()
	assert.DeepEqual(t, verified(t, r.cfg.Dir), []fsck.Damage(nil))
}

func TestOS32_ABrokerWhoseBucketIsLostGoesOnWithAnother(t *testing.T) {
	r := newCopiesRig(t, 2)
	r.close()
	lost := *r.rig
	lost.cfg.Objects.Store = objstore.NewDir(filepath.Join(t.TempDir(), "missing"))
	between := (&bucketRig{rig: &lost}).startOn(r.cfg.Dir)
	between.purge(nil)
	between.close()
	moved := r.startWith(r.cfg.Dir, faultystore.New())
	moved.days(12)
	moved.restores(moved.shipped("new"))
	assert.Equal(t, moved.b.Offloader.Status().Objects, 0)
}

func TestOS31_TheMarksThatAnOperatorMayDeleteLeaveTheOldTimelineAdopted(t *testing.T) {
	source := newCopiesRig(t, 1)
	backup := source.backedUp(source.b.BackupLocal).dir
	gone, heir := source.startOn(copyDir(t, backup)), source.startOn(backup)
	gone.work(state.Second)
	heir.work(state.Hour)
	assert.Equal(t, len(source.keys("users/")), 2)
	for _, mark := range heir.b.Offloader.Status().Kept.Marks {
		for _, key := range keysWith(source.bucket, mark) {
			source.bucket.Remove(key)
		}
	}
	left := source.keys("users/")
	assert.Assert(t, len(left) == 1 && strings.HasSuffix(left[0], heir.b.Shipper.Status().Timeline.String()), left)
}

func TestOS31_TheOriginalNamesItsOwnMarkAsSoonAsItLeavesIt(t *testing.T) {
	source := newCopiesRig(t, 1)
	source.startOn(source.backedUp(source.b.BackupLocal).dir).work(state.Second)
	source.work(state.Hour)
	assert.Equal(t, len(source.keys("users/")), 2)
	assert.Equal(t, len(source.b.Offloader.Status().Kept.Marks), 2,
		"the one that is left out would keep the objects too")
}
