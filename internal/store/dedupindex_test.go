package store

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"queend"
	"queend/dedup"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
	"queend/test/harness"
)

// findNew looks an id up as a push does, and runs between after every round but the last.
func (r *storeRig) findNew(p *state.Partition, id string, between ...func()) (m Match) {
	r.Helper()
	lookup := r.NewLookup()
	defer lookup.Release()
	for range 10 {
		ready := false
		r.engine.Locked(func() {
			m, ready = lookup.FindNew(p, []byte(id), segment.Hash([]byte(id)), r.engine.Now()-dedupWindow(p.Queue), 0,
				p.End-1)
		})
		if ready {
			return m
		}
		r.must(lookup.Load())
		for _, f := range between {
			f()
		}
	}
	r.Fatalf("the lookup of %s makes no progress", id)
	return m
}

// queueWithDemand returns the partition of a queue that is due to be indexed. Its three runs have
// the ids a0 to c99.
func (r *storeRig) queueWithDemand() (p *state.Partition) {
	for _, prefix := range []string{"a", "b", "c"} {
		p = r.push("q", 1, numberedIDs(prefix, 100)...)
		r.mustFlush()
	}
	r.findNew(p, "new")
	return p
}

// indexedQueue is queueWithDemand once it is indexed.
func (r *storeRig) indexedQueue() *state.Partition {
	r.Helper()
	p := r.queueWithDemand()
	r.must(r.IDIndex.RunIfDue())
	if !r.isCovered(p) {
		r.Fatal("the queue is not indexed")
	}
	return p
}

func (r *storeRig) isCovered(p *state.Partition) bool {
	return r.IDIndex.indexed(p.Queue).covers(r.engine.Now() - dedupWindow(p.Queue))
}

func (r *storeRig) setWindow(q *state.Queue, seconds int64) {
	rec, ev := r.engine.Begin(), q.Event()
	ev.Options.DedupWindowSeconds = seconds
	rec.Add(ev)
	r.engine.Commit(rec)
}

func (r *storeRig) indexFilePaths() []string {
	paths, err := filepath.Glob(filepath.Join(r.dir.Dedup(), "*"))
	r.must(err)
	return paths
}

func (r *storeRig) wantAt(p *state.Partition, id string, off queend.Offset) {
	r.Helper()
	if m := r.findNew(p, id); !m.Found || m.Offset != off {
		r.Fatalf("%s is at %+v, want offset %d", id, m, off)
	}
}

func TestANewIDNeedsNoRunOfAnIndexedQueue(t *testing.T) {
	r := newStoreRig(t)
	p := r.indexedQueue()
	r.push("q", 1, numberedIDs("d", 100)...)
	r.mustFlush()
	hits, misses := r.ids.asked()
	for _, id := range numberedIDs("new", 1000) {
		if r.findNew(p, id).Found {
			t.Fatalf("%s is found", id)
		}
	}
	if h, m := r.ids.asked(); h != hits || m != misses {
		t.Errorf("the runs were asked %d times", h+m-hits-misses)
	}
	r.wantAt(p, "a7", 7)
	r.wantAt(p, "d7", 307)
}

// A single run needs only one search for each id, but its filter has false positives.
func TestFruitlessReadsOfOneRunCallForAnIndex(t *testing.T) {
	r := newStoreRig(t)
	r.IDIndex.IndexAfter = indexAfter
	p := r.push("q", 1, append(numberedIDs("a", 1000), "z")...)
	r.mustFlush()
	for _, id := range numberedIDs("new", 5000) {
		r.findNew(p, id)
	}
	if r.must(r.IDIndex.RunIfDue()); !r.isCovered(p) {
		t.Error("the queue is not indexed")
	}
}

// The ranges of such runs rule out almost every id, until they are joined and the index has become expensive to build.
func TestRandomIDsCallForAnIndexWhileEachRunHasOne(t *testing.T) {
	r := newStoreRig(t)
	var p *state.Partition
	for run := range 3 {
		p = r.push("q", 5, queend.ID{byte(100 + run)}.String())
		r.mustFlush()
	}
	r.findNew(p, queend.ID{1}.String())
	if r.must(r.IDIndex.RunIfDue()); r.IDIndex.index == nil {
		t.Error("no index was built")
	}
}

