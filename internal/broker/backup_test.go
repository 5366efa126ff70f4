package broker

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"queend"
	"queend/internal/engine"
	"queend/internal/store"
)

// folder is a sink that writes into a directory.
type folder struct {
	dir    string
	moment store.Moment
	begun  func()
}

func (f *folder) Begin(m store.Moment) error {
	f.moment = m
	if f.begun != nil {
		f.begun()
	}
	return nil
}

func (f *folder) Add(name string, size int64, r io.Reader) error {
	path := filepath.Join(f.dir, filepath.FromSlash(name))
	data, err := io.ReadAll(r)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	return errors.Join(err, os.WriteFile(path, data, 0o600))
}

// The state and the files keep changing while the backup is sent.
func TestALiveBackupIsTheStateAtItsMoment(t *testing.T) {
	c := newClock()
	b := openTest(t, testConfig(t.TempDir(), c))
	w := &world{b: b, r: rand.New(rand.NewPCG(9, 9))}
	for range 3 {
		w.acts(150)
		want := ""
		to := &folder{dir: t.TempDir()}
		var lsn queend.LSN
		to.begun = func() {
			want, lsn = dump(t, b), b.Engine.Log.Last()
			w.acts(150)
			for range 3 {
				if err := b.Store.Checkpointer.Run(true, true); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := b.Backup(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		if to.moment.LSN != lsn {
			t.Fatalf("backup through %d, it was %d", to.moment.LSN, lsn)
		}
		if got := verified(t, to.dir); len(got) != 0 {
			t.Fatalf("%+v", got)
		}
		restored := openTest(t, testConfig(to.dir, c))
		sameDump(t, "restored", want, dump(t, restored))
		kill(t, restored)
	}
	if _, err := os.Stat(filepath.Join(b.Engine.Config.Dir, "backup.tmp")); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the copied log is left: %v", err)
	}
	if b.Store.Files.Pinned() != 0 {
		t.Fatalf("pinned: %v", b.Store.Files.Pinned())
	}
	kill(t, b)
}

func TestOnlyOneLiveBackupRunsAtATime(t *testing.T) {
	r := newRig(t)
	r.push("a")
	to := &folder{dir: t.TempDir()}
	to.begun = func() { r.wantCode(r.b.Backup(t.Context(), to), engine.CodeRetry) }
	r.must(r.b.Backup(t.Context(), to))
}

func TestALiveBackupHasTheSpool(t *testing.T) {
	r := newRig(t)
	r.maintenance(true)
	r.spoolTo("q", "p", "a", "b")
	to := &folder{dir: t.TempDir()}
	r.must(r.b.Backup(t.Context(), to))
	restored := newRig(t, func(c *engine.Config) { c.Dir = to.dir })
	restored.maintenance(false)
	restored.must(restored.b.Producer.DrainSpool())
	restored.pop(10).want("a b")
}

// broken is a sink that fails at its first file.
type broken struct{}

var errSink = errors.New("the sink is full")

func (broken) Begin(store.Moment) error           { return nil }
func (broken) Add(string, int64, io.Reader) error { return errSink }

func TestABrokenBackupHoldsNothing(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.flushed()
	if err := r.b.Backup(t.Context(), broken{}); !errors.Is(err, errSink) {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(r.cfg.Dir, "backup.tmp")); r.b.Store.Files.Pinned() != 0 || !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("pinned %v, %v", r.b.Store.Files.Pinned(), err)
	}
	r.must(r.b.Backup(t.Context(), &folder{dir: t.TempDir()}))
}
