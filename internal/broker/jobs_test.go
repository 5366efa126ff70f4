package broker

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// jobStatus returns what Health says of a job.
func (r *rig) jobStatus(j engine.TaskKind) engine.TaskStatus {
	return r.b.Telemetry.Health().Jobs[j-engine.TaskFlush]
}

// hide makes every access below dir fail, even for root, until restore is called.
func (r *rig) hide(dir string) (restore func()) {
	r.Helper()
	r.b.Store.Files.Close()
	r.must(os.Rename(dir, dir+".away"))
	r.must(os.WriteFile(dir, nil, 0o600))
	return func() {
		r.must(os.Remove(dir))
		r.must(os.Rename(dir+".away", dir))
	}
}

func TestAFailedJobIsReportedUntilItsRetrySucceeds(t *testing.T) {
	names := newRig(t).b.Telemetry.Health().Jobs
	for _, c := range []struct {
		job  engine.TaskKind
		fail func(r *rig) (restore func()) // makes the job due, and the disk fail
	}{
		{engine.TaskFlush, func(r *rig) func() {
			r.push("a")
			r.later(r.b.Engine.Config.SealAgeSeconds * state.Second)
			return r.hide(filepath.Join(r.cfg.Dir, "segments"))
		}},
		{engine.TaskMerge, func(r *rig) func() {
			for _, id := range series("m", store.MergeFan) {
				r.push(id)
				r.flushed()
			}
			return r.hide(filepath.Join(r.cfg.Dir, "segments"))
		}},
		{engine.TaskCheckpoint, func(r *rig) func() {
			r.b.Engine.Config.CheckpointBytes = 1
			r.push("a")
			restore := r.hide(filepath.Join(r.cfg.Dir, "checkpoints"))
			return func() {
				restore()
				r.b.Engine.Config.CheckpointBytes = 1 << 30 // only the failure makes it due now
			}
		}},
		{engine.TaskCleanup, func(r *rig) func() {
			r.checkpointed(true)
			oldest := r.b.Store.Checkpointer.Chains()[0].Files[0].Path
			r.checkpointed(true)
			r.must(os.Remove(oldest))
			r.must(os.MkdirAll(filepath.Join(oldest, "busy"), 0o700))
			if err := r.b.Store.Checkpointer.Run(true, false); err == nil {
				r.Fatal("the oldest checkpoint was deleted")
			}
			return func() { r.must(os.Remove(filepath.Join(oldest, "busy"))) }
		}},
		{engine.TaskRetention, func(r *rig) func() {
			r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 60 })
			r.push("a")
			r.later(50 * state.Second)
			r.push("b")
			r.reopen()
			r.later(11 * state.Second)
			return r.hide(filepath.Join(r.cfg.Dir, "segments"))
		}},
		{engine.TaskDelete, func(r *rig) func() {
			r.push("a")
			r.flushed()
			_, err := r.b.Admin.DeleteQueue(r.Context(), state.DefaultTenant, "q")
			r.must(err)
			r.must(r.b.Store.Merger.RunIfDue())
			r.must(r.b.Engine.AwaitSynced(r.b.Engine.Log.Last()))
			return r.hide(filepath.Join(r.cfg.Dir, "segments"))
		}},
		{engine.TaskSpool, func(r *rig) func() {
			r.maintenance(true)
			r.spoolTo("q", "p", "a")
			r.maintenance(false)
			r.reopen()
			return r.hide(filepath.Join(r.cfg.Dir, "segments"))
		}},
		{engine.TaskHistory, func(r *rig) func() {
			r.cfg.HistoryDays = 1
			r.reopen()
			r.push("a")
			r.reopen()
			restore := r.hide(filepath.Join(r.cfg.Dir, "segments"))
			r.b.Telemetry.InitHistory()
			return restore
		}},
		{engine.TaskDiskCheck, func(r *rig) func() {
			before := r.b.Engine.Config.StatDisk
			r.b.Engine.Config.StatDisk = func(string) (uint64, uint64, error) { return 0, 0, syscall.EIO }
			return func() { r.b.Engine.Config.StatDisk = before }
		}},
	} {
		t.Run(names[c.job-engine.TaskFlush].Name, func(t *testing.T) {
			var logged bytes.Buffer
			r := newRig(t, func(c *engine.Config) { c.Log = slog.New(slog.NewTextHandler(&logged, nil)) })
			restore := c.fail(r)
			err := errors.Join(r.b.Maintain(), r.b.Producer.DrainSpool())
			failed := r.jobStatus(c.job)
			if h := r.b.Telemetry.Health(); failed.Error == "" || failed.Failures == 0 || !h.Degraded() {
				t.Errorf("after a round that returned %v: %+v", err, failed)
			}
			if !strings.Contains(logged.String(), `level=ERROR msg="storage: `+failed.Name+" failed") {
				t.Errorf("the log says:\n%s", &logged)
			}
			restore()
			r.later(engine.RetryAfter + state.Second)
			r.must(errors.Join(r.b.Maintain(), r.b.Producer.DrainSpool()))
			if h := r.b.Telemetry.Health(); h.Degraded() || r.jobStatus(c.job).Failures != failed.Failures {
				t.Errorf("after the repair: %+v", h.Jobs)
			}
		})
	}
}

func TestAnUnreadableCheckpointIsNotCalledDamage(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.close()
	base := byName(t, filepath.Join(r.cfg.Dir, "checkpoints"))[0]
	r.must(os.Remove(base))
	r.must(os.Mkdir(base, 0o700)) // reading it fails with EISDIR
	if _, err := Open(r.cfg); !errors.Is(err, syscall.EISDIR) || errors.Is(err, datadir.ErrDamaged) {
		t.Errorf("Open: %v", err)
	}
}
