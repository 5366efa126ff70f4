package broker

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"

	"queend"
	"queend/internal/backup"
	"queend/internal/engine"
	"queend/test/faultystore"
)

// logsTo makes a broker write its warnings and errors to a buffer, and gives its stop ample time.
func logsTo(logged *bytes.Buffer) func(*engine.Config) {
	return func(c *engine.Config) {
		c.Log = slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
		c.Objects.StopTime = time.Minute
	}
}

func TestAStopMendsWhatNoCheckHasFoundYetOS8(t *testing.T) {
	for _, folder := range []string{"base/", "file/", "log/"} {
		for name, before := range map[string]func(*rig){"running": func(*rig) {}, "just started": (*rig).reopen} {
			t.Run(folder+name, func(t *testing.T) {
				var logged bytes.Buffer
				r := newBucketRig(t, logsTo(&logged))
				for _, id := range []string{"a", "b", "c"} {
					r.shipped(id)
				}
				before(r.rig)
				keys := r.keys(folder)
				r.bucket.Remove(keys[max(len(keys)-2, 0)])
				assert.NilError(t, r.stop())
				assert.Check(t, is.Contains(logged.String(), "lifecycle rule"))
				dir, _, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
				r.must(err)
				r.startOn(dir).pop(3).want("a b c")
			})
		}
	}
}

func TestAStopSaysWhatItCouldNotMendOS8(t *testing.T) {
	wants := map[string]string{"file/": "keep the data directory", "cold/": "1 object with offloaded messages"}
	for folder, want := range wants {
		t.Run(folder, func(t *testing.T) {
			var logged bytes.Buffer
			r := newOffloadRig(t, logsTo(&logged))
			r.offloaded("p", "a")
			r.ship()
			for _, key := range r.keys(folder) {
				r.bucket.Remove(key)
			}
			r.fail(func(c faultystore.Call) bool { return c.Op == faultystore.Put })
			err := r.stop()
			assert.ErrorIs(t, err, backup.ErrNotBackedUp)
			assert.ErrorContains(t, err, want)
		})
	}
}

func TestAStopFailsIfTheBucketLacksWritesOS8(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.fail(everyCall)
	r.push("b")
	assert.ErrorIs(t, r.stop(), backup.ErrNotBackedUp)
	r.fail(nil)
	r.open()
	r.push("c")
	assert.NilError(t, r.stop())
	r.resumed().pop(3).want("a b c")
}

func TestTheLoserOfAForkDoesNotStopWellOS8(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.startOn(copyDir(t, r.cfg.Dir)).shipped("b")
	r.push("c")
	assert.ErrorIs(t, r.stop(), backup.ErrNotBackedUp)
}

func TestAStopWhoseCheckTakesTooLongDoesNotWarnOS8(t *testing.T) {
	var logged bytes.Buffer
	r := newBucketRig(t, logsTo(&logged), func(c *engine.Config) { c.Objects.StopTime = 2 * time.Second })
	r.shipped("a")
	keys, listed := r.keys("base/"), false
	r.bucket.SetHook(func(ctx context.Context, c faultystore.Call) faultystore.Fault {
		if c.Op == faultystore.List && strings.Contains(c.Key, "/file/") {
			listed = true
			<-ctx.Done()
			return faultystore.FailBefore
		}
		return faultystore.None
	})
	assert.NilError(t, r.b.Shipper.Finish(t.Context()))
	assert.Assert(t, listed)
	assert.Equal(t, logged.String(), "")
	assert.DeepEqual(t, r.keys("base/"), keys)
	r.fail(nil)
}

func TestWhatWasDeletedDuringTheDowntimeIsReportedOS39(t *testing.T) {
	for _, folder := range []string{"nothing", "OWNER", "base/", "log/", ""} {
		t.Run(folder, func(t *testing.T) {
			var logged bytes.Buffer
			r := newBucketRig(t, logsTo(&logged))
			r.shipped("a")
			r.ship()
			keys := r.keys(folder)
			if folder == "log/" {
				keys = keys[len(keys)-1:]
			}
			r.close()
			for _, key := range keys {
				r.bucket.Remove(key)
			}
			r.open()
			r.work(0)
			r.ship()
			assert.Assert(t, r.isGreen(), "%+v", r.b.Shipper.Status())
			assert.Equal(t, strings.Contains(logged.String(), "lifecycle rule"), len(keys) > 0, logged.String())
			for _, job := range r.b.Engine.Tasks.Statuses() {
				assert.Equal(t, job.Failures > 0, job.Name == "backup_check" && len(keys) > 0, job.Name)
			}
			r.restores(r.shipped("b"))
		})
	}
}

func TestARestoreNamesTheBaseThatIsMissingAfterAGapOS37(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.shipped("b")
	r.bucket.Remove(r.keys("log/")[1])
	r.work(checkEvery)
	r.ship()
	r.bucket.Remove(r.keys("base/")[1])
	_, _, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	assert.ErrorContains(t, err, "or lost in the bucket")
	assert.ErrorContains(t, err, "no base")
}
