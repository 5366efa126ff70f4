package log

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"queend"
)

func readableDisk(t *testing.T) disk {
	d := newDisk(t)
	d.c.Readable, d.c.Sync, d.c.SegmentBytes = true, SyncNever, 4*spanBytes
	return d
}

// readsFrom checks that ReadFrom gives exactly the records from one LSN through the last.
func readsFrom(t *testing.T, l *Log, from queend.LSN) {
	t.Helper()
	next := from
	must(t, l.ReadFrom(from, func(lsn queend.LSN, rec []byte) bool {
		if lsn != next || !bytes.Equal(rec, record(lsn)) {
			t.Fatalf("read %q as LSN %d, want LSN %d", rec, lsn, next)
		}
		next++
		return true
	}))
	if next != l.Last()+1 {
		t.Fatalf("reading from %d ended before %d, but the last LSN is %d", from, next, l.Last())
	}
}

func readOne(l *Log, lsn queend.LSN) error {
	return l.ReadFrom(lsn, func(queend.LSN, []byte) bool { return false })
}

func TestReadFromFindsRecordsInGroupsOfAnySize(t *testing.T) {
	d := readableDisk(t)
	l, _ := d.open(t)
	for i, size := range []int{1, 3, 20_000, 1, 3000, 3000, 3000, 2, 30_000, 5, 1} {
		addGroup(t, l, size)
		if i%5 == 4 {
			l.Roll()
		}
	}
	check := func(l *Log) {
		for from := queend.LSN(1); from <= l.Last(); from += 4999 {
			readsFrom(t, l, from)
		}
		readsFrom(t, l, l.Last())
		readsFrom(t, l, l.Last()+1)
		for _, s := range l.spans.spans {
			if s.length > spanBytes {
				t.Fatalf("reading LSN %d takes %d bytes", s.first, s.length)
			}
		}
	}
	check(l)
	must(t, l.Close())
	l, _ = d.open(t)
	check(l)
}

func TestReadFromUsesTheCopiesThatOpenMade(t *testing.T) {
	d := readableDisk(t)
	d.c.Sync = SyncAlways
	l, _ := d.open(t)
	add(t, l, 5)
	d = d.crash(t)
	d.c.Readable = true
	l, rec := d.open(t)
	if rec.Copied != 1 {
		t.Fatalf("copied %d records, want the last one", rec.Copied)
	}
	add(t, l, 2)
	readsFrom(t, l, 1)
	must(t, l.DropThrough(4))
	readsFrom(t, l, 5)
	if err := readOne(l, 4); !errors.Is(err, ErrDropped) {
		t.Fatalf("reading a dropped record: %v", err)
	}
}

func TestReadFromOffersOnlyDurableRecords(t *testing.T) {
	d := readableDisk(t)
	d.c.Sync = SyncAlways
	var l *Log
	syncs := 0
	d.c.hook = func(step, _ string) error {
		if step != "sync" || l == nil || l.Durable() == l.Last() {
			return nil
		}
		syncs++
		return l.ReadFrom(1, func(lsn queend.LSN, _ []byte) bool {
			if lsn == l.Last() {
				t.Errorf("read LSN %d before its sync", lsn)
			}
			return true
		})
	}
	l, _ = d.open(t)
	add(t, l, 3)
	if syncs != 3 {
		t.Fatalf("read during %d syncs, want 3", syncs)
	}
}

func TestReadFromReportsDamage(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, path string){
		"flipped bit": func(t *testing.T, path string) {
			edit(t, path, func(data []byte) []byte {
				data[bytes.Index(data, record(1))] ^= 1
				return data
			})
		},
		"cut file":     func(t *testing.T, path string) { must(t, os.Truncate(path, startEntry+headerBytes)) },
		"missing file": func(t *testing.T, path string) { must(t, os.Remove(path)) },
	} {
		t.Run(name, func(t *testing.T) {
			for _, size := range []int{3, 10_000} { // a whole group, and a part of one
				d := readableDisk(t)
				l, _ := d.open(t)
				addGroup(t, l, size)
				damage(t, d.segmentPath(1, 1))
				if err := readOne(l, 2); !errors.Is(err, ErrDamaged) {
					t.Errorf("group of %d records: %v", size, err)
				}
			}
		})
	}
}

func TestReadFromNeedsAReadableLog(t *testing.T) {
	l, _ := newDisk(t).open(t)
	add(t, l, 1)
	if readOne(l, 1) == nil {
		t.Fatal("no error")
	}
}

func TestReadableWholeOffersTheRecordsBeforeTheReplay(t *testing.T) {
	d := readableDisk(t)
	l, _ := d.open(t)
	add(t, l, 3)
	l.Roll()
	add(t, l, 3)
	must(t, l.Close())
	for _, d.c.ReadableWhole = range []bool{false, true} {
		l, _, err := Open(d.c, 6, nil)
		must(t, err)
		if err := readOne(l, 1); errors.Is(err, ErrDropped) == d.c.ReadableWhole {
			t.Fatalf("with ReadableWhole %v: %v", d.c.ReadableWhole, err)
		}
		if d.c.ReadableWhole {
			readsFrom(t, l, 1)
			left := l.Stats().DiskBytes - l.BytesThrough(4)
			must(t, l.DropThrough(4))
			if got := l.Stats().DiskBytes; got != left || !errors.Is(readOne(l, 3), ErrDropped) {
				t.Fatalf("%d bytes are left, want %d", got, left)
			}
		}
		must(t, l.Close())
	}
}
