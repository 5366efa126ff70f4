package state

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
)

// orderChanges makes random changes to queues whose partitions share pages, and packs them now and then.
type orderChanges struct {
	*rand.Rand
	state *State
}

func newOrderChanges(seed uint64) orderChanges {
	c := orderChanges{rand.New(rand.NewPCG(seed, 0)), finishedOrders(PageSize)}
	applyEvents(c.state, &QueueSet{ID: 2, Name: "other"})
	for range 2 * PageSize {
		addOrder(c.state, c.queue().ID)
	}
	packAll(c.state)
	return c
}

func (c orderChanges) queue() *Queue {
	return slices.SortedFunc(maps.Values(c.state.Queues), CompareQueues)[c.IntN(2)]
}

func (c orderChanges) apply() {
	s, q, group := c.state, c.queue(), []string{"g", "h"}[c.IntN(2)]
	ids := slices.Collect(q.Walk().Rest())
	switch n := c.IntN(1000); {
	case len(ids) == 0 || n < 80:
		addOrder(s, q.ID)
	case n < 180:
		packAll(s)
	case n < 210:
		c.changeGroup(q, group)
	case n == 210:
		applyEvents(s, &QueueGone{ID: q.ID}, &QueueSet{ID: s.LastQueue + 1, Name: q.Name})
	case n == 211:
		first, _ := PageOf(ids[0])
		for slot := range queend.PartitionID(PageSize) {
			applyEvents(s, &PartitionGone{ID: max(first+slot, 1)})
		}
	default:
		c.changePartition(s.Partitions.Peek(ids[c.IntN(len(ids))]), q.Groups[group])
	}
}

func (c orderChanges) changeGroup(q *Queue, name string) {
	s, g := c.state, q.Groups[name]
	starts := []int64{BeforeAll, s.LastTimestamp - 50, s.LastTimestamp, s.LastTimestamp + 50}
	set := &GroupSet{
		ID: s.LastGroup + 1, Queue: q.ID, Name: name, Popped: c.IntN(4) > 0,
		Seed: starts[c.IntN(4)], Start: starts[c.IntN(4)], SeedMax: s.LastPartition,
	}
	if g != nil && c.IntN(2) == 0 {
		applyEvents(s, &GroupGone{ID: g.ID})
		return
	}
	if g != nil {
		set.ID = g.ID
	}
	applyEvents(s, set)
}

func (c orderChanges) changePartition(p *Partition, g *Group) {
	s := c.state
	switch n := c.IntN(20); {
	case n < 3:
		pushFlushed(s, p.ID)
	case n == 3:
		applyEvents(s, &PartitionGone{ID: p.ID})
	case n == 4:
		applyEvents(s, &LogStart{Partition: p.ID, Start: p.Start + 2})
	case n == 5:
		letter := timedID(0, queend.PartitionID(s.LastTimestamp))
		applyEvents(s, &DeadLettered{ID: letter, Queue: p.Queue.ID, Group: "g", Partition: p.ID})
	case n == 6:
		for _, l := range s.DeadLetterIndex.After(nil, 1) {
			applyEvents(s, &DeadLetterGone{ID: l.ID})
		}
	case n < 10:
		c.attach(p)
	case g != nil:
		c.changeCursor(p, g)
	}
}

// attach pushes messages to a partition, and gives them something that a record does not hold.
func (c orderChanges) attach(p *Partition) {
	at := p.End
	pushFlushed(c.state, p.ID)
	applyEvents(c.state, []Event{
		&Reserved{p.ID, Reservation{First: at, Last: at, Group: "g"}},
		&OptionEndsSet{p.ID, OptionEnds{Expiring: at + 1}},
		&FloorSet{p.ID, Floor{c.state.LastTimestamp, c.state.LastTimestamp + 9}},
	}[c.IntN(3)])
}

func (c orderChanges) changeCursor(p *Partition, g *Group) {
	set := &CursorSet{Partition: p.ID, Cursor: Cursor{Group: g.ID, Committed: p.End - 1, LastDelivery: c.Int64N(3)}}
	events := []Event{set}
	switch c.IntN(12) {
	case 0:
		set.Cursor.Committed = queend.NoOffset
	case 1:
		set.Cursor.Inflight = &Inflight{Lease: queend.ID{1}}
	case 2:
		set.Cursor.Inflight = &Inflight{Retry: 1}
	case 3:
		events = append(events, &MetadataSet{p.ID, g.ID, "m"})
	case 4:
		events = []Event{&CursorGone{Partition: p.ID, Group: g.ID}}
	}
	applyEvents(c.state, events...)
}

// checkSums checks that the sums of a queue and its groups count exactly the partitions that a busy walk leaves out.
func checkSums(t *testing.T, s *State, q *Queue) {
	t.Helper()
	busy, letters := slices.Collect(q.WalkBusy().Rest()), map[queend.PartitionID]int64{}
	for l := range q.DeadLetters.All() {
		letters[l.Partition]++
	}
	var want Sums
	var finished []*Partition
	for p := range s.Partitions.All() {
		if p.Queue != q || slices.Contains(busy, p.ID) {
			continue
		}
		finished = append(finished, p)
		assert.Assert(t, q.HasActiveGroup() || p.Empty(), "partition %d has a backlog", p.ID)
		bytes, runs := p.RetainedBytes()
		want.Partitions++
		want.Messages += p.Retained()
		want.Bytes += bytes
		want.Runs += runs
		want.DeadLetters += letters[p.ID]
	}
	assert.Equal(t, q.Finished, want)
	assert.Equal(t, q.Busy()+want.Partitions, q.ByName.Len())
	for g := range q.ActiveGroups {
		checkGroupSums(t, g, finished)
	}
}

func checkGroupSums(t *testing.T, g *Group, finished []*Partition) {
	t.Helper()
	want := GroupSums{LastDelivery: g.Finished.LastDelivery}
	for _, p := range finished {
		cur, isOlder := p.Cursors.Find(g.ID), p.LastPush < g.SeedFor(p)
		behind := cur != nil && cur.Committed < p.End-1
		unread := cur == nil && p.End > 0 && !isOlder
		if cur.HasLease() || behind || unread {
			t.Fatalf("partition %d has work for group %d", p.ID, g.ID)
		}
		if g.HasPosition(p) {
			want.Positions++
		}
		if cur != nil && cur.LastDelivery > 0 {
			want.Delivered++
			want.LastDelivery = max(want.LastDelivery, cur.LastDelivery)
		} else if isOlder && !p.Empty() {
			want.Passed++
			want.PassedMessages += p.Retained()
			if p.ID == g.Finished.PassedExample {
				want.PassedExample, want.exampleMessages = p.ID, p.Retained()
			}
		}
	}
	assert.Equal(t, g.Finished, want)
}

func TestTheSumsAndABusyWalkCountEveryPartitionOnce(t *testing.T) {
	var letters, passed int64
	for seed := range uint64(8) {
		c := newOrderChanges(seed)
		for range 150 {
			q := c.queue()
			for p := range c.state.Partitions.Views(q.WalkBusy().Rest()) {
				p.Settle()
			}
			walk, busy := q.WalkBusy(), slices.Collect(q.WalkBusy().Rest())
			for range 8 {
				c.apply()
			}
			assert.Assert(t, slices.Equal(slices.Collect(walk.Rest()), busy), "a change has reached a running walk")
			for _, q := range c.state.Queues {
				checkSums(t, c.state, q)
			}
			letters += q.Finished.DeadLetters
			for g := range q.ActiveGroups {
				passed += g.Finished.PassedMessages
			}
		}
	}
	assert.Assert(t, letters > 0 && passed > 0)
}
