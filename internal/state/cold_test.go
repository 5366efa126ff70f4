package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/index"
	"queend/segment"
)

// coldChanges makes random changes to objects and to the partitions that have runs in them.
type coldChanges struct {
	*rand.Rand
	state   *State
	reached map[string]bool
}

func (c *coldChanges) apply() {
	s := c.state
	rec := NewRecord(s.LastTimestamp + 1)
	var p *Partition
	var o *Object
	if all := slices.Collect(s.Partitions.All()); len(all) > 0 {
		p = all[c.IntN(len(all))]
	}
	if all := slices.Collect(s.Objects.All()); len(all) > 0 {
		o = all[c.IntN(len(all))]
	}
	switch n := c.IntN(40); {
	case len(s.Queues) == 0:
		rec.Add(&QueueSet{ID: s.LastQueue + 1, Name: "q"})
	case p == nil || n < 2:
		id := s.LastPartition + 1
		rec.Add(&PartitionNew{ID: id, Queue: s.LastQueue, UUID: queend.ID{byte(id), byte(id >> 8)}, Name: fmt.Sprint(id)})
	case o == nil || n < 5:
		rec.Add(&ObjectSet{ObjectInfo{Number: ObjectNumber(rec), Name: queend.ID{byte(c.Uint32())}, Queue: s.LastQueue}})
	case p.Empty() || n < 14:
		for i := range queend.Offset(4) {
			rec.AddMessage(p.ID, p.End+i, &segment.Message{TxnID: []byte("id")})
		}
	case n < 28:
		rec.Add(&ObjectRuns{Number: o.Number, Runs: []PartitionRun{{p.ID, c.runFor(p)}}})
	case n < 32:
		start := p.Start + queend.Offset(1+c.IntN(3))
		if c.IntN(2) == 0 {
			rec.Add(&ObjectsPurged{Partition: p.ID, Below: start})
		}
		rec.Add(&LogStart{Partition: p.ID, Start: start})
	case n < 35:
		info := o.ObjectInfo
		info.Bytes, info.RetiredAt = c.Int64N(1000), c.Int64N(2)
		rec.Add(&ObjectSet{info})
	case n < 38 && o.Runs == 0:
		rec.Add(&ObjectGone{Number: o.Number})
		c.reached["an object is gone"] = true
	case n == 38:
		rec.Add(&PartitionGone{ID: p.ID})
		c.reached["a partition with cold runs is gone"] = c.reached["a partition with cold runs is gone"] || len(p.Cold()) > 0
	case n == 39 && c.IntN(3) == 0:
		rec.Add(&QueueGone{ID: s.LastQueue})
		c.reached["a queue with cold runs is gone"] = c.reached["a queue with cold runs is gone"] || s.Objects.Runs > 0
	}
	s.ApplyRecord(rec.Encoder.Buf)
}

// runFor returns a run that continues the cold runs, replaces one, or probably does not fit.
func (c *coldChanges) runFor(p *Partition) index.Run {
	run := index.Run{First: p.LocalStart(), Bytes: 1 + c.Uint64N(100), Pos: c.Uint64N(1000), LastTime: c.state.LastTimestamp}
	if c.IntN(5) == 0 {
		run.First = queend.Offset(c.Int64N(int64(p.End)))
	}
	run.Last = run.First + queend.Offset(c.IntN(3))
	if cold := p.Cold(); len(cold) > 0 && c.IntN(3) == 0 {
		old := cold[c.IntN(len(cold))]
		run.First, run.Last = max(old.First, p.Start), old.Last
		c.reached["a run is replaced"] = true
	}
	return run
}

// describeCold returns the objects and the cold runs. It checks their invariants, and what is derived from them.
func describeCold(t *testing.T, s *State) string {
	t.Helper()
	var text strings.Builder
	runs, live := map[queend.FileID]int{}, map[queend.FileID]int64{}
	for p := range s.Partitions.All() {
		fmt.Fprintln(&text, p.ID, p.Start, p.End, p.Cold())
		assert.Equal(t, p.ColdBytes(), bytesOf(p.Cold()))
		next := p.Start
		for i, run := range p.Cold() {
			follows := run.First == next || i == 0 && run.First < next
			assert.Assert(t, follows && next <= run.Last && run.Last < p.End, "%v do not continue %d", p.Cold(), p.Start)
			next = run.Last + 1
			runs[run.File]++
			live[run.File] += int64(run.Bytes)
		}
	}
	var total ObjectTable
	for o := range s.Objects.All() {
		fmt.Fprintln(&text, o.ObjectInfo)
		assert.Assert(t, o.Runs == runs[o.Number] && o.LiveBytes == live[o.Number], "%+v has %d runs", *o, runs[o.Number])
		total.Runs, total.Bytes, total.LiveBytes = total.Runs+o.Runs, total.Bytes+o.Bytes, total.LiveBytes+o.LiveBytes
		delete(runs, o.Number)
	}
	assert.Assert(t, len(runs) == 0, "runs are in the unknown objects %v", runs)
	assert.Equal(t, [3]int64{int64(s.Objects.Runs), s.Objects.Bytes, s.Objects.LiveBytes}, [3]int64{int64(total.Runs), total.Bytes, total.LiveBytes})
	return text.String()
}

