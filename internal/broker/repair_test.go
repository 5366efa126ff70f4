package broker

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"queend/internal/backup/fsck"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/test/harness"
)

// tree is what a directory holds, by path, without LOCK.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		files[path] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// repaired repairs a directory and checks that it is whole then, and that the
// dry run had changed nothing.
func repaired(t *testing.T, dir string) *fsck.Repair {
	t.Helper()
	before := tree(t, dir)
	planned, err := fsck.RepairDir(dir, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	after := tree(t, dir)
	for path := range before {
		if before[path] != after[path] {
			t.Fatalf("the dry run changed %s", path)
		}
	}
	if len(before) != len(after) {
		t.Fatal("the dry run made or removed files")
	}
	r, err := fsck.RepairDir(dir, true, nil)
	if err != nil {
		t.Fatalf("%v\nsteps: %q", err, planned.Steps)
	}
	if !slices.Equal(r.Steps, planned.Steps) || !slices.Equal(r.Losses, planned.Losses) {
		t.Fatalf("planned %q %q, done %q %q", planned.Steps, planned.Losses, r.Steps, r.Losses)
	}
	if left := live(verified(t, dir)); len(left) != 0 {
		t.Fatalf("after %q: %+v", r.Steps, left)
	}
	return r
}

func TestRepairOfAHealthyDirectoryDoesNothing(t *testing.T) {
	dir, _ := storedWorld(t, newClock())
	if r := repaired(t, dir); len(r.Steps) != 0 || len(r.Losses) != 0 {
		t.Fatalf("%+v", r)
	}
}

// After a random bit flip, the repaired directory verifies, starts, and is unchanged unless the
// repair reported a loss. If no repair is known, nothing changes.
func TestRepairLosesOnlyWhatItSays(t *testing.T) {
	harness.SkipUnderRace(t)
	skipIfShort(t)
	t.Parallel()
	c := newClock()
	dir, want := storedWorld(t, c)
	var names []string
	for path := range tree(t, dir) {
		if rel, err := filepath.Rel(dir, path); err == nil && rel != "LOCK" {
			names = append(names, rel)
		}
	}
	slices.Sort(names)
	r := rand.New(rand.NewPCG(7, 7))
	repairs, losses := 0, 0
	for range 60 {
		copied := copyDir(t, dir)
		name := names[r.IntN(len(names))]
		st, err := os.Stat(filepath.Join(copied, name))
		if err != nil || st.Size() == 0 {
			continue
		}
		flip(t, filepath.Join(copied, name), r.Int64N(st.Size()))
		before := tree(t, copied)
		if _, err := fsck.RepairDir(copied, false, nil); errors.Is(err, fsck.ErrNoRepair) {
			if _, err := fsck.RepairDir(copied, true, nil); !errors.Is(err, fsck.ErrNoRepair) ||
				len(tree(t, copied)) != len(before) {
				t.Fatalf("%s: %v", name, err)
			}
			continue
		}
		done := repaired(t, copied)
		b := openTest(t, testConfig(copied, c))
		// Without steps the bytes are those of a write that was never answered.
		if len(done.Steps) > 0 && len(done.Losses) == 0 {
			sameDump(t, "after the repair of "+name, want, dump(t, b))
		}
		kill(t, b)
		repairs++
		losses += len(done.Losses)
	}
	if repairs < 20 || losses < 5 {
		t.Fatalf("only %d repairs with %d losses", repairs, losses)
	}
}

func TestRepairTakesDamagedRunsOutOfService(t *testing.T) {
	for _, how := range []string{"bit", "missing", "trailer"} {
		r := newRig(t)
		r.push("a", "b", "c")
		r.flushed()
		r.push("d")
		r.pushTo("q", "other", "x")
		r.flushed()
		r.close()
		path := filepath.Join(r.cfg.Dir, "segments", "00000000000000000001.seg")
		switch how {
		case "bit":
			flip(t, path, 30)
		case "missing":
			r.must(os.Remove(path))
		case "trailer":
			flip(t, path, -5)
		}
		done := repaired(t, r.cfg.Dir)
		if len(done.Losses) != 1 || done.Losses[0] != `queue "q", partition "p": messages 0 to 2` {
			t.Fatalf("%s: %q", how, done.Losses)
		}
		r.open()
		var got []string
		for _, m := range r.popReq().Messages {
			got = append(got, string(m.TxnID))
		}
		slices.Sort(got)
		if !slices.Equal(got, []string{"d", "x"}) {
			t.Fatalf("%s: %v", how, got)
		}
		if kept := byName(t, filepath.Join(r.cfg.Dir, "quarantine")); how != "missing" && !slices.ContainsFunc(kept, func(s string) bool {
			return strings.HasPrefix(filepath.Base(s), filepath.Base(path))
		}) {
			t.Fatalf("%s: quarantine has %v", how, kept)
		}
		r.close()
	}
}

func TestRepairCutsADamagedLogAndCountsWhatFollows(t *testing.T) {
	r := newRig(t)
	for _, id := range []string{"a", "b", "c", "d"} {
		r.push(id)
		r.must(r.b.Engine.AwaitAll(t.Context()))
	}
	kill(t, r.b)
	r.b = nil
	path := newestLog(t, r.cfg.Dir)
	at := groupOf(t, path, `"b"`)
	flip(t, path, at+60)
	done := repaired(t, r.cfg.Dir)
	if len(done.Losses) != 1 || !strings.Contains(done.Losses[0], "3 in all; 2 of them can be read") {
		t.Fatalf("%q", done.Losses)
	}
	r.open()
	if m := r.popReq().Messages; len(m) != 1 || string(m[0].TxnID) != "a" {
		t.Fatalf("%+v", m)
	}
	r.push("e")
}

func TestRepairSaysThatAMissingEndOfTheLogMayHaveHeldRecords(t *testing.T) {
	// kill closes the log, so the mark of an orderly stop is among its files.
	for how, unknown := range map[string]bool{"wal": true, "wal/*": true, "wal/0*": false} {
		r := newRig(t)
		r.push("a")
		r.reopen()
		r.push("b")
		r.must(r.b.Engine.AwaitAll(t.Context()))
		kill(t, r.b)
		r.b = nil
		names, err := filepath.Glob(filepath.Join(r.cfg.Dir, how))
		r.must(err)
		for _, name := range names {
			r.must(os.RemoveAll(name))
		}
		losses := strings.Join(repaired(t, r.cfg.Dir).Losses, "\n")
		if losses == "" || strings.Contains(losses, "the end of the log is missing") != unknown {
			t.Errorf("%s: %q", how, losses)
		}
	}
}

func TestAStartWarnsOfALogGenerationThatHasLostItsFiles(t *testing.T) {
	var logged strings.Builder
	r := newRig(t, func(c *engine.Config) {
		c.Log = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
	r.push("a")
	r.reopen()
	kill(t, r.b)
	r.must(os.Remove(newestLog(t, r.cfg.Dir)))
	r.open()
	r.close()
	if !strings.Contains(logged.String(), "the newest generation had no readable record") {
		t.Fatal(logged.String())
	}
}

func TestVerifyAndRepairCallInternalQueuesByTheirPurpose(t *testing.T) {
	r := historyRig(t, withHistory(90))
	r.push("a")
	r.audit("purge")
	r.trace("p", "a", "{}")
	r.reopen() // a stop stores the traffic of the current minute
	r.flushed()
	r.close()
	for _, name := range byName(t, filepath.Join(r.cfg.Dir, "segments")) {
		flip(t, name, -5)
	}
	damages := ""
	for _, d := range verified(t, r.cfg.Dir) {
		damages += d.Text + "\n"
	}
	for _, text := range []string{damages, strings.Join(repaired(t, r.cfg.Dir).Losses, "\n")} {
		for _, want := range []string{"traces", "traffic history", "audit trail"} {
			if !strings.Contains(text, want) || strings.Contains(text, `\x00`) {
				t.Errorf("want %q, and no internal name: %s", want, text)
			}
		}
	}
}

// newestLog is the last file of the log.
func newestLog(t *testing.T, dir string) string {
	t.Helper()
	names := byName(t, filepath.Join(dir, "wal", "*"))
	return names[len(names)-1]
}

// groupOf is where the group with a payload begins.
func groupOf(t *testing.T, path, payload string) (at int64) {
	t.Helper()
	if err := fsck.Dump(path, func(i fsck.Item) error {
		if i.Kind == "message" && i.Fields[len(i.Fields)-1].Value == payload {
			at = i.Offset
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if at == 0 {
		t.Fatalf("%s is not in %s", payload, path)
	}
	return at
}

func TestRepairRefusesWhenNothingFits(t *testing.T) {
	dir, _ := storedWorld(t, newClock())
	for _, path := range byName(t, filepath.Join(dir, "checkpoints")) {
		flip(t, path, -40)
	}
	before := tree(t, dir)
	for _, write := range []bool{false, true} {
		if _, err := fsck.RepairDir(dir, write, nil); !errors.Is(err, fsck.ErrNoRepair) {
			t.Fatal(err)
		}
	}
	for path, data := range tree(t, dir) {
		if before[path] != data {
			t.Fatalf("%s changed", path)
		}
	}
}

func TestRepairSetsASpoiledFormatAside(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.close()
	r.must(os.WriteFile(filepath.Join(r.cfg.Dir, "FORMAT"), []byte("spoiled"), 0o600))
	if done := repaired(t, r.cfg.Dir); len(done.Losses) != 0 {
		t.Fatalf("%+v", done)
	}
	r.open()
}

func TestRepairRefusesADirectoryInUse(t *testing.T) {
	r := newRig(t)
	if _, err := fsck.RepairDir(r.cfg.Dir, true, nil); !errors.Is(err, datadir.ErrLocked) {
		t.Fatal(err)
	}
}