func TestIDsThatRiseAreNeverIndexed(t *testing.T) {
	r := newStoreRig(t)
	rising := func(n int) string { return queend.ID{1, 2, 3, byte(n >> 8), byte(n)}.String() }
	var id queend.PartitionID
	for run := range 5 {
		for n := range 40 {
			id = r.push("q", 5, rising(run*40+n)).ID
		}
		r.mustFlush()
	}
	late := queend.ID{1, 2, 2}.String() // made long before the others
	for _, lookups := range [][]string{{rising(1000), late}, {late}} {
		r.restart() // forgets the ranges of the runs
		for _, txn := range lookups {
			r.findNew(r.state.Partitions.Get(id), txn)
		}
		if r.must(r.IDIndex.RunIfDue()); r.IDIndex.index != nil {
			t.Errorf("an index was built after looking for %v", lookups)
		}
	}
}

func TestTheDuplicateVerdictAgreesWithAPlainListWhileTheIndexComesAndGoes(t *testing.T) {
	harness.SkipUnderRace(t)
	for _, cache := range []int64{1, 2000, 1 << 20} {
		r := newStoreRig(t, func(c *engine.Config) { c.DedupCacheBytes = cache })
		rnd := rand.New(rand.NewPCG(uint64(cache), 1))
		type pushed struct {
			id   string
			time int64
		}
		all := []pushed{{"first", r.engine.Now()}}
		p, covered := r.push("q", 1, "first"), 0
		r.setWindow(p.Queue, 60)
		change := func() {
			switch n := rnd.IntN(100); {
			case n < 40:
				ids := make([]string, 1+rnd.IntN(40))
				for i := range ids {
					ids[i] = fmt.Sprint("id", rnd.IntN(1500))
				}
				r.push("q", 1, ids...)
				for _, id := range ids {
					all = append(all, pushed{id, p.LastPush})
				}
			case n < 60:
				r.mustFlush()
			case n < 78:
				r.must(r.IDIndex.RunIfDue())
			case n < 81:
				r.must(r.Merger.RunIfDue())
			case n < 83:
				r.setWindow(p.Queue, 20+rnd.Int64N(100))
			default:
				r.time.Add(rnd.Int64N(10 * state.Second))
			}
		}
		for step := range 1200 {
			if change(); step%400 == 399 {
				id := p.ID
				r.restart()
				p = r.state.Partitions.Get(id)
			}
			if r.isCovered(p) {
				covered++
			}
			id, rounds := fmt.Sprint("id", rnd.IntN(1500)), 0
			got := r.findNew(p, id, func() {
				if rounds++; rounds < 3 {
					change()
				}
			})
			var want Match
			for off, m := range all {
				if !want.Found && m.id == id && m.time >= r.engine.Now()-dedupWindow(p.Queue) {
					want = Match{Found: true, Offset: queend.Offset(off), ID: got.ID}
				}
			}
			if got != want {
				t.Fatalf("cache of %d bytes, step %d: %s is at %+v, want %+v", cache, step, id, got, want)
			}
		}
		if covered < 600 {
			t.Errorf("the index was used in only %d steps", covered)
		}
	}
}

// A candidate may come from another id with the same hash.
func TestACandidateWithAnotherIDIsNoDuplicate(t *testing.T) {
	r := newStoreRig(t)
	p := r.indexedQueue()
	var b dedup.Batch
	for _, off := range []queend.Offset{3, 250, 1 << 20} {
		r.IDIndex.indexed(p.Queue).add(&b, p.ID, off, r.engine.Now(), []byte("new"))
		r.IDIndex.indexed(p.Queue).add(&b, p.ID, off, r.engine.Now(), []byte("b7"))
	}
	if r.must(r.IDIndex.index.Add(&b)); r.findNew(p, "new").Found {
		t.Error("a new id is found")
	}
	r.wantAt(p, "b7", 107)
}