func TestAChainOfCheckpointsHoldsTheObjectsAndColdRunsOfItsLastCut(t *testing.T) {
	reached := map[string]bool{}
	for seed := range uint64(40) {
		s := New()
		c := &coldChanges{rand.New(rand.NewPCG(seed, 0)), s, reached}
		change := func() {
			for range c.IntN(8) {
				c.apply()
			}
		}
		checkChains(t, seed, s, c.Rand, change, func(s *State) string { return fmt.Sprint(describeCold(t, s), digestOf(s)) })
	}
	for _, what := range []string{"a run is replaced", "an object is gone", "a partition with cold runs is gone", "a queue with cold runs is gone"} {
		assert.Check(t, reached[what], "in no seed %s", what)
	}
}

func TestTheDigestCoversObjectsAndColdRuns(t *testing.T) {
	digest := func(change func(*ObjectInfo, *index.Run)) Digest {
		s, o, run := consumedPartition(), ObjectInfo{Number: objectBit | 1}, index.Run{Last: 1}
		rec := NewRecord(s.LastTimestamp + 1)
		for offset := range queend.Offset(3) {
			rec.AddMessage(1, offset, &segment.Message{TxnID: []byte("id")})
		}
		s.ApplyRecord(rec.Encoder.Buf)
		change(&o, &run)
		applyEvents(s, &ObjectSet{o}, &ObjectRuns{Number: o.Number, Runs: []PartitionRun{{1, run}}})
		assert.Equal(t, s.Objects.Runs, 1)
		return digestOf(s)
	}
	seen := map[Digest]bool{}
	for i, change := range []func(*ObjectInfo, *index.Run){
		func(*ObjectInfo, *index.Run) {},
		func(o *ObjectInfo, _ *index.Run) { o.Number++ },
		func(o *ObjectInfo, _ *index.Run) { o.Timeline[0]++ },
		func(o *ObjectInfo, _ *index.Run) { o.Name[0]++ },
		func(o *ObjectInfo, _ *index.Run) { o.Bytes++ },
		func(o *ObjectInfo, _ *index.Run) { o.PurgedAt++ },
		func(o *ObjectInfo, _ *index.Run) { o.RetiredAt++ },
		func(_ *ObjectInfo, r *index.Run) { r.Last++ },
		func(_ *ObjectInfo, r *index.Run) { r.Pos++ },
		func(_ *ObjectInfo, r *index.Run) { r.LastTime++ },
	} {
		d := digest(change)
		assert.Assert(t, !seen[d] && d == digest(change), "change %d", i)
		seen[d] = true
	}
}

// A queue with maxBytes asks for the size under the lock, at each push and for each message that it drops.
func TestTheSizeOfALongColdBacklogTakesNoWalkOfItsRuns(t *testing.T) {
	const runs, size = 200_000, 10
	s, cold := consumedPartition(), make(index.Runs, runs)
	for i := range cold {
		cold[i] = index.Run{File: objectBit, First: queend.Offset(2 * i), Last: queend.Offset(2*i + 1), Bytes: size}
	}
	p := s.Partitions.Get(1)
	p.End, p.Flushed = 2*runs, 2*runs
	applyEvents(s, &ColdRunsSet{1, cold})
	for _, from := range []queend.Offset{1, 2, runs - 1, runs + 1, 2*runs - 1, 2 * runs} {
		assert.Equal(t, p.BytesFrom(from), int64(p.End-from)*size/2)
	}
	for began := time.Now(); !p.Empty(); applyEvents(s, &LogStart{Partition: 1, Start: p.Start + 2}) {
		if got := p.BytesFrom(p.Start); got != p.Retained()*size/2 || time.Since(began) > 20*time.Second {
			t.Fatalf("%d bytes from offset %d on, after %v", got, p.Start, time.Since(began))
		}
	}
}
