package broker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// clock is a test's time in microseconds. Each read advances it by tick. It is atomic because the
// log reads it too.
type clock struct{ now, tick atomic.Int64 }

func (c *clock) read() int64     { return c.now.Add(c.tick.Load()) }
func (c *clock) advance(d int64) { c.now.Add(d) }

func newClock() *clock {
	c := &clock{}
	c.now.Store(1_700_000_000 * state.Second)
	return c
}

func emptyDisk(string) (uint64, uint64, error) { return 1 << 30, 100 << 30, nil }

// testConfig configures a broker with small limits and no background work.
func testConfig(dir string, c *clock) engine.Config {
	return engine.Config{
		Dir: dir, Now: c.read, Manual: true, StatDisk: emptyDisk, Rand: rand.New(rand.NewPCG(1, 2)),
		TailBytes: 64 << 10, SegmentBytes: 256 << 10, CheckpointBytes: 256 << 10, DedupCacheBytes: 1 << 20,
	}
}

// openTest opens a broker that is closed when the test ends.
func openTest(t *testing.T, cfg engine.Config) *Broker {
	t.Helper()
	b, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	b.Store.Checkpointer.WalkStep, b.Store.InstallStep = 3, 2
	t.Cleanup(func() {
		if !b.Engine.Tasks.Stopping() {
			kill(t, b)
		}
	})
	return b
}

// kill closes a broker without a checkpoint, so that the next start replays the log.
func kill(t *testing.T, b *Broker) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := b.Close(ctx); err != nil {
		t.Error(err)
	}
}

// settled waits until every appended record is durable.
func settled(t *testing.T, b *Broker) {
	t.Helper()
	if err := b.Engine.Log.Wait(context.Background(), b.Engine.Log.Last()); err != nil {
		t.Fatal(err)
	}
}

