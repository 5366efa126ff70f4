package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// cycle is one retention round a while later.
func (l *testPartition) cycle(d int64) {
	l.c.advance(d)
	l.b.retention.Run()
}

func (l *testPartition) start() queend.Offset { return l.p().Start }

// group registers a group that popped and consumed everything below next.
func (l *testPartition) group(name string, popped bool, next queend.Offset) queend.GroupID {
	var id queend.GroupID
	l.b.Engine.Locked(func() {
		rec := l.b.Engine.Begin()
		id = l.b.Engine.State.LastGroup + 1
		rec.Add(&state.GroupSet{ID: id, Queue: l.p().Queue.ID, Name: name, Created: rec.Timestamp, Mode: "all", SeedMax: l.id, Popped: popped})
		if next >= 0 {
			rec.Add(&state.CursorSet{Partition: l.id, Cursor: state.Cursor{Group: id, Committed: next - 1}})
		}
		l.b.Engine.Commit(rec)
	})
	return id
}

func (l *testPartition) commitCursor(g queend.GroupID, next queend.Offset) {
	l.b.Engine.Locked(func() {
		rec := l.b.Engine.Begin()
		rec.Add(&state.CursorSet{Partition: l.id, Cursor: state.Cursor{Group: g, Committed: next - 1}})
		l.b.Engine.Commit(rec)
	})
}

// retained is a queue with ten messages, one a second, the first at second 0.
func tenSeconds(t *testing.T, opts state.Options, flushed bool) *testPartition {
	t.Helper()
	c := newClock()
	b := openTest(t, testConfig(t.TempDir(), c))
	l := newTestPartition(t, b, c, opts)
	for i := range 10 {
		l.push(10, fmt.Sprint(i))
		if flushed && i%4 == 3 {
			l.flush()
		}
		c.advance(state.Second)
	}
	return l
}

func options(change func(*state.Options)) state.Options {
	o := state.DefaultOptions()
	change(&o)
	return o
}

func TestRetentionDeletesWhatIsOlderConsumedOrNot(t *testing.T) {
	for _, flushed := range []bool{false, true} {
		rules := map[string]state.Options{
			"R90": options(func(o *state.Options) { o.RetentionEnabled, o.RetentionSeconds = true, 20 }),
			"R92": options(func(o *state.Options) { o.MaxWaitTimeSeconds = 20 }),
			"both": options(func(o *state.Options) {
				o.RetentionEnabled, o.RetentionSeconds, o.MaxWaitTimeSeconds = true, 100, 20
			}),
		}
		for name, opts := range rules {
			l := tenSeconds(t, opts, flushed)
			l.group("slow", true, 0)
			l.cycle(9 * state.Second) // the first is 19 s old
			if l.start() != 0 {
				t.Fatalf("%s, flushed %v: start %d, nothing may die early", name, flushed, l.start())
			}
			l.cycle(3*state.Second + state.Second/2) // 22.5, 21.5, 20.5, 19.5 ...
			if l.start() != 3 {
				t.Fatalf("%s, flushed %v: start %d, want 3", name, flushed, l.start())
			}
			l.cycle(state.Minute)
			if l.start() != 10 {
				t.Fatalf("%s, flushed %v: start %d, want 10", name, flushed, l.start())
			}
		}
	}
}

// The clock advances on every read. A decision that needs a disk read must keep the instant at
// which it began.
func TestRetentionEndsThoughTimeGoesOn(t *testing.T) {
	opts := options(func(o *state.Options) {
		o.RetentionEnabled, o.RetentionSeconds, o.CompletedRetentionSeconds = true, 20, 10
	})
	l := tenSeconds(t, opts, true)
	l.group("g", true, 10)
	l.c.tick.Store(1)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		l.cycle(7*state.Second + state.Second/2) // 17.5, 16.5 ... 8.5
	}()
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Fatal("retention has not ended in 30 s")
	}
	if l.start() != 8 {
		t.Fatalf("start %d, want 8", l.start())
	}
}

func TestCompletedRetentionStopsAtTheSlowestGroup(t *testing.T) {
	opts := options(func(o *state.Options) { o.RetentionEnabled, o.CompletedRetentionSeconds = true, 5 })
	for _, flushed := range []bool{false, true} {
		l := tenSeconds(t, opts, flushed)
		l.cycle(state.Minute)
		if l.start() != 0 {
			t.Fatalf("start %d without groups", l.start())
		}
		l.group("registered", false, -1)
		fast := l.group("fast", true, 10)
		slow := l.group("slow", true, 4)
		l.cycle(state.Minute)
		if l.start() != 4 {
			t.Fatalf("start %d, the slowest group is at 4", l.start())
		}
		l.commitCursor(slow, 7)
		l.cycle(state.Second)
		if l.start() != 7 {
			t.Fatalf("start %d after the slowest moved to 7", l.start())
		}
		l.b.Engine.Locked(func() {
			rec := l.b.Engine.Begin()
			rec.Add(&state.GroupGone{ID: slow})
			l.b.Engine.Commit(rec)
		})
		l.cycle(state.Second)
		if l.start() != 10 {
			t.Fatalf("start %d after the slow group went", l.start())
		}
		_ = fast
	}
}