func TestAnIDThatIsFlushedDuringItsLookupIsFound(t *testing.T) {
	r := newStoreRig(t, func(c *engine.Config) { c.DedupCacheBytes = 1 }) // every lookup reads
	p := r.indexedQueue()
	m := r.findNew(p, "late", func() {
		if p.End == 300 {
			r.push("q", 1, "late")
			r.mustFlush()
		}
	})
	if !m.Found || m.Offset != 300 {
		t.Errorf("found at %+v", m)
	}
}

func TestAWidenedWindowFindsIDsThatTheIndexHasDropped(t *testing.T) {
	r := newStoreRig(t)
	p := r.indexedQueue()
	r.time.Add(dedupWindow(p.Queue) + 10*state.Second)
	r.findNew(p, "new") // keeps the queue in the index
	if r.must(r.IDIndex.RunIfDue()); len(r.indexFilePaths()) > 0 || !r.isCovered(p) || r.findNew(p, "a7").Found {
		t.Fatalf("after the window the index has %+v", r.IDIndex.index.Stats())
	}
	r.setWindow(p.Queue, 2*p.Queue.Options.DedupWindowSeconds)
	r.wantAt(p, "a7", 7)
	if r.must(r.IDIndex.RunIfDue()); !r.isCovered(p) {
		t.Error("the queue was not indexed again")
	}
	r.wantAt(p, "a7", 7)
}

func TestANarrowedWindowNeedsNoNewEntries(t *testing.T) {
	r := newStoreRig(t)
	p := r.indexedQueue()
	r.setWindow(p.Queue, 60)
	for range 2 {
		r.must(r.IDIndex.RunIfDue())
		r.wantAt(p, "a7", 7)
	}
	if got := r.IDIndex.index.Stats().Entries; got != 300 || r.IDIndex.indexed(p.Queue).window != 60*state.Second {
		t.Errorf("%d entries of 300 ids, with the window %d", got, r.IDIndex.indexed(p.Queue).window)
	}
}

func TestAFailureThatManyLookupsMeetIsReportedOnce(t *testing.T) {
	r := newStoreRig(t)
	p := r.indexedQueue()
	r.must(os.Truncate(r.indexFilePaths()[0], 0))
	r.must(r.PlanWithLookup(func(lookup *IDLookup) bool {
		for _, id := range numberedIDs("a", 100) {
			lookup.FindNew(p, []byte(id), segment.Hash([]byte(id)), r.engine.Now()-dedupWindow(p.Queue), 0, p.End-1)
		}
		return !lookup.Pending()
	}))
	got := r.engine.Tasks.Statuses()[engine.TaskDedupIndex-engine.TaskFlush]
	if got.Failures != 1 || !strings.Contains(got.Error, r.dir.Dedup()) {
		t.Errorf("%+v", got)
	}
}

func TestAFailureOfTheIndexIsReportedAndChangesNoVerdict(t *testing.T) {
	for name, fail := range map[string]func(r *storeRig){
		"a damaged file": func(r *storeRig) { r.must(os.Truncate(r.indexFilePaths()[0], 0)) },
		"a failed write": func(r *storeRig) {
			r.must(os.Mkdir(r.IDIndex.files.path(r.IDIndex.files.last.Load()+1), 0o700))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStoreRig(t)
			p := r.indexedQueue()
			fail(r)
			r.push("q", 1, "d")
			r.mustFlush()
			r.wantAt(p, "a7", 7)
			r.wantAt(p, "d", 300)
			if r.must(r.IDIndex.RunIfDue()); r.IDIndex.index != nil || !r.engine.Tasks.Failing(engine.TaskDedupIndex) {
				t.Fatal("the failure is not reported, or the index is still in use")
			}
			r.time.Add(engine.RetryAfter + state.Second)
			r.findNew(p, "new")
			if r.must(r.IDIndex.RunIfDue()); !r.isCovered(p) || r.engine.Tasks.Failing(engine.TaskDedupIndex) {
				t.Fatal("the index was not built again")
			}
			r.wantAt(p, "d", 300)
		})
	}
}

