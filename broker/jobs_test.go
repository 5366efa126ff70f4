package broker

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"queend"
	"queend/segment"
)

// jobStatus returns what Health says of a job.
func (r *rig) jobStatus(j job) JobStatus { return r.b.Health().Jobs[j] }

// hide makes every access below dir fail, even for root, until restore is called.
func (r *rig) hide(dir string) (restore func()) {
	r.Helper()
	r.b.store.files.close()
	r.must(os.Rename(dir, dir+".away"))
	r.must(os.WriteFile(dir, nil, 0o600))
	return func() {
		r.must(os.Remove(dir))
		r.must(os.Rename(dir+".away", dir))
	}
}

func TestAFailedJobIsReportedUntilItsRetrySucceeds(t *testing.T) {
	for _, c := range []struct {
		job  job
		fail func(r *rig) (restore func()) // makes the job due, and the disk fail
	}{
		{jobFlush, func(r *rig) func() {
			r.push("a")
			r.later(r.b.engine.cfg.SealAgeSeconds * Second)
			return r.hide(r.b.store.dir.segments())
		}},
		{jobMerge, func(r *rig) func() {
			for _, id := range series("m", mergeFan) {
				r.push(id)
				r.flushed()
			}
			return r.hide(r.b.store.dir.segments())
		}},
		{jobCheckpoint, func(r *rig) func() {
			r.b.engine.cfg.CheckpointBytes = 1
			r.push("a")
			restore := r.hide(r.b.store.dir.checkpoints())
			return func() {
				restore()
				r.b.engine.cfg.CheckpointBytes = 1 << 30 // only the failure makes it due now
			}
		}},
		{jobCleanup, func(r *rig) func() {
			r.checkpointed(true)
			oldest := r.b.store.checkpoints.chains[0].files[0].path
			r.checkpointed(true)
			r.must(os.Remove(oldest))
			r.must(os.MkdirAll(filepath.Join(oldest, "busy"), 0o700))
			if err := r.b.store.checkpoint(true, false); err == nil {
				r.Fatal("the oldest checkpoint was deleted")
			}
			return func() { r.must(os.Remove(filepath.Join(oldest, "busy"))) }
		}},
		{jobRetention, func(r *rig) func() {
			r.options(func(o *Options) { o.MaxWaitTimeSeconds = 60 })
			r.push("a")
			r.later(50 * Second)
			r.push("b")
			r.reopen()
			r.later(11 * Second)
			return r.hide(r.b.store.dir.segments())
		}},
		{jobDelete, func(r *rig) func() {
			r.push("a")
			r.flushed()
			_, err := r.b.DeleteQueue(r.Context(), DefaultTenant, "q")
			r.must(err)
			r.must(r.b.store.mergeIfDue())
			r.must(r.b.engine.awaitSynced(r.b.engine.log.Last()))
			return r.hide(r.b.store.dir.segments())
		}},
		{jobSpool, func(r *rig) func() {
			r.maintenance(true)
			r.spoolTo("q", "p", "a")
			r.maintenance(false)
			return r.hide(r.b.spool.dir)
		}},
		{jobHistory, func(r *rig) func() {
			r.cfg.HistoryDays = 1
			r.reopen()
			r.push("a")
			r.reopen()
			restore := r.hide(r.b.store.dir.segments())
			r.b.telemetry.initHistory()
			return restore
		}},
		{jobDiskCheck, func(r *rig) func() {
			before := r.b.engine.cfg.StatDisk
			r.b.engine.cfg.StatDisk = func(string) (uint64, uint64, error) { return 0, 0, syscall.EIO }
			return func() { r.b.engine.cfg.StatDisk = before }
		}},
	} {
		t.Run(jobNames[c.job], func(t *testing.T) {
			var logged bytes.Buffer
			r := newRig(t, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&logged, nil)) })
			restore := c.fail(r)
			err := errors.Join(r.b.Maintain(), r.b.DrainSpool())
			failed := r.jobStatus(c.job)
			if h := r.b.Health(); failed.Error == "" || failed.Failures == 0 || !h.Degraded() {
				t.Errorf("after a round that returned %v: %+v", err, failed)
			}
			if !strings.Contains(logged.String(), `level=ERROR msg="storage: `+failed.Name+" failed") {
				t.Errorf("the log says:\n%s", &logged)
			}
			restore()
			r.later(retryAfter)
			r.must(errors.Join(r.b.Maintain(), r.b.DrainSpool()))
			if h := r.b.Health(); h.Degraded() || h.Jobs[c.job].Failures != failed.Failures {
				t.Errorf("after the repair: %+v", h.Jobs)
			}
		})
	}
}

