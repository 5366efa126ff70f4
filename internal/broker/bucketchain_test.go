package broker

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup"
	"queend/internal/backup/restore"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/test/faultystore"
)

// automatic returns the automatic restore of a directory, whose waits pass on the rig's clock.
func (r *bucketRig) automatic(dir string) *restore.Automatic {
	return &restore.Automatic{
		Bucket: r.bucket, Dir: dir, Interval: 10 * time.Second, Log: slog.New(slog.DiscardHandler),
		Now:      func() time.Time { return time.UnixMicro(r.now) },
		Sleep:    func(d time.Duration) { r.now += d.Microseconds() },
		Progress: func(string) {},
	}
}

// resumed starts a broker that has restored the backup by itself.
func (r *bucketRig) resumed() *bucketRig {
	r.Helper()
	dir := r.TempDir()
	r.must(r.automatic(dir).Run(r.Context()))
	return r.startOn(dir)
}

// chosen returns the timeline that a restore chooses.
func (r *bucketRig) chosen() (queend.ID, error) {
	all, err := restore.Survey(r.Context(), r.bucket)
	r.must(err)
	h, err := restore.Choose(all, queend.ID{}, time.Time{})
	if err != nil {
		return queend.ID{}, err
	}
	return h.Timeline, nil
}

func (r *bucketRig) wantNewest(m moment) {
	r.Helper()
	id, err := r.chosen()
	r.must(err)
	assert.Equal(r, id, m.timeline)
}

func (r *bucketRig) wantFork() {
	r.Helper()
	_, err := r.chosen()
	assert.ErrorIs(r, err, restore.ErrAmbiguous)
}

func TestOS35_EveryMomentOfAChainWithoutBasesIsRestored(t *testing.T) {
	r := newCopiesRig(t, 1)
	moments := []moment{r.shipped("first")}
	for i, next := range []func() *bucketRig{
		func() *bucketRig { return r.resumed() },
		func() *bucketRig { return r.restored(r.moment()) },
		func() *bucketRig { return r.restored(r.moment(), takeOver) },
		func() *bucketRig { return r.resumed() },
	} {
		r = next()
		r.later(state.Minute)
		r.push(fmt.Sprint("before its timeline ", i))
		r.fail(everyCall) // or the stop would make a base
		r.reopen()
		r.fail(nil)
		moments = append(moments, r.shipped(fmt.Sprint("a", i)), r.shipped(fmt.Sprint("b", i)))
		assert.Equal(t, len(r.keys("base/")), 0)
	}
	for _, m := range moments {
		for _, id := range []queend.ID{{}, moments[len(moments)-1].timeline} {
			dir, res, err := restoreFrom(t, r.bucket.Clone(), id, m.time)
			assert.Assert(t, err == nil && res.Digest == m.digest, "%s: %v", dir, err)
		}
	}
	assert.DeepEqual(t, r.resumed().messages(), r.messages())
}

func TestOS35_ARestoreOfAnEarlierMomentIsAForkUnlessItTakesOver(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	early := r.moment()
	r.later(state.Second)
	r.shipped("in the same object")
	r.restored(early).shipped("x")
	r.wantFork()
	heir := r.restored(early, takeOver)
	r.wantFork() // the heir has no record yet
	m := heir.shipped("y")
	r.wantNewest(m)
	assert.DeepEqual(t, heir.resumed().messages(), m.messages())
	r.shipped("the first broker has not gone after all")
	r.wantFork()
}

func TestOS35_TwoChildrenWithRecordsAreAFork(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	one, other := r.resumed(), r.resumed()
	r.wantNewest(one.shipped("b"))
	other.shipped("c")
	r.wantFork()
}

func TestOS35_ABackupFileContinuesATimelineOnlyIfItHasAllItsRecords(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.push("not shipped")
	child := r.startWith(r.backedUp(r.b.Backup).dir, nil)
	child.later(state.Hour)
	for _, id := range series("without a bucket", 5) {
		child.push(id)
	}
	child.close()
	child = r.startOn(child.cfg.Dir)
	child.now += state.Hour
	m := child.shipped("b")
	_, _, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	assert.ErrorContains(t, err, "first base is not complete")
	assert.ErrorIs(t, child.automatic(t.TempDir()).Run(t.Context()), timeline.ErrDamaged)
	child.work(0)
	r.wantNewest(m)
	r.shipped("c") // it has fewer records than the child had when its timeline began
	r.wantFork()
}

