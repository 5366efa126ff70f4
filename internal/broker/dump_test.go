package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/golden"

	"queend/internal/backup/fsck"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// dumped counts the items of a file by kind.
func dumped(t *testing.T, path string) map[string]int {
	t.Helper()
	kinds := map[string]int{}
	if err := fsck.Dump(path, func(i fsck.Item) error {
		kinds[i.Kind]++
		return nil
	}); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return kinds
}

// everyFile lists the files of a closed directory with something in each.
func everyFile(t *testing.T) (files []string) {
	t.Helper()
	c := newClock()
	dir, _ := storedWorld(t, c)
	b := openTest(t, testConfig(dir, c))
	if _, err := b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "q", Partition: "p", Payload: []byte("1")}}); err != nil {
		t.Fatal(err)
	}
	if err := b.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"FORMAT", "wal/clean", "wal/*/*", "checkpoints/*", "segments/*"} {
		names, err := filepath.Glob(filepath.Join(dir, part))
		if err != nil || len(names) == 0 {
			t.Fatalf("%s: %v, %v", part, names, err)
		}
		files = append(files, names...)
	}
	return files
}

func TestEveryKindOfFileCanBeDumped(t *testing.T) {
	all := map[string]int{}
	for _, path := range everyFile(t) {
		kinds := dumped(t, path)
		if kinds["damage"] != 0 {
			t.Errorf("%s: %v", path, kinds)
		}
		for kind, n := range kinds {
			all[kind] += n
		}
	}
	for _, kind := range []string{
		"format", "closed", "group", "record", "pushed", "rowSet", "message", "checkpoint", "queueSet", "partition",
		"deadLetter", "numbers", "end", "segment", "run",
	} {
		if all[kind] == 0 {
			t.Errorf("no %s anywhere: %v", kind, all)
		}
	}
}

func TestADumpShowsDamageAndGoesOn(t *testing.T) {
	for _, path := range everyFile(t) {
		st, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if st.Size() < 300 {
			continue
		}
		whole := dumped(t, path)
		flip(t, path, st.Size()/2)
		kinds := dumped(t, path)
		if kinds["damage"] == 0 || len(whole) > 1 && whole["group"] != 1 && len(kinds) < 2 {
			t.Errorf("%s: %v, whole it was %v", path, kinds, whole)
		}
	}
}

func TestADumpOfAnotherFileIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "other")
	if err := os.WriteFile(path, []byte("just a text, longer than the head of a record in a log of any kind"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := fsck.Dump(path, func(fsck.Item) error { return nil }); !errors.Is(err, fsck.ErrUnknownFile) {
		t.Fatal(err)
	}
}

// Scripts read the output of queend dump, so the names in it must not follow the names
// in the code. Package fsck has the same test for every kind of event.
func TestDumpOfTheSampleDirectoryNeverChanges(t *testing.T) {
	dir := unpack(t, filepath.Join(formats, "1", "killed.tar.gz"))
	var got strings.Builder
	for _, part := range []string{"FORMAT", "wal/*/*", "checkpoints/*", "segments/*"} {
		paths, err := filepath.Glob(filepath.Join(dir, part))
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s: %v, %v", part, paths, err)
		}
		for _, path := range paths {
			fmt.Fprintln(&got, strings.TrimPrefix(path, dir))
			if err := fsck.Dump(path, func(i fsck.Item) error {
				fmt.Fprintf(&got, "\t%d %s %q\n", i.Offset, i.Kind, fmt.Sprint(i.Fields))
				return nil
			}); err != nil {
				t.Fatal(err)
			}
		}
	}
	golden.Assert(t, got.String(), "dump.golden")
}
