package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
	"queend/test/harness"
)

// known is one message in the model that lookups are compared with.
type known struct {
	txn  string
	id   queend.ID
	time int64
}

// testPartition is a partition that a test writes events to directly, and a model of its messages.
type testPartition struct {
	t   *testing.T
	b   *Broker
	c   *clock
	id  queend.PartitionID
	all []known // by offset
}

// newTestPartition creates a queue with one partition.
func newTestPartition(t *testing.T, b *Broker, c *clock, opts state.Options) *testPartition {
	t.Helper()
	l := &testPartition{t: t, b: b, c: c}
	b.Engine.Locked(func() {
		rec := b.Engine.Begin()
		q := b.Engine.State.LastQueue + 1
		l.id = b.Engine.State.LastPartition + 1
		rec.Add(&state.QueueSet{ID: q, UUID: b.Engine.MintID(rec.Timestamp), Name: fmt.Sprint("q", q), Created: rec.Timestamp, Options: opts})
		rec.Add(&state.PartitionNew{ID: l.id, Queue: q, UUID: b.Engine.MintID(rec.Timestamp), Name: "Default", Created: rec.Timestamp})
		b.Engine.Commit(rec)
	})
	return l
}

func (l *testPartition) p() *state.Partition { return l.b.Engine.State.Partitions.Get(l.id) }

// push appends one message of the given payload size for each transaction id.
func (l *testPartition) push(size int, txns ...string) {
	l.b.Engine.Locked(func() {
		rec := l.b.Engine.Begin()
		v := &state.Pushed{Partition: l.id, First: l.p().End, Count: len(txns)}
		for _, txn := range txns {
			m := segment.Message{ID: l.b.Engine.MintID(rec.Timestamp), TxnID: []byte(txn), Payload: make([]byte, size)}
			for i := range m.Payload {
				m.Payload[i] = byte(l.b.Engine.Config.Rand.Uint32())
			}
			var e codec.Encoder
			codec.AppendMessage(&e, &m)
			v.Raw = append(v.Raw, e.Buf...)
			l.all = append(l.all, known{txn, m.ID, rec.Timestamp})
		}
		rec.Add(v)
		l.b.Engine.Commit(rec)
	})
}

func (l *testPartition) flush() {
	l.t.Helper()
	if _, err := l.b.Store.Flusher.Flush(); err != nil {
		l.t.Fatal(err)
	}
}

func (l *testPartition) setStart(off queend.Offset) {
	l.b.Engine.Locked(func() {
		rec := l.b.Engine.Begin()
		rec.Add(&state.LogStart{Partition: l.id, Start: off})
		l.b.Engine.Commit(rec)
	})
}

// find calls ask and loads until the lookup is ready. It fails after 20 rounds.
func (l *testPartition) find(ask func(lookup *store.IDLookup) bool) {
	l.t.Helper()
	lookup := l.b.Store.NewLookup()
	defer lookup.Release()
	for range 20 {
		ready := false
		l.b.Engine.Locked(func() { ready = ask(lookup) })
		if ready {
			return
		}
		if !lookup.Pending() {
			l.t.Fatal("not ready and nothing to load")
		}
		if err := lookup.Load(); err != nil {
			l.t.Fatal(err)
		}
	}
	l.t.Fatal("a lookup makes no progress")
}

func (l *testPartition) lookup(txn string, since int64, lo, hi queend.Offset) (m store.Match) {
	l.t.Helper()
	l.find(func(lookup *store.IDLookup) (ready bool) {
		m, ready = lookup.Find(l.p(), []byte(txn), since, lo, hi)
		return ready
	})
	var again store.Match
	l.find(func(lookup *store.IDLookup) (ready bool) {
		again, ready = lookup.FindNew(l.p(), []byte(txn), segment.Hash([]byte(txn)), since, lo, hi)
		return ready
	})
	if again != m {
		l.t.Fatalf("%q in [%d, %d]: %+v by comparing, %+v by filters", txn, lo, hi, m, again)
	}
	return m
}

func (l *testPartition) lookupModel(txn string, since int64, lo, hi queend.Offset) store.Match {
	for off := max(lo, 0); off <= hi && int(off) < len(l.all); off++ {
		if k := l.all[off]; k.txn == txn && k.time >= since {
			return store.Match{Found: true, Offset: off, ID: k.id}
		}
	}
	return store.Match{}
}

