package log

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"gotest.tools/v3/assert"
)

// withSpares opens a log and waits for its spares of 4 KiB each.
func (d *disk) withSpares(t *testing.T) *Log {
	t.Helper()
	only(t, WriterDirect)
	d.c.SegmentBytes, d.c.SparesAhead = 4096, 3
	l, _ := d.open(t)
	l.fillSpares(t)
	return l
}

// fillSpares waits until the pool of spares is full.
func (l *Log) fillSpares(t testing.TB) {
	t.Helper()
	notify(l.spares.wake)
	for l.spares.count() < l.spares.ahead {
		runtime.Gosched() // a file is being written
	}
}

// newest is the last group on disk.
func (d disk) newest(t *testing.T) Group {
	t.Helper()
	groups := d.groups(t)
	return groups[len(groups)-1]
}

// fillSegments appends until so many segments have ended.
func (d disk) fillSegments(t *testing.T, l *Log, n int) {
	t.Helper()
	for range n {
		addGroup(t, l, 20)
		for from := d.newest(t).File; d.newest(t).File == from; {
			addGroup(t, l, 20)
		}
	}
}

// spareFiles are the names in the directory of spares.
func (d disk) spareFiles(t *testing.T) []string {
	t.Helper()
	names, err := os.ReadDir(filepath.Join(d.c.Dir, spareDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	var all []string
	for _, n := range names {
		all = append(all, n.Name())
	}
	return all
}

func TestASegmentMadeOfASpareDoesNotGrow(t *testing.T) {
	d := newDisk(t)
	l := d.withSpares(t)
	add(t, l, 1) // the first segment grows, and ends as soon as there is a spare
	for range 5 {
		add(t, l, 1)
		if info, err := os.Stat(d.newest(t).File); err != nil || info.Size() != 4096 {
			t.Fatalf("segment of %d bytes: %v", info.Size(), err)
		}
	}
	if _, rec := d.crash(t).open(t); rec.Last != 6 || rec.Cut != 0 {
		t.Fatalf("recovered %+v", rec)
	}
	must(t, l.Close())
	if _, rec := d.open(t); rec.Last != 6 || !rec.Clean {
		t.Fatalf("recovered %+v", rec)
	}
}

// A recycled file is full of valid groups from an older generation.
func TestOldContentsOfARecycledFileAreNotReplayed(t *testing.T) {
	d := newDisk(t)
	d.c.Sync = SyncNever // block padding would overwrite all old bytes of so small a file
	l := d.withSpares(t)
	for round := range 6 {
		add(t, l, 20+int(round)*7)
		crashed := d.crash(t)
		crashed.after = d.after
		if _, rec := crashed.open(t); rec.Last != l.Last() || rec.Cut != 0 {
			t.Fatalf("round %d: recovered %+v, LSN %d was durable", round, rec, l.Last())
		}
		last := l.Last()
		rolled(t, l, 2)
		must(t, l.DropThrough(last))
		d.after = last
	}
	if l.spares.made <= uint64(l.spares.ahead) {
		t.Fatal("no file was used again")
	}
}

// As above, but only the first or last bytes of a group reached the disk.
func TestATornGroupOverOldGroupsIsCut(t *testing.T) {
	d := newDisk(t)
	d.c.Sync = SyncNever // block padding would overwrite all old bytes of so small a file
	l := d.withSpares(t)
	add(t, l, 40)
	last := l.Last()
	rolled(t, l, 2)
	must(t, l.DropThrough(last))
	d.after = last
	add(t, l, 2)
	crashed := d.crash(t)
	crashed.after = last
	path := filepath.Join(crashed.c.Dir, strings.TrimPrefix(d.newest(t).File, d.c.Dir))
	before, err := os.ReadFile(path)
	must(t, err)
	add(t, l, 1)
	torn := d.newest(t)
	written, err := os.ReadFile(torn.File)
	must(t, err)
	end := torn.Offset + torn.length
	for at := torn.Offset; at < end; at++ {
		for _, data := range [][]byte{
			slices.Concat(written[:at], before[at:]),
			slices.Concat(before[:at], written[at:]),
		} {
			must(t, os.WriteFile(path, data, filePerm))
			whole := bytes.Equal(data[:end], written[:end])
			again := crashed.crash(t)
			again.after = crashed.after
			if _, rec := again.open(t); rec.Last != last+2 && !whole || whole && rec.Last != last+3 {
				t.Fatalf("torn at byte %d: recovered %+v", at, rec)
			}
		}
	}
}

func TestSparesAreRemovedAtTheStart(t *testing.T) {
	d := newDisk(t)
	l := d.withSpares(t)
	if n := len(d.spareFiles(t)); n < 3 {
		t.Fatalf("%d spares", n)
	}
	must(t, l.Close())
	d.c.SparesAhead = 0
	d.open(t)
	if left := d.spareFiles(t); len(left) != 0 {
		t.Fatalf("%v are left", left)
	}
}

// The next drop deletes the spares left over from a burst.
func TestAsManySparesAreKeptAsWereTaken(t *testing.T) {
	d := newDisk(t)
	l := d.withSpares(t)
	d.fillSegments(t, l, 10)
	for _, want := range []int{9, 3} { // the first segment was shorter than a spare
		last := l.Last()
		rolled(t, l, 2)
		must(t, l.DropThrough(last))
		if n := l.spares.count(); n < want || n > want+2 {
			t.Fatalf("%d spares are kept, want %d or few more", n, want)
		}
		if held := l.Stats().SpareBytes; held != int64(l.spares.count())*4096 {
			t.Fatalf("spares of %d bytes", held)
		}
		add(t, l, 1)
	}
}

// A crash must not restore a segment's earlier names, as a spare or in a dropped generation.
func TestRenamesOfASpareAreSyncedBeforeItIsWritten(t *testing.T) {
	d := newDisk(t)
	var mu sync.Mutex
	var steps []string // on names that only spares have
	d.c.hook = func(step, path string) error {
		mu.Lock()
		defer mu.Unlock()
		steps = append(steps, step+" "+filepath.Base(filepath.Dir(path))+"/"+filepath.Base(path))
		return nil
	}
	l := d.withSpares(t)
	d.fillSegments(t, l, 4)
	last := l.Last()
	rolled(t, l, 2)
	must(t, l.DropThrough(last))
	addGroup(t, l, 100)
	must(t, l.Close())
	after := func(first, second string) {
		t.Helper()
		i := slices.IndexFunc(steps, func(s string) bool { return strings.HasPrefix(s, first) })
		if i < 0 || !slices.Contains(steps[i:], second) {
			t.Errorf("no %q behind %q in %q", second, first, steps)
		}
	}
	after("rename "+spareDir+"/", "syncdir wal/"+numberName(1)+droppedSuffix)
	after("rename "+numberName(2)+"/", "syncdir wal/"+spareDir)
}

// A broker that commits few groups preallocates nothing.
func TestSparesAreMadeForManySmallGroupsOnly(t *testing.T) {
	only(t, WriterDirect)
	d := newDisk(t)
	d.c.SparesAhead = 2
	l, _ := d.open(t)
	add(t, l, manyGroups-1)
	if len(l.spares.wake) != 0 || l.spares.count() != 0 {
		t.Fatal("spares are made for few groups")
	}
	add(t, l, 2)
	for l.spares.count() < 2 {
		runtime.Gosched() // until the test's time is over
	}
}

func TestASpareThatCannotBeMadeIsReported(t *testing.T) {
	only(t, WriterDirect)
	d := newDisk(t)
	outcomes := make(chan error, 4)
	d.c.SegmentBytes, d.c.SparesAhead = 4096, 1
	d.c.OnSpare = func(err error) { outcomes <- err }
	l, _ := d.open(t)
	must(t, os.Remove(l.spares.dir))
	notify(l.spares.wake)
	if err := <-outcomes; !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("without its directory: %v", err)
	}
	must(t, os.Mkdir(l.spares.dir, dirPerm))
	notify(l.spares.wake)
	must(t, <-outcomes)
}

func TestAGenerationThatCouldNotBeDeletedGoesWithTheNextDrop(t *testing.T) {
	d := newDisk(t)
	busy := errors.New("busy")
	refusal := busy
	d.c.hook = func(step, path string) error {
		if step == "remove" && strings.HasSuffix(path, droppedSuffix) {
			return refusal
		}
		return nil
	}
	l, _ := d.open(t)
	add(t, l, 1)
	rolled(t, l, 2)
	if err := l.DropThrough(1); !errors.Is(err, busy) {
		t.Fatalf("first drop: %v", err)
	}
	refusal = nil
	must(t, l.DropThrough(1))
	if _, err := os.Stat(filepath.Join(d.c.Dir, numberName(1)+droppedSuffix)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the dropped generation: %v", err)
	}
}

// recycledSpares returns a pool that wants two spares, and has got nine after a quiet time.
func recycledSpares(t *testing.T, f *files, report func(error)) *spares {
	s := newSpares(f, &Config{Dir: t.TempDir(), SegmentBytes: 4096, SparesAhead: 2})
	must(t, os.Mkdir(s.dir, dirPerm))
	go s.fill(t.Context().Done(), nil, report)
	time.Sleep(time.Minute)
	must(t, s.collectSegments(t, 9))
	return &s
}

// collectSegments drops a generation that has used so many spares.
func (s *spares) collectSegments(t *testing.T, count int) error {
	dropped := t.TempDir()
	for n := range uint64(count) {
		must(t, os.WriteFile(filepath.Join(dropped, numberName(n+1)), make([]byte, s.size), filePerm))
	}
	s.taken = count
	return s.collect([]string{dropped})
}

func (s *spares) filesAfter(t *testing.T, wait time.Duration) int {
	time.Sleep(wait)
	synctest.Wait()
	left, err := os.ReadDir(s.dir)
	must(t, err)
	return len(left)
}

func TestRecycledSparesAreDeletedOnceTheLogIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := recycledSpares(t, &files{}, func(err error) { assert.Check(t, err) })
		for want := 9; want > 5; want-- {
			assert.Equal(t, s.filesAfter(t, 20*time.Second), want)
			f, err := s.take(filepath.Join(t.TempDir(), "segment"))
			must(t, err)
			must(t, f.Close())
		}
		assert.Equal(t, s.filesAfter(t, time.Minute), 2)
	})
}

