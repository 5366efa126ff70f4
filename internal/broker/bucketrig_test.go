package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup/fsck"
	"queend/internal/backup/restore"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/faultystore"
)

// bucketRig is a rig with a continuous backup.
type bucketRig struct {
	*rig
	bucket *faultystore.Store
	full   *atomic.Bool // the disk
}

// newBucketRig returns a broker whose first base is complete.
func newBucketRig(t *testing.T, change ...func(*engine.Config)) *bucketRig {
	t.Parallel()
	r := &bucketRig{bucket: faultystore.New(), full: new(atomic.Bool)}
	r.rig = newRig(t, append(change, func(c *engine.Config) {
		c.Objects.Store, c.Objects.URL = r.bucket, "test://"
		c.StatDisk = func(dir string) (used, total uint64, err error) {
			if r.full.Load() {
				return 99 << 30, 100 << 30, nil
			}
			return emptyDisk(dir)
		}
	})...)
	r.work(0)
	return r
}

// work lets time pass, and then does the background work, which must succeed.
func (r *bucketRig) work(d int64) {
	r.Helper()
	r.must(r.tryWork(d))
}

func (r *bucketRig) tryWork(d int64) error {
	r.pass(d)
	return r.b.Maintain()
}

// ship lets an interval pass, and the longest pause after a failure.
func (r *bucketRig) ship() {
	r.Helper()
	r.work(30 * state.Second)
	assert.Equal(r, r.b.Shipper.Status().Lag, int64(0))
}

// fail makes the calls fail for which a condition holds. nil ends that.
func (r *bucketRig) fail(when func(faultystore.Call) bool) {
	r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		if when != nil && when(c) {
			return faultystore.FailBefore
		}
		return faultystore.None
	})
}

func everyCall(faultystore.Call) bool { return true }

// keys returns those in a folder of the broker's timeline.
func (r *bucketRig) keys(folder string) []string {
	prefix := r.b.Shipper.Status().Timeline.String() + "/" + folder
	return slices.DeleteFunc(r.bucket.Keys(), func(key string) bool { return !strings.HasPrefix(key, prefix) })
}

// startOn opens another directory with the same bucket and time.
func (r *bucketRig) startOn(dir string) *bucketRig {
	other := &bucketRig{bucket: r.bucket, full: r.full}
	other.rig = newRig(r.T, func(c *engine.Config) {
		now := c.Now
		*c = r.cfg
		c.Dir, c.Now, c.Wall, c.Rand, c.Objects.Store = r.TempDir(), now, nil, rand.New(rand.NewPCG(r.cfg.Rand.Uint64(), 0)), nil
	})
	other.close()
	other.cfg.Dir, other.cfg.Objects, other.now = dir, r.cfg.Objects, r.now
	other.open()
	return other
}

// moment is a state that a restore must give again.
type moment struct {
	timeline  queend.ID
	time      time.Time
	lsn       queend.LSN
	digest    Digest
	inventory []string
}

func (r *bucketRig) moment() moment {
	r.Helper()
	s := r.b.Engine.State
	m := moment{timeline: r.b.Shipper.Status().Timeline, time: time.UnixMicro(s.Clock.Wall(s.LastTimestamp)), inventory: restorable(r.inventory())}
	var err error
	m.lsn, m.digest, err = r.b.Digest(r.Context())
	r.must(err)
	return m
}

// restorable leaves out the rows that a restore changes, and the spool, which the kept buckets lack.
func restorable(inventory []string) []string {
	for i, line := range inventory {
		inventory[i], _, _ = strings.Cut(line, ", spooled ")
	}
	return slices.DeleteFunc(inventory, func(line string) bool {
		return strings.Contains(line, `"\x00backup"`) || strings.HasPrefix(line, "last version ")
	})
}

// restoreFrom restores a moment of a timeline into a new directory.
func restoreFrom(t *testing.T, bucket objstore.Store, timeline queend.ID, to time.Time) (dir string, res restore.Result, err error) {
	t.Helper()
	all, err := restore.Survey(t.Context(), bucket)
	assert.NilError(t, err)
	history, err := restore.Choose(all, timeline, to)
	if err != nil {
		return "", res, err
	}
	dir = t.TempDir()
	if res, err = restore.Run(t.Context(), restore.Request{Bucket: bucket, History: history, To: to, Dir: dir, Now: time.Now}); err == nil {
		assert.DeepEqual(t, verified(t, dir), []fsck.Damage(nil))
	}
	return dir, res, err
}

// restores checks that a restore gives a moment, and returns the restored broker.
func (r *bucketRig) restores(m moment) *bucketRig {
	r.Helper()
	dir, res, err := restoreFrom(r.T, r.bucket, m.timeline, m.time)
	r.must(err)
	assert.Equal(r, res.LSN, m.lsn)
	assert.Equal(r, res.Digest, m.digest)
	assert.Assert(r, res.Time.Equal(m.time))
	restored := r.startOn(dir)
	assert.DeepEqual(r, restorable(restored.inventory()), m.inventory)
	return restored
}

// reachesOnly checks that a restore to a time is refused, and that it names an earlier moment.
func (r *bucketRig) reachesOnly(to time.Time, cause string, last moment) {
	r.Helper()
	_, _, err := restoreFrom(r.T, r.bucket, last.timeline, to)
	assert.ErrorContains(r, err, cause)
	unreachable, ok := errors.AsType[*restore.Unreachable](err)
	assert.Assert(r, ok && unreachable.Last.Equal(last.time), "%v, want %v", err, last.time)
	r.restores(last)
}

// shipped pushes a message, ships it and returns the moment of the last record in the bucket.
func (r *bucketRig) shipped(id string) moment {
	r.Helper()
	r.push(id)
	r.later(30 * state.Second)
	r.must(r.b.Shipper.ShipIfDue())
	return r.moment()
}

// pushLarge pushes messages of one MiB.
func (r *bucketRig) pushLarge(n int) {
	for range n {
		r.pushItems([]produce.PushItem{{Queue: "q", Partition: "p", Payload: fmt.Appendf(nil, "%q", strings.Repeat("x", 1<<20))}})
	}
	settled(r.T, r.b)
}