func TestOS35_TimelinesWithoutAnOriginAreAmbiguous(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	child := r.resumed()
	child.work(state.Second)
	child.forgetOrigin()
	r.wantFork()
}

// forgetOrigin makes the OWNER that of version 0.3.0.
func (r *bucketRig) forgetOrigin() {
	key := r.keys("OWNER")[0]
	var owner map[string]any
	line, _, _ := strings.Cut(string(r.bucket.Object(key)), "\n")
	r.must(json.Unmarshal([]byte(line), &owner))
	delete(owner, "origin")
	text, err := json.Marshal(owner)
	r.must(err)
	r.bucket.Set(key, sealed(string(text)))
}

func sealed(text string) []byte {
	return fmt.Appendf(nil, "%s\n%08x\n", text, crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

// unreadableBucket answers the reads outside one timeline in its own way.
type unreadableBucket struct {
	objstore.Store
	except string
	answer func() ([]byte, error)
	reads  atomic.Int64
}

func (u *unreadableBucket) GetRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if strings.HasPrefix(key, u.except) {
		return u.Store.GetRange(ctx, key, offset, length)
	}
	u.reads.Add(1)
	return u.answer()
}

func TestOS35_UnreadableObjectsOfOtherTimelinesBlockNothing(t *testing.T) {
	for name, answer := range map[string]func() ([]byte, error){
		"archived": func() ([]byte, error) { return nil, objstore.ErrArchived },
		"denied":   func() ([]byte, error) { return nil, objstore.ErrDenied },
		"later":    func() ([]byte, error) { return sealed(`{"version":2}`), nil },
	} {
		t.Run(name, func(t *testing.T) {
			r := newBucketRig(t)
			for _, id := range series("m", 2) {
				r.shipped(id)
				r = r.resumed()
				r.work(state.Second)
			}
			m := r.shipped("last")
			bucket := &unreadableBucket{Store: r.bucket, except: m.timeline.String(), answer: answer}
			for _, id := range []queend.ID{{}, m.timeline} {
				_, res, err := restoreFrom(t, bucket, id, time.Time{})
				assert.Assert(t, err == nil && res.Digest == m.digest, err)
			}
			assert.Assert(t, bucket.reads.Load() <= 16, "%d reads, so some were repeated", bucket.reads.Load())
		})
	}
}

func TestOS39_AForkThatOnlyADeniedReadHasSuggestedIsForgotten(t *testing.T) {
	old := newBucketRig(t)
	old.shipped("a")
	r := old.resumed()
	r.work(state.Second)
	denied := &unreadableBucket{
		Store: r.bucket, except: "none", answer: func() ([]byte, error) { return nil, objstore.ErrDenied },
	}
	var rivals restore.Rivals
	own := r.b.Shipper.Status().Timeline
	found, err := rivals.Find(t.Context(), timeline.Timeline{Store: denied, ID: own})
	assert.Assert(t, err == nil && len(found) == 1, err)
	found, err = rivals.Find(t.Context(), timeline.Timeline{Store: r.bucket, ID: own})
	assert.Assert(t, err == nil && len(found) == 0, err)
}

func TestOS36_ANewBrokerThatIsLostBeforeItsFirstBaseIsRestored(t *testing.T) {
	t.Parallel()
	r := &bucketRig{bucket: faultystore.New()}
	r.rig = newRig(t, func(c *engine.Config) { c.Objects.Store, c.Objects.URL = r.bucket, "test://" })
	r.options(func(o *state.Options) { o.OffloadAfterSeconds = 60 }) // which raises the format
	r.push("before the timeline")
	r.flushed()
	for _, id := range series("m", 3) {
		m := r.shipped(id)
		assert.Equal(t, len(r.keys("base/")), 0)
		r.restores(m)
		r = r.resumed()
		assert.DeepEqual(t, r.messages(), m.messages())
	}
}

func TestOS36_ABrokerDoesNotStartEmptyBesideWhatIsLeftOfABackup(t *testing.T) {
	const firstLog = "log/00000000000000000001"
	for name, lost := range map[string][]string{
		"the manifests": {"base/", firstLog}, "the parts": {"file/"}, "all but the parts": {"base/", "log/", "OWNER"},
		"all but the later log": {"base/", "file/", "OWNER", firstLog},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBucketRig(t)
			r.shipped("a")
			for _, folder := range lost {
				for _, key := range r.keys(folder) {
					r.bucket.Remove(key)
				}
			}
			dir := t.TempDir()
			assert.ErrorIs(t, r.automatic(dir).Run(t.Context()), timeline.ErrDamaged)
			assert.DeepEqual(t, namesIn(t, dir), []string{"LOCK"})
		})
	}
}