func TestAnIDLookupAgreesWithAPlainList(t *testing.T) {
	harness.SkipUnderRace(t)
	t.Parallel()
	for _, cache := range []int64{1, 3000, 1 << 20} {
		for seed := range uint64(3) {
			c := newClock()
			cfg := testConfig(t.TempDir(), c)
			cfg.DedupCacheBytes = cache
			b := openTest(t, cfg)
			l := newTestPartition(t, b, c, state.DefaultOptions())
			r := rand.New(rand.NewPCG(seed, 3))
			for range 60 {
				c.advance(r.Int64N(state.Second))
				var txns []string
				for range 1 + r.IntN(30) {
					txns = append(txns, l.someID(r))
				}
				l.push(r.IntN(100), txns...)
				switch r.IntN(8) {
				case 0, 1:
					l.flush()
				case 2:
					if err := b.Store.Merger.RunIfDue(); err != nil {
						t.Fatal(err)
					}
				case 3:
					l.setStart(queend.Offset(r.IntN(len(l.all))) / 2)
				}
				for range 20 {
					l.compare(r)
				}
			}
		}
	}
}

// someID returns an id that may have been pushed before: plain text, a random UUID, a rising UUID
// or a recent id.
func (l *testPartition) someID(r *rand.Rand) string {
	switch n := len(l.all); r.IntN(4) {
	case 0:
		return fmt.Sprint("id", r.IntN(2000))
	case 1:
		return queend.ID{7, byte(r.IntN(4)), byte(r.IntN(256))}.String()
	case 2:
		return queend.ID{7, 1, byte(n >> 8), byte(n), byte(r.IntN(3))}.String()
	default:
		if n == 0 {
			return ""
		}
		return l.all[n-1-r.IntN(min(n, 300))].txn
	}
}

// compare checks random lookups by id, time and offset against the model.
func (l *testPartition) compare(r *rand.Rand) {
	l.t.Helper()
	n := len(l.all)
	txn := l.someID(r)
	since := l.all[r.IntN(n)].time + r.Int64N(2)
	if r.IntN(2) == 0 {
		since = 0
	}
	lo, hi := queend.Offset(0), queend.Offset(n-1)
	if r.IntN(2) == 0 {
		lo, hi = queend.Offset(r.IntN(n)), queend.Offset(r.IntN(n))
	}
	if got, want := l.lookup(txn, since, lo, hi), l.lookupModel(txn, since, lo, hi); got != want {
		l.t.Fatalf("lookup(%q, %d, %d, %d) = %+v, want %+v", txn, since, lo, hi, got, want)
	}
	p := l.p()
	at := since
	want := p.Start
	for want < p.End && l.all[want].time < at {
		want++
	}
	var first queend.Offset
	l.find(func(lookup *store.IDLookup) (ready bool) { first, ready = lookup.FirstAt(p, at); return ready })
	if first != want {
		l.t.Fatalf("firstAt(%d) = %d, want %d", at, first, want)
	}
	if p.Empty() {
		return
	}
	off := p.Start + queend.Offset(r.Int64N(p.Retained()))
	l.find(func(lookup *store.IDLookup) bool {
		at, ready := lookup.TimeAt(p, off)
		if ready && at != l.all[off].time {
			l.t.Fatalf("offset %d: time %d, want %+v", off, at, l.all[off])
		}
		return ready
	})
}

func TestAViewReadsWhatWasThereWhenItWasTaken(t *testing.T) {
	c := newClock()
	b := openTest(t, testConfig(t.TempDir(), c))
	l := newTestPartition(t, b, c, state.DefaultOptions())
	for i := range 12 {
		l.push(50, fmt.Sprint("a", i), fmt.Sprint("b", i), fmt.Sprint("c", i))
		if i%2 == 0 {
			l.flush()
		}
	}
	var v *store.View
	b.Engine.Locked(func() { v = b.Store.View(l.p(), 4, 28) })
	l.push(10, "later")
	l.flush()
	l.setStart(30)
	c.advance(11 * state.Minute) // old small files are merged even when they are few
	if err := b.Store.Merger.RunIfDue(); err != nil {
		t.Fatal(err)
	}
	settled(t, b)
	b.Store.DeleteRetiredFiles()
	var got []segment.Message
	for {
		part, err := v.Read(120)
		if err != nil {
			t.Fatal(err)
		}
		if len(part) == 0 {
			break
		}
		if len(part) > 2 {
			t.Fatalf("%d messages of 50 bytes in 120", len(part))
		}
		got = append(got, part...)
	}
	if len(got) != 28 {
		t.Fatalf("%d messages, want 28", len(got))
	}
	for i, m := range got {
		off := queend.Offset(4 + i)
		if m.Offset != off || string(m.TxnID) != l.all[off].txn || m.Gone || len(m.Payload) != 50 {
			t.Fatalf("message %d: %+v", off, m)
		}
	}
	before := len(filesOf(t, b, "segments"))
	v.Release()
	b.Store.DeleteRetiredFiles()
	if after := len(filesOf(t, b, "segments")); after >= before {
		t.Fatalf("%d segment files with the view, %d without", before, after)
	}
}