func TestADamagedRunKeepsOnlyItsQueueOutOfTheIndex(t *testing.T) {
	r := newStoreRig(t)
	var broken *state.Partition
	for _, prefix := range []string{"a", "b"} {
		broken = r.push("broken", 1, numberedIDs(prefix, 100)...)
		r.mustFlush()
	}
	r.findNew(broken, "new")
	f, err := os.OpenFile(r.dir.Segment(broken.Runs()[0].File), os.O_WRONLY, 0)
	r.must(err)
	_, err = f.WriteAt([]byte("damage"), 40)
	r.must(err)
	r.must(f.Close())
	sound := r.queueWithDemand()
	if err := r.IDIndex.RunIfDue(); !IsDamage(err) || !r.engine.Tasks.Failing(engine.TaskDedupIndex) {
		t.Errorf("the damage is not reported: %v", err)
	}
	if r.isCovered(broken) || !r.isCovered(sound) {
		t.Errorf("indexed: the damaged queue %t, the other %t", r.isCovered(broken), r.isCovered(sound))
	}
}

func TestAFullDiskGetsNoNewIndexFile(t *testing.T) {
	r := newStoreRig(t)
	p := r.indexedQueue()
	for i := range 4 {
		r.push("q", 1, numberedIDs(fmt.Sprint(i, "-"), 300)...)
		r.mustFlush()
	}
	before := r.indexFilePaths()
	r.setDiskFull(true)
	if r.must(r.IDIndex.RunIfDue()); !slices.Equal(r.indexFilePaths(), before) {
		t.Errorf("%v became %v", before, r.indexFilePaths())
	}
	r.time.Add(dedupWindow(p.Queue) + 10*state.Second)
	if r.must(r.IDIndex.RunIfDue()); len(r.indexFilePaths()) > 0 {
		t.Errorf("%v has expired and keeps its space", r.indexFilePaths())
	}
}

func TestAFlushDoesNotDeleteAFailedIndex(t *testing.T) {
	r := newStoreRig(t)
	r.indexedQueue()
	file := r.indexFilePaths()[0]
	r.must(os.Mkdir(r.IDIndex.files.path(r.IDIndex.files.last.Load()+1), 0o700))
	r.push("q", 1, "d")
	if r.mustFlush(); r.IDIndex.index != nil || !slices.Contains(r.indexFilePaths(), file) {
		t.Fatal("the index is still in use, or the flush has waited for its deletion")
	}
	if r.must(r.IDIndex.RunIfDue()); slices.Contains(r.indexFilePaths(), file) {
		t.Error("the failed index was not deleted")
	}
}

func TestAQueueLeavesTheIndexAfterAWindowWithoutLookups(t *testing.T) {
	r := newStoreRig(t)
	p := r.indexedQueue()
	for _, lookedUp := range []bool{true, true, false} {
		if r.time.Add(dedupWindow(p.Queue) * 2 / 3); lookedUp {
			r.findNew(p, "new")
		} else {
			r.time.Add(dedupWindow(p.Queue) * 2 / 3)
		}
		if r.must(r.IDIndex.RunIfDue()); r.isCovered(p) != lookedUp {
			t.Fatalf("indexed: %t", !lookedUp)
		}
	}
}

func TestARetryOrTwoDoNotPutAQueueIntoTheIndex(t *testing.T) {
	if due := (indexDemand{1: indexAfter, 2: 2}).due(indexAfter); !slices.Equal(due, []queend.QueueID{1}) {
		t.Errorf("%v are due", due)
	}
	if due := (indexDemand{1: indexAfter - 1}).due(indexAfter); due != nil {
		t.Errorf("%v are due", due)
	}
}

func TestTheIndexAndTheCachesShareOneBound(t *testing.T) {
	const bound = 4000
	r := newStoreRig(t, func(c *engine.Config) { c.DedupCacheBytes = bound })
	var p *state.Partition
	for i := range 8 {
		p = r.push("q", 1, numberedIDs(fmt.Sprint(i, "-"), 150)...)
		r.mustFlush()
	}
	r.findNew(p, "new")
	before := r.ids.filters.Bytes()
	r.must(r.IDIndex.RunIfDue())
	if index := r.IDIndex.index.Stats().FilterBytes; before+index <= bound || r.ids.filters.Bytes()+index > bound/8*7 {
		t.Errorf("the index has %d bytes, and the filters of runs went from %d to %d", index, before, r.ids.filters.Bytes())
	}
}