func namesIn(t *testing.T, dir string) (names []string) {
	entries, err := os.ReadDir(dir)
	assert.NilError(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestOS36_AWriteDuringTheRestoreIsNotLost(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.now += state.Hour // so it is not watched
	a, m := r.automatic(t.TempDir()), moment{}
	a.Progress = func(progress string) {
		if m.lsn == 0 && strings.HasPrefix(progress, "verifying") {
			m = r.shipped("b")
		}
	}
	r.must(a.Run(t.Context()))
	assert.DeepEqual(t, r.startOn(a.Dir).messages(), m.messages())
}

func TestOS36_OnlyARecentBackupIsWatched(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	waited := func() int64 {
		began := r.now
		r.must(r.automatic(t.TempDir()).Run(t.Context()))
		return r.now - began
	}
	assert.Assert(t, waited() > 10*state.Second)
	r.now += 2 * state.Minute
	assert.Equal(t, waited(), int64(0))
}

func TestOS36_AKillWhileTheFilesAreMovedIsHarmless(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.flushed()
	m, whole := r.shipped("b"), t.TempDir()
	r.must(r.automatic(whole).Run(t.Context()))
	names := slices.DeleteFunc(namesIn(t, whole), func(name string) bool { return name == "LOCK" || name == "FORMAT" })
	names = append(names, "FORMAT")
	r.fail(everyCall)
	for moved := range len(names) + 1 {
		dir := copyDir(t, whole)
		staging := filepath.Join(dir, datadir.Restoring, "verified")
		r.must(os.MkdirAll(staging, 0o700))
		for _, name := range names[moved:] {
			r.must(os.Rename(filepath.Join(dir, name), filepath.Join(staging, name)))
		}
		if moved < len(names) {
			assert.ErrorIs(t, datadir.CheckFormat(dir), datadir.ErrDamaged,
				"without the setting it must not start empty")
		}
		r.must(r.automatic(dir).Run(t.Context()))
		assert.DeepEqual(t, namesIn(t, dir), namesIn(t, whole))
		assert.DeepEqual(t, r.startOn(dir).messages(), m.messages())
	}
}

// killer ends the goroutine that logs a text, before it is written.
type killer struct{ text string }

func (k killer) Write(line []byte) (int, error) {
	if strings.Contains(string(line), k.text) {
		runtime.Goexit()
	}
	return len(line), nil
}

func TestOS36_TheStartAfterAKillStillSaysWhatTheRestoreReaches(t *testing.T) {
	r := newBucketRig(t)
	m, dir := r.shipped("a"), t.TempDir()
	_, res, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	r.must(err)
	r.pass(state.Minute)
	var killed sync.WaitGroup
	killed.Go(func() {
		a := r.automatic(dir)
		a.Log = slog.New(slog.NewTextHandler(killer{"reaches="}, nil))
		t.Error("it has not said that: ", a.Run(t.Context()))
	})
	killed.Wait()
	for _, isFirst := range []bool{true, false} {
		var logged strings.Builder
		a := r.automatic(dir)
		a.Log = slog.New(slog.NewTextHandler(&logged, nil))
		r.must(a.Run(t.Context()))
		says := strings.Contains(logged.String(), "reaches="+restore.Format(res.Time))
		assert.Equal(t, says, isFirst, logged.String())
	}
	assert.DeepEqual(t, r.startOn(dir).messages(), m.messages())
}

func TestOS36_OnlyADirectoryWithoutDataIsRestored(t *testing.T) {
	r := newBucketRig(t)
	m, volume := r.shipped("a"), t.TempDir()
	for _, name := range []string{"lost+found", "segments", "checkpoints"} { // as after a first start that was killed
		r.must(os.Mkdir(filepath.Join(volume, name), 0o700))
	}
	owner, err := os.ReadFile(filepath.Join(r.cfg.Dir, "OWNER"))
	r.must(err)
	r.must(os.WriteFile(filepath.Join(volume, "OWNER"), owner, 0o600))
	r.must(r.automatic(volume).Run(t.Context()))
	next := r.startOn(volume)
	assert.DeepEqual(t, next.messages(), m.messages())
	assert.Assert(t, next.shipped("b").timeline != m.timeline)
	assert.ErrorIs(t, r.automatic(volume).Run(t.Context()), datadir.ErrLocked)

	next.close()
	r.fail(everyCall)
	r.must(r.automatic(volume).Run(t.Context()))
	r.must(os.Remove(filepath.Join(volume, "FORMAT")))
	before := namesIn(t, volume)
	assert.ErrorIs(t, r.automatic(volume).Run(t.Context()), datadir.ErrDamaged)
	assert.DeepEqual(t, namesIn(t, volume), before)
}

func TestOS36_ABrokerWithOtherDataDoesNotForkTheBackup(t *testing.T) {
	r := newBucketRig(t)
	m := r.shipped("a")
	other := r.startOn(t.TempDir())
	other.push("b")
	assert.ErrorContains(t, other.tryWork(state.Second), "a prefix of its own")
	assert.Equal(t, other.b.Shipper.Status().PassedOver, m.timeline)
	assert.ErrorIs(t, other.stop(), backup.ErrNotBackedUp)
	r.wantNewest(m)
}

func TestOS36_AResumedBrokerDeletesTheObjectsThatItHasAdopted(t *testing.T) {
	r := newCopiesRig(t, 2)
	for range 3 {
		r.resumed().close() // it is lost before its first record
		r = r.resumed()
		r.work(state.Second)
	}
	wantAdopted := func(folders int) {
		t.Helper()
		all, err := restore.Survey(t.Context(), r.bucket)
		r.must(err)
		assert.Check(t, len(slices.DeleteFunc(all, func(h restore.History) bool { return !h.Adopted })) == folders)
		assert.Check(t, len(r.b.Offloader.Status().Adopted) == folders)
	}
	assert.Equal(t, len(r.coldKeys()), 2)
	wantAdopted(1)
	r.purge(nil)
	r.days(12)
	assert.Equal(t, len(r.coldKeys()), 0)
	wantAdopted(0)
}

func TestOS31_AFolderWithTheMarkOfAnotherHeirCountsAsAdopted(t *testing.T) {
	middle := newCopiesRig(t, 1).resumed()
	middle.work(state.Second)
	heirs := []*bucketRig{middle.resumed(), middle.resumed()}
	for _, heir := range heirs {
		heir.work(state.Second)
	}
	adopted := heirs[1].b.Offloader.Status().Adopted
	assert.Assert(t, slices.Contains(adopted, middle.b.Shipper.Status().Timeline), "only its marks protect the objects")
}

func TestOS36_TheLogSaysWhyAnAutomaticRestoreWaits(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	var logged strings.Builder
	a, beforeWait := r.automatic(t.TempDir()), ""
	a.Log = slog.New(slog.NewTextHandler(&logged, nil))
	a.Sleep = func(time.Duration) { beforeWait = logged.String() }
	r.must(a.Run(t.Context()))
	assert.Assert(t, strings.Contains(beforeWait, "whether the old broker still writes"), beforeWait)
}