func TestCompletedRetentionCountsImpliedCursors(t *testing.T) {
	l := tenSeconds(t, options(func(o *state.Options) { o.RetentionEnabled, o.CompletedRetentionSeconds = true, 5 }),
		true)
	var seed int64
	l.b.Engine.Locked(func() {
		rec := l.b.Engine.Begin()
		seed = l.all[6].time
		rec.Add(&state.GroupSet{ID: 1, Queue: l.p().Queue.ID, Name: "g", Created: rec.Timestamp, Seed: seed, SeedMax: l.id, Start: rec.Timestamp, Popped: true})
		l.b.Engine.Commit(rec)
	})
	l.cycle(state.Minute)
	if l.start() != 6 {
		t.Fatalf("start %d, the group's cursor stands before 6", l.start())
	}
}

func TestOptionsThatMakeMessagesOldActFromTheNextCycle(t *testing.T) {
	l := tenSeconds(t, state.DefaultOptions(), true)
	l.cycle(state.Hour)
	l.b.Engine.Locked(func() {
		rec, q := l.b.Engine.Begin(), l.p().Queue
		rec.Add(&state.QueueSet{ID: q.ID, UUID: q.UUID, Name: q.Name, Created: q.Created, Options: options(func(o *state.Options) { o.MaxWaitTimeSeconds = 60 })})
		l.b.Engine.Commit(rec)
	})
	l.cycle(state.Second)
	if l.start() != 10 {
		t.Fatalf("start %d", l.start())
	}
}

// F45: retention looked at every partition in every cycle.
func TestRetentionLooksAtNothingThatIsNotDue(t *testing.T) {
	l := tenSeconds(t, options(func(o *state.Options) { o.RetentionEnabled, o.CompletedRetentionSeconds = true, 5 }),
		true)
	l.group("slow", true, 0)
	l.cycle(state.Minute)
	l.cycle(state.Minute)
	for range 100 {
		l.cycle(5 * state.Second)
		if n := len(l.b.retention.Due); n > 0 {
			t.Fatalf("%d partitions are listed", n)
		}
	}
	if n := l.b.Engine.Wheel.Pending.Len(); n > 3 {
		t.Fatalf("%d entries on the wheel for one partition", n)
	}
}

func TestIDsOutliveMessagesByTheAckWindow(t *testing.T) {
	l := tenSeconds(t, options(func(o *state.Options) { o.MaxWaitTimeSeconds, o.DedupWindowSeconds = 60, 10 }), true)
	l.flush()
	l.cycle(state.Minute + state.Second)
	if l.start() != 10 {
		t.Fatalf("start %d", l.start())
	}
	if m := l.lookup("3", 0, 0, 9); !m.Found || m.Offset != 3 {
		t.Fatalf("an id within 900 s of its push is gone: %+v", m)
	}
	l.cycle(900 * state.Second)
	if len(l.p().Runs()) != 0 {
		t.Fatalf("runs %v after the window", l.p().Runs())
	}
	if err := l.b.Maintain(); err != nil {
		t.Fatal(err)
	}
	settled(t, l.b)
	l.b.Store.DeleteRetiredFiles()
	if files := filesOf(t, l.b, "segments"); len(files) != 0 {
		t.Fatalf("files are left: %v", files)
	}
}

func TestMergesDropPayloadOfRemovedMessages(t *testing.T) {
	c := newClock()
	b := openTest(t, testConfig(t.TempDir(), c))
	l := newTestPartition(t, b, c, options(func(o *state.Options) { o.MaxWaitTimeSeconds = 10 }))
	for i := range 20 {
		l.push(10_000, fmt.Sprint(i))
		c.advance(state.Second)
	}
	l.flush()
	before := liveBytes(b)
	l.cycle(state.Hour / 2)
	if err := b.Maintain(); err != nil {
		t.Fatal(err)
	}
	if after := liveBytes(b); after > before/20 {
		t.Fatalf("%d bytes live, %d before", after, before)
	}
	if m := l.lookup("7", 0, 0, 19); !m.Found || m.Offset != 7 || m.ID != l.all[7].id {
		t.Fatalf("id 7: %+v", m)
	}
	again := reopened(t, b, c)
	sameDump(t, "after the merge", dump(t, b), dump(t, again))
}

func liveBytes(b *Broker) (n int64) {
	for _, f := range b.Engine.State.Catalog.Files {
		n += f.Bytes
	}
	return n
}

func TestUnusedPartitionsGoAfterTheirDays(t *testing.T) {
	l := tenSeconds(t, options(func(o *state.Options) { o.MaxWaitTimeSeconds = 60 }), true)
	g := l.group("g", true, 10)
	l.cycle(state.Hour)
	l.cycle(20 * state.Day)
	l.commitCursor(g, 10)
	l.cycle(20 * state.Day)
	if l.p() == nil {
		t.Fatal("a partition went that a group used 20 days ago")
	}
	l.cycle(11 * state.Day)
	if l.p() != nil {
		t.Fatal("a partition is still there that nobody used for 31 days")
	}
}

