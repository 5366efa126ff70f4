package log

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/wal"
)

func TestAutoIsDirectOnlyWhenEveryCommitIsSynced(t *testing.T) {
	only(t, WriterDirect)
	for mode, want := range map[SyncMode]Writer{SyncAlways: WriterDirect, SyncInterval: WriterTidwall, SyncNever: WriterTidwall} {
		d := newDisk(t)
		d.c.Writer, d.c.Sync, d.c.SyncInterval = WriterAuto, mode, time.Hour
		if l, _ := d.open(t); l.Writer() != want {
			t.Errorf("mode %d has the %v writer", mode, l.Writer())
		}
	}
}

// withoutDirectIO makes the first write fail as it does on a file system without direct I/O.
func (d *disk) withoutDirectIO() {
	refusal := errNoDirect
	d.c.hook = func(step, _ string) (err error) {
		if step == "write" {
			err, refusal = refusal, nil
		}
		return err
	}
}

func TestAFileSystemWithoutDirectIO(t *testing.T) {
	only(t, WriterDirect)
	d := newDisk(t)
	l, _ := d.open(t)
	add(t, l, 3)
	d = d.crash(t)
	d.c.SparesAhead = 2

	before := readTree(t, d.root)
	d.withoutDirectIO()
	if _, _, err := d.tryOpen(t); !errors.Is(err, ErrWriter) || !strings.Contains(err.Error(), "direct I/O is not supported") {
		t.Fatalf("the direct writer: %v", err)
	}
	if !equalTrees(before, readTree(t, d.root)) {
		t.Fatal("the refused start changed the directory")
	}

	d.c.Writer = WriterAuto
	d.withoutDirectIO()
	l, rec := d.open(t)
	add(t, l, 2*manyGroups)
	if l.Writer() != WriterTidwall || rec.Last != 3 || len(d.spareFiles(t)) != 0 {
		t.Fatalf("the %v writer, %+v, spares %q", l.Writer(), rec, d.spareFiles(t))
	}
}

// The library can read a closed generation of either writer, and finds one group in each entry.
func TestBothWritersProduceALogOfTheLibrary(t *testing.T) {
	d := newDisk(t)
	d.c.SegmentBytes = 300
	l, _ := d.open(t)
	const groups = 20
	for i := range groups {
		addGroup(t, l, 1+i%3)
	}
	must(t, l.Close())

	lib, err := wal.Open(filepath.Join(d.c.Dir, numberName(1)), &wal.Options{AllowEmpty: true})
	must(t, err)
	defer lib.Close() //nolint:errcheck // only read from
	if last, err := lib.LastIndex(); err != nil || last != 1+groups {
		t.Fatalf("the library finds %d entries: %v", last, err)
	}
	for i, g := range d.groups(t) {
		entry, err := lib.Read(uint64(i + 2))
		must(t, err)
		h, body, err := decodeGroup(entry)
		if err != nil || h.first != g.First || !bytes.Contains(body, record(g.Last)) {
			t.Fatalf("entry %d: %+v, %v", i+2, h, err)
		}
	}
}

// The tidwall writer must know when the library creates a file, in order to sync its name.
func TestEverySegmentIsKnownBeforeItIsWritten(t *testing.T) {
	for size := 50; size < 400; size += 7 {
		d := newDisk(t)
		d.c.SegmentBytes, d.c.Sync = size, SyncNever
		synced := map[string]bool{}
		d.c.hook = func(step, path string) error {
			if step != "syncdir" && step != "write" {
				return nil
			}
			dir := path
			if step == "write" {
				dir = filepath.Dir(path)
			}
			names, err := os.ReadDir(dir)
			for _, name := range names {
				if step == "syncdir" && !name.IsDir() {
					synced[name.Name()] = true
				}
			}
			if step == "write" && err == nil {
				if newest := names[len(names)-1].Name(); newest != filepath.Base(path) || !synced[newest] {
					t.Errorf("size %d: write to %s, the newest file is %s, synced: %v", size, path, newest, synced)
				}
			}
			return err
		}
		l, _ := d.open(t)
		add(t, l, 6)
		must(t, l.Close())
	}
}