func TestAFailedFlushLeavesNoFiles(t *testing.T) {
	r := newRig(t)
	_, err := r.b.Push(r.Context(), DefaultTenant, nil, []PushItem{
		{Queue: "q", Partition: "large", Payload: bytes.Repeat([]byte("1"), ownFileBytes)},
		{Queue: "q", Partition: "small", Payload: []byte("1")},
	})
	r.must(err)
	// The large partition gets file 1. Every attempt at the shared file finds its name taken.
	for id := range queend.FileID(writeTries) {
		r.must(os.Mkdir(r.b.store.dir.segment(id+2), 0o700))
	}
	if _, err := r.b.store.flush(); !errors.Is(err, os.ErrExist) {
		t.Fatalf("flush: %v", err)
	}
	if _, err := os.Stat(r.b.store.dir.segment(1)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the file of the failed flush: %v", err)
	}
	if got := r.jobStatus(jobFlush).Failures; got != writeTries {
		t.Errorf("%d failures were counted, want %d", got, writeTries)
	}
}

// A spool file is deleted once it has been read to its end, and damaged records
// are set aside. A read error must be taken for neither.
func TestASpoolReadErrorIsNeitherTheEndNorDamage(t *testing.T) {
	record := spoolRecord(nil, DefaultTenant, "q", "", &segment.Message{Payload: []byte("1")})
	file := slices.Concat(record, record)
	for good := range len(file) {
		in := io.MultiReader(bytes.NewReader(file[:good]), iotest.ErrReader(syscall.EIO))
		r := &spoolReader{in: bufio.NewReader(in), size: int64(len(file))}
		var err error
		for err == nil {
			_, _, err = r.next()
		}
		if !errors.Is(err, syscall.EIO) || errors.Is(err, errSpoolDamaged) {
			t.Fatalf("a read error after %d bytes: %v", good, err)
		}
	}
}

// A base whose directory sync failed can survive beside the chain that went on
// without it.
func TestDeltasExtendTheNewestStateAndNotAFailedBase(t *testing.T) {
	r := newRig(t, func(c *Config) { c.CheckpointBytes = 64 << 10 })
	for _, name := range series("queue", 50) {
		r.pushTo(name, "p", "a") // a base that is worth deltas
	}
	r.checkpointed(true)
	r.b.store.checkpoints.serial++
	serial := r.b.store.checkpoints.serial
	_, err := r.b.store.writeCheckpoint(checkpointHeader{serial: serial, base: serial})
	r.must(err)
	r.b.engine.locked(func() { r.b.engine.state.endSnapshot(false) })
	r.push("b")
	r.reopen()
	r.reopen()
	r.pop(1).want("b")
}

func TestAnUnreadableCheckpointIsNotCalledDamage(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.close()
	base := byName(t, filepath.Join(r.cfg.Dir, "checkpoints"))[0]
	r.must(os.Remove(base))
	r.must(os.Mkdir(base, 0o700)) // reading it fails with EISDIR
	if _, err := Open(r.cfg); !errors.Is(err, syscall.EISDIR) || errors.Is(err, ErrDamaged) {
		t.Errorf("Open: %v", err)
	}
}