func TestIndexFilesOutliveNeitherAStopNorACrash(t *testing.T) {
	r := newStoreRig(t)
	r.indexedQueue()
	paths := r.indexFilePaths()
	if r.restart(); len(paths) == 0 || len(r.indexFilePaths()) > 0 {
		t.Fatalf("%v before the stop and %v after it", paths, r.indexFilePaths())
	}
	r.must(os.WriteFile(paths[0], []byte("left by a crash"), 0o600))
	if r.must(r.IDIndex.RunIfDue()); len(r.indexFilePaths()) > 0 {
		t.Errorf("%v is left", r.indexFilePaths())
	}
}

func TestDeletingOldIndexFilesRestsOnlyIfNoIndexIsWanted(t *testing.T) {
	for _, wanted := range []bool{false, true} {
		r, rested := newStoreRig(t), false
		if wanted {
			r.queueWithDemand()
		}
		r.must(os.MkdirAll(r.dir.Dedup(), 0o700))
		r.must(os.WriteFile(r.IDIndex.files.path(1), nil, 0o600))
		r.must(os.Truncate(r.IDIndex.files.path(1), 64<<20))
		r.rest = func(int64) { rested = true }
		r.must(r.IDIndex.RunIfDue())
		if rested == wanted {
			t.Errorf("an index is wanted: %t, rested: %t", wanted, rested)
		}
	}
}

func TestACompactionRestsForItsOwnWorkAndLessWhileItIsBehind(t *testing.T) {
	for generations, wantRest := range map[int]bool{4: true, 20: false} {
		var worked, rested atomic.Int64
		r := newStoreRig(t, func(c *engine.Config) {
			still := c.Now
			c.Now = func() int64 { return still() + worked.Add(shortStep) + rested.Load() }
		})
		r.indexedQueue()
		for range generations {
			var b dedup.Batch
			for i := range uint64(30_000) {
				b.Add(dedup.Hash(1, i), 0, math.MaxInt64/2)
			}
			r.must(r.IDIndex.index.Add(&b))
		}
		r.keepRequestsWaiting()
		r.rest = func(d int64) { rested.Add(d) }
		before := worked.Load()
		r.must(r.IDIndex.Compact())
		work, rest := worked.Load()-before, rested.Load()
		if rest > engine.MaxRest*work || 2*rest > work != wantRest || len(r.indexFilePaths()) != 1 {
			t.Errorf("%d generations became %d with %d us of work and %d of rest",
				generations, len(r.indexFilePaths()), work, rest)
		}
	}
}

func TestABuildOfSeveralBatchesAddsAllOfThemOrFails(t *testing.T) {
	harness.SkipUnderRace(t)
	r := newStoreRig(t)
	p := r.queueWithDemand()
	r.push("q", 0, numberedIDs("d", indexBatch)...)
	r.mustFlush()
	r.must(r.IDIndex.files.clear())
	for batch := range uint64(2) {
		r.must(os.MkdirAll(r.IDIndex.files.path(r.IDIndex.files.last.Load()+1+batch), 0o700))
		if err := r.IDIndex.RunIfDue(); err == nil || r.isCovered(p) {
			t.Fatalf("batch %d was not written, and the build ends with %v", batch, err)
		}
		r.time.Add(engine.RetryAfter + state.Second)
		r.findNew(p, "new")
	}
	r.must(r.IDIndex.RunIfDue())
	if got := r.IDIndex.index.Stats().Entries; !r.isCovered(p) || got != int(p.End) {
		t.Fatalf("%d of %d ids are indexed", got, p.End)
	}
	r.wantAt(p, "a7", 7)
	r.wantAt(p, fmt.Sprint("d", indexBatch-1), p.End-1)
}