// copyDir copies a data directory as a crash at this moment would leave it.
func copyDir(t *testing.T, from string) string {
	t.Helper()
	for {
		to := t.TempDir()
		err := os.CopyFS(to, os.DirFS(from))
		if err == nil {
			return to
		}
		// Retry if the log created or removed a generation during the copy.
		if !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
}

// reopened opens a copy of the directory as it is on disk now.
func reopened(t *testing.T, b *Broker, c *clock) *Broker {
	t.Helper()
	settled(t, b)
	return openTest(t, testConfig(copyDir(t, b.Engine.Config.Dir), c))
}

// dump renders the whole state and every retained message, one entity per line, in a fixed order.
func dump(t *testing.T, b *Broker) string {
	t.Helper()
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	s := b.Engine.State
	for _, q := range s.Queues {
		dlq := queend.PartitionID(0)
		if q.DeadLetterPartition != nil {
			dlq = q.DeadLetterPartition.ID
		}
		add("queue %d %v %v created %d labels %q %q implicit %v opts %+v named %v groups %d parts %d deadLetters %d dlq %d",
			q.ID, q.UUID, q.QueueKey, q.Created, q.Namespace, q.Task, q.Implicit, q.Options,
			s.Names[q.QueueKey] == q, len(q.Groups), q.ByName.Len(), q.DeadLetters.Len(), dlq)
	}
	for p := range s.Partitions.All() {
		runs := slices.Clone(p.Runs())
		for i := range runs {
			runs[i].Low, runs[i].High = 0, 0 // derived, not logged
		}
		add("partition %d %v of %d name %q internal %v created %d lastTime %d lastUse %d start %d end %d flushed %d deadLetters %d runs %v",
			p.ID, p.UUID, p.Queue.ID, p.Name, !p.Listed, p.Created, p.LastPush, p.LastUse,
			p.Start, p.End, p.Flushed, p.DeadLetters, runs)
		for cur := range p.Cursors.All() {
			if s.Groups[cur.Group] != nil {
				var l state.Inflight
				if cur.Inflight != nil {
					l = *cur.Inflight
				}
				flat := *cur
				flat.Inflight = nil
				add("cursor %d/%d %+v inflight %v %+v", p.ID, cur.Group, flat, cur.Inflight != nil, l)
			}
		}
		for _, m := range readAll(t, b, p) {
			add("message %d/%08d %v %q %v %q %v %q %v %q at %d", p.ID, m.Offset, m.ID, m.TxnID, m.TraceID, m.Producer,
				m.HasProducer, m.Headers, m.Encrypted, m.Payload, m.Time)
		}
	}
	for _, g := range s.Groups {
		add("group %d %q of %d created %d mode %q %v seed %d %d %d popped %v", g.ID, g.Name, g.Queue.ID, g.Created, g.Mode,
			g.Conflation, g.Seed, g.SeedMax, g.Start, g.Popped)
	}
	for _, l := range s.Labels {
		add("label %+v mode %q %v seed %d", l.LabelKey, l.Mode, l.Conflation, l.Seed)
	}
	for _, l := range s.DeadLetters {
		add("dead letter %v of %d group %q part %d off %d at %d failed %d", l.ID, l.Queue.ID, l.Group, l.Partition, l.Offset, l.StoredAt, l.FailedAt)
	}
	for _, f := range s.Catalog.Files {
		add("file %d bytes %d runs %d", f.ID, f.Bytes, f.Runs)
	}
	slices.Sort(lines)
	add("last %d %d %d %d timestamp %d flags %v %v totals %+v tail %d", s.LastQueue, s.LastPartition, s.LastGroup, s.Catalog.LastFile,
		s.LastTimestamp, s.Maintenance, s.PopMaintenance, s.Totals, s.TailBytes.Load())
	return strings.Join(lines, "\n")
}

// readAll reads every retained message of a partition.
func readAll(t *testing.T, b *Broker, p *state.Partition) []segment.Message {
	t.Helper()
	v := b.Store.View(p, p.Start, 1<<40)
	defer v.Release()
	var all []segment.Message
	for {
		got, err := v.Read(10_000)
		if err != nil {
			t.Fatal(err)
		}
		if len(got) == 0 {
			break
		}
		all = append(all, got...)
	}
	if int64(len(all)) != p.Retained() {
		t.Fatalf("partition %d: %d messages read, %d are retained", p.ID, len(all), p.Retained())
	}
	return all
}

// sameDump fails with the first lines that differ.
func sameDump(t *testing.T, what, want, got string) {
	t.Helper()
	if want == got {
		return
	}
	a, b := strings.Split(want, "\n"), strings.Split(got, "\n")
	var diff []string
	for _, l := range a {
		if !slices.Contains(b, l) {
			diff = append(diff, "- "+l)
		}
	}
	for _, l := range b {
		if !slices.Contains(a, l) {
			diff = append(diff, "+ "+l)
		}
	}
	t.Fatalf("%s: states differ:\n%s", what, strings.Join(diff[:min(len(diff), 12)], "\n"))
}

// world generates random but valid events.
type world struct {
	b *Broker
	r *rand.Rand
	n int
}

func pick[V any](w *world, from iter.Seq[V], less func(a, b V) int) (v V) {
	all := slices.SortedFunc(from, less)
	if len(all) == 0 {
		return v
	}
	return all[w.r.IntN(len(all))]
}

func (w *world) queue() *state.Queue {
	return pick(w, maps.Values(w.b.Engine.State.Queues), func(a, b *state.Queue) int { return int(a.ID) - int(b.ID) })
}

func (w *world) group() *state.Group {
	return pick(w, maps.Values(w.b.Engine.State.Groups), func(a, b *state.Group) int { return int(a.ID) - int(b.ID) })
}

func (w *world) partition() *state.Partition {
	return pick(w, w.b.Engine.State.Partitions.All(), func(a, b *state.Partition) int { return int(a.ID) - int(b.ID) })
}

func (w *world) pickDeadLetter() *state.DeadLetter {
	return pick(w, maps.Values(w.b.Engine.State.DeadLetters), func(a, b *state.DeadLetter) int { return strings.Compare(a.ID.String(), b.ID.String()) })
}

// act commits one random record.
func (w *world) act() {
	w.b.Engine.Locked(func() {
		rec := w.b.Engine.Begin()
		w.n++
		switch k := w.r.IntN(100); {
		case k < 4:
			w.newQueue(rec)
		case k < 5:
			if q := w.queue(); q != nil {
				rec.Add(&state.QueueGone{ID: q.ID})
			}
		case k < 12:
			w.newPartition(rec)
		case k < 13:
			if p := w.partition(); p != nil && p.Listed {
				rec.Add(&state.PartitionGone{ID: p.ID})
			}
		case k < 17:
			w.newGroup(rec)
		case k < 18:
			if g := w.group(); g != nil {
				rec.Add(&state.GroupGone{ID: g.ID})
			}
		case k < 20:
			key := state.LabelKey{Namespace: fmt.Sprint(w.r.IntN(3)), Group: fmt.Sprint(w.r.IntN(3))}
			rec.Add(&state.LabelSet{LabelKey: key, Mode: "all", Seed: rec.Timestamp, Gone: w.r.IntN(3) == 0})
		case k < 60:
			w.push(rec)
		case k < 85:
			w.cursor(rec)
		case k < 90:
			if p := w.partition(); p != nil && !p.Empty() && p.Listed {
				rec.Add(&state.LogStart{Partition: p.ID, Start: p.Start + queend.Offset(w.r.Int64N(p.Retained()+1))})
			}
		case k < 95:
			w.deadLetter(rec)
		case k < 97:
			if l := w.pickDeadLetter(); l != nil {
				rec.Add(&state.DeadLetterGone{ID: l.ID})
			}
		case k < 98:
			rec.Add(&state.FlagsSet{Maintenance: w.r.IntN(2) == 0, PopMaintenance: w.r.IntN(2) == 0})
		}
		rec.Totals.PushRequests++
		w.b.Engine.Commit(rec)
	})
}

func (w *world) newQueue(rec *state.Record) {
	o := state.DefaultOptions()
	o.LeaseTime = w.r.Int64N(100)
	id := w.b.Engine.State.LastQueue + 1
	if q := w.queue(); q != nil && w.r.IntN(2) == 0 {
		rec.Add(&state.QueueSet{ID: q.ID, UUID: q.UUID, Name: q.Name, Created: q.Created, Namespace: fmt.Sprint(w.n), Options: o})
		return
	}
	name := fmt.Sprint("q", w.r.IntN(20))
	if w.b.Engine.State.Names[state.QueueKey{Name: name}] == nil {
		rec.Add(&state.QueueSet{ID: id, UUID: w.b.Engine.MintID(rec.Timestamp), Name: name, Created: rec.Timestamp, Options: o})
	}
}

func (w *world) newPartition(rec *state.Record) {
	q := w.queue()
	if q == nil {
		return
	}
	name := fmt.Sprint("p", w.r.IntN(30))
	if w.b.Engine.State.Partition(q, name) == nil {
		rec.Add(&state.PartitionNew{
			ID: w.b.Engine.State.LastPartition + 1, Queue: q.ID, UUID: w.b.Engine.MintID(rec.Timestamp), Name: name, Created: rec.Timestamp,
		})
	}
}

func (w *world) newGroup(rec *state.Record) {
	q := w.queue()
	if q == nil {
		return
	}
	name := fmt.Sprint("g", w.r.IntN(4))
	if q.Groups[name] == nil {
		rec.Add(&state.GroupSet{
			ID: w.b.Engine.State.LastGroup + 1, Queue: q.ID, Name: name, Created: rec.Timestamp, Mode: "new",
			Seed: rec.Timestamp - w.r.Int64N(100), SeedMax: w.b.Engine.State.LastPartition, Start: rec.Timestamp, Popped: w.r.IntN(2) == 0,
		})
	}
}

func (w *world) messages(rec *state.Record, count int) []byte {
	var e codec.Encoder
	for range count {
		id := w.b.Engine.MintID(rec.Timestamp)
		m := segment.Message{ID: id, TxnID: id.Append(nil), Payload: make([]byte, w.r.IntN(300))}
		for i := range m.Payload {
			m.Payload[i] = 'a' + byte(w.r.IntN(26))
		}
		if w.r.IntN(2) == 0 {
			m.TxnID = fmt.Append(nil, "txn-", w.n)
		}
		if w.r.IntN(5) == 0 {
			m.Producer, m.HasProducer, m.Headers, m.TraceID, m.Encrypted = []byte("me"), true, []byte("{}"), id, true
		}
		codec.AppendMessage(&e, &m)
	}
	return e.Buf
}

func (w *world) push(rec *state.Record) {
	if p := w.partition(); p != nil && p.Listed {
		n := 1 + w.r.IntN(20)
		rec.Add(&state.Pushed{Partition: p.ID, First: p.End, Count: n, Raw: w.messages(rec, n)})
	}
}

func (w *world) cursor(rec *state.Record) {
	p := w.partition()
	if p == nil || len(p.Queue.Groups) == 0 || !p.Listed {
		return
	}
	g := pick(w, maps.Values(p.Queue.Groups), func(a, b *state.Group) int { return int(a.ID) - int(b.ID) })
	cur := state.Cursor{Group: g.ID, Committed: queend.Offset(w.r.Int64N(int64(p.End)+1)) - 1, LastDelivery: rec.Timestamp}
	if w.r.IntN(2) == 0 {
		cur.Inflight = &state.Inflight{Lease: w.b.Engine.MintID(rec.Timestamp), LeaseUntil: rec.Timestamp + w.r.Int64N(state.Second), BatchEnd: p.End, Claimed: rec.Timestamp, Retry: w.r.Int64N(3)}
	}
	if w.r.IntN(3) == 0 {
		cur.Settled, cur.SettledFrom, cur.SettledTo = w.b.Engine.MintID(rec.Timestamp), 1, 2
	}
	rec.Add(&state.CursorSet{Partition: p.ID, Cursor: cur})
}

func (w *world) deadLetter(rec *state.Record) {
	p := w.partition()
	if p == nil || p.End == 0 || !p.Listed {
		return
	}
	box, at := queend.PartitionID(0), queend.Offset(0)
	if d := p.Queue.DeadLetterPartition; d != nil {
		box, at = d.ID, d.End
	} else {
		box = w.b.Engine.State.LastPartition + 1
		rec.Add(&state.PartitionNew{ID: box, Queue: p.Queue.ID, UUID: w.b.Engine.MintID(rec.Timestamp), Created: rec.Timestamp, Internal: true})
	}
	rec.Add(&state.Pushed{Partition: box, First: at, Count: 1, Raw: w.messages(rec, 1)})
	rec.Add(&state.DeadLettered{ID: w.b.Engine.MintID(rec.Timestamp), Queue: p.Queue.ID, Group: "g", Partition: p.ID, Offset: p.End - 1, StoredAt: at})
}

func (w *world) acts(n int) {
	for range n {
		w.act()
	}
}

// filesOf lists the paths in a subdirectory of the data directory.
func filesOf(t *testing.T, b *Broker, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(b.Engine.Config.Dir, dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// setDiskFull closes or opens the disk gate.
func setDiskFull(e *engine.Engine, full bool) {
	if e.Config.StatDisk = emptyDisk; full {
		e.Config.StatDisk = func(string) (uint64, uint64, error) { return 99 << 30, 100 << 30, nil }
	}
	e.Disk.Check()
}