// A pop judges visibility at one instant, however many reads it needs. Messages that become
// visible meanwhile are left for the next pop.
func TestAPopOfTheNewestVisibleMessageEndsThoughTimeGoesOn(t *testing.T) {
	l := tenSeconds(t, options(func(o *state.Options) { o.DelayedProcessing = 5 }), true) // 10, 9, 8 ... 1 s old
	l.flush()
	l.c.tick.Store(1)
	req := consume.PopRequest{Queue: "q1", Group: "g", Mode: "all", Conflation: true}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	res, err := l.b.Consumer.Pop(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	if len(res.Messages) != 1 || res.Messages[0].Offset != 5 {
		t.Fatalf("%d messages, %+v; want the one of 5 s ago, at offset 5", len(res.Messages), res.Messages)
	}
}

// Without a delay, a message that is pushed while a conflating pop reads counts as the newest
// (R71).
func TestAPopOfTheNewestMessageGivesWhatCameWhileItRead(t *testing.T) {
	l := tenSeconds(t, state.DefaultOptions(), true)
	l.flush()
	l.c.tick.Store(1)
	req := consume.PopRequest{Queue: "q1", Group: "g", Mode: "all", Conflation: true}
	loaded := make(chan struct{}, 1)
	turn := l.b.BeginCommitBatch()
	poll, err := turn.Pop(&req, func() { loaded <- struct{}{} })
	if err != nil {
		t.Fatal(err)
	}
	if _, done, err := turn.Next(poll); done || err != nil {
		t.Fatalf("done %v, %v; but the newest message is in a file", done, err)
	}
	l.push(10, "meanwhile")
	<-loaded
	res, done, err := turn.Next(poll)
	if err := errors.Join(err, turn.End()); err != nil || !done || len(res.Messages) != 1 || res.Messages[0].Offset != 10 {
		t.Fatalf("done %v, %v, %+v; want the message at offset 10", done, err, res)
	}
}

func TestTheRangeOfAShortRunIsLearnedAfterAStart(t *testing.T) {
	c, dir := newClock(), t.TempDir()
	l := newTestPartition(t, openTest(t, testConfig(dir, c)), c, state.DefaultOptions())
	uuid := func(n byte) string { return queend.ID{7: n}.String() }
	txns := []string{uuid(5), "no uuid", uuid(9), uuid(2)}
	l.push(1, txns...)
	l.flush()
	if err := l.b.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	l.b = openTest(t, testConfig(dir, c))
	if l.lookup(uuid(10), 0, 0, 0).Found || l.p().MaxSortKey(0) != 9 {
		t.Errorf("ids above sort key %d need not be looked up, want 9", l.p().MaxSortKey(0))
	}
	for i, txn := range txns {
		if m := l.lookup(txn, 0, 0, 3); !m.Found || m.Offset != queend.Offset(i) {
			t.Errorf("%s is at %+v, want offset %d", txn, m, i)
		}
	}
}

func TestMaxSortKeyCoversAWindowThatIsWidenedOrFlushed(t *testing.T) {
	c := newClock()
	l := newTestPartition(t, openTest(t, testConfig(t.TempDir(), c)), c, state.DefaultOptions())
	push := func(key byte) { l.push(1, queend.ID{7: key}.String()) }
	check := func(since int64, want uint64) {
		t.Helper()
		for range 2 { // the second result is cached
			if got := l.p().MaxSortKey(since); got != want {
				t.Errorf("the highest sort key is %d, want %d", got, want)
			}
		}
	}
	push(7)
	l.flush()
	push(3)
	wide := l.all[0].time
	check(wide+1, 3)
	check(wide, 7)
	push(9)
	check(wide, 9)
	l.flush()
	push(1)
	check(wide, 9)
}