func TestAFailedDeletionOfSparesIsReportedAndRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outcomes := make(chan error, 9)
		failOnce := func(step, path string) error {
			isSpare := filepath.Base(filepath.Dir(path)) == spareDir
			if step == "remove" && isSpare && len(outcomes) == 0 {
				return os.ErrPermission
			}
			return nil
		}
		s := recycledSpares(t, &files{hook: failOnce}, func(err error) { outcomes <- err })
		assert.Equal(t, s.filesAfter(t, time.Minute), 2)
		assert.ErrorIs(t, <-outcomes, os.ErrPermission)
		assert.NilError(t, <-outcomes)
	})
}

func TestASpareThatCannotBeDeletedHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		protectOne := func(step, path string) error {
			isProtected := strings.HasSuffix(path, filepath.Join(spareDir, numberName(3)))
			if step == "remove" && isProtected && !repaired.Load() {
				return os.ErrPermission
			}
			return nil
		}
		s := recycledSpares(t, &files{hook: protectOne}, nil)
		assert.ErrorIs(t, s.collect(nil), os.ErrPermission)
		assert.Equal(t, s.filesAfter(t, time.Minute), 3)
		assert.Equal(t, s.bytes(), 3*s.size)
		assert.NilError(t, s.collect(nil))

		must(t, s.shrink(0))
		assert.Equal(t, s.filesAfter(t, spareRetry), 3, "preallocation goes on")

		repaired.Store(true)
		assert.Equal(t, s.filesAfter(t, 2*spareRetry), 2)
	})
}

func TestAFailedRecyclingLeavesNoFileOutsideThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failLate := func(step, path string) error {
			if step == "blank" && filepath.Base(path) == numberName(10) {
				return os.ErrPermission
			}
			return nil
		}
		s := recycledSpares(t, &files{hook: failLate}, nil)
		assert.ErrorIs(t, s.collectSegments(t, 20), os.ErrPermission)
		assert.Equal(t, s.filesAfter(t, time.Minute), 2)
	})
}