func TestPartitionsWithMessagesOrDeadLettersStay(t *testing.T) {
	l := tenSeconds(t, state.DefaultOptions(), true)
	l.cycle(40 * state.Day)
	l.cycle(40 * state.Day)
	if l.p() == nil {
		t.Fatal("a partition with messages went")
	}
}

func TestTheInternalPartitionStartsAtItsLowestDeadLetter(t *testing.T) {
	l := tenSeconds(t, state.DefaultOptions(), true)
	w := &world{b: l.b, r: l.b.Engine.Config.Rand}
	var ids []queend.ID
	l.b.Engine.Locked(func() {
		for at := range queend.Offset(4) {
			rec := l.b.Engine.Begin()
			box := l.id + 1
			if at == 0 {
				rec.Add(&state.PartitionNew{ID: box, Queue: l.p().Queue.ID, UUID: l.b.Engine.MintID(rec.Timestamp), Created: rec.Timestamp, Internal: true})
			}
			ids = append(ids, l.b.Engine.MintID(rec.Timestamp))
			rec.Add(&state.Pushed{Partition: box, First: at, Count: 1, Raw: w.messages(rec, 1)})
			rec.Add(&state.DeadLettered{ID: ids[at], Queue: l.p().Queue.ID, Group: "g", Partition: l.id, Offset: at, StoredAt: at})
			l.b.Engine.Commit(rec)
		}
	})
	box := l.b.Engine.State.Partitions.Get(l.id + 1)
	drop := func(i int) {
		l.b.Engine.Locked(func() {
			rec := l.b.Engine.Begin()
			rec.Add(&state.DeadLetterGone{ID: ids[i]})
			l.b.Engine.Commit(rec)
		})
		l.cycle(state.Second)
	}
	for i, want := range []queend.Offset{0: 1, 1: 1, 2: 3, 3: 4} {
		drop([]int{0, 2, 1, 3}[i])
		if box.Start != want {
			t.Fatalf("start %d after %d deletions, want %d", box.Start, i+1, want)
		}
	}
}

func TestR90_EachRoundIsExactThroughPushesFlushesAndMerges(t *testing.T) {
	for _, limit := range []int64{5, 50, 100} {
		c, random := newClock(), rand.New(rand.NewPCG(1, uint64(limit)))
		b := openTest(t, testConfig(t.TempDir(), c))
		l := newTestPartition(t, b, c, options(func(o *state.Options) { o.MaxWaitTimeSeconds = limit }))
		var pushed []int64
		for i := range 400 {
			l.push(10, fmt.Sprint(i))
			pushed = append(pushed, l.p().LastPush)
			if random.IntN(6) == 0 {
				l.flush()
				assert.NilError(t, b.Store.Merger.RunIfDue())
			}
			pause := state.Millisecond + random.Int64N(2*state.Second)
			if random.IntN(100) == 0 {
				pause += limit * state.Second
			}
			l.cycle(pause)
			want, _ := slices.BinarySearch(pushed, b.Engine.Now()-limit*state.Second)
			assert.Equal(t, int(l.start()), want, "limit %d, round %d", limit, i)
		}
	}
}

func TestR90_OneRoundTakesAnyNumberOfPartitions(t *testing.T) {
	r := newRig(t)
	r.settings("q", "maxWaitTimeSeconds=100")
	for round := range 20 {
		items := make([]produce.PushItem, 1000)
		for i := range items {
			items[i] = produce.PushItem{Queue: "q", Partition: fmt.Sprint(round, "-", i), Payload: []byte("1")}
		}
		r.pushItems(items)
		r.later(state.Second)
	}
	r.later(100 * state.Second)
	r.b.retention.Run()
	for p := range r.b.Engine.State.Partitions.All() {
		assert.Assert(t, p.Empty(), p.Name)
	}
}

// pushToEach pushes one message to each of the first n partitions of the queue q.
func (r *rig) pushToEach(n int) {
	r.Helper()
	items := make([]produce.PushItem, n)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: fmt.Sprint(i), Payload: []byte("1")}
	}
	r.pushItems(items)
}

func TestR90_ARoundIsExactWithinTheRunsOfManyPartitions(t *testing.T) {
	r := newRig(t)
	r.settings("q", "maxWaitTimeSeconds=100")
	for second := range 10 {
		r.pushToEach(600)
		r.later(state.Second)
		if second%5 == 4 {
			r.flushed()
		}
	}
	r.later(90*state.Second + state.Second/2)
	for _, expired := range []int64{1, 4, 7, 10} {
		r.b.retention.Run()
		for p := range r.b.Engine.State.Partitions.All() {
			assert.Equal(t, p.Retained(), 10-expired, p.Name)
		}
		r.later(3 * state.Second)
	}
}
