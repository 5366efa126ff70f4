package state

import (
	"math/rand/v2"
	"slices"
	"testing"

	"queend"
)

// plainSet is a set of offsets. It is small, so that random ranges often touch, overlap and contain each other.
type plainSet [32]bool

// plainEnd bounds the offsets that the tests use, and leaves room after them.
const plainEnd = queend.Offset(len(plainSet{}) - 2)

// find returns the first offset in [from, end) whose membership is as given, or end.
func (s *plainSet) find(member bool, from, end queend.Offset) queend.Offset {
	for ; from < end; from++ {
		if s[from] == member {
			return from
		}
	}
	return end
}

func (s *plainSet) count(member bool, from, end queend.Offset) (n int64) {
	for ; from < end; from++ {
		if s[from] == member {
			n++
		}
	}
	return n
}

func (s *plainSet) add(first, last queend.Offset) {
	for ; first <= last; first++ {
		s[first] = true
	}
}

func (s *plainSet) rangesFrom(from queend.Offset) (ranges []DoneRange) {
	for first := s.find(true, from, plainEnd); first < plainEnd; {
		end := s.find(false, first, plainEnd)
		ranges = append(ranges, DoneRange{first, end - 1})
		first = s.find(true, end, plainEnd)
	}
	return ranges
}

// trial is the run of one seed.
type trial struct {
	*testing.T
	*rand.Rand
	seed uint64
}

func forTrials(t *testing.T, seeds uint64, run func(trial)) {
	for seed := range seeds {
		run(trial{t, rand.New(rand.NewPCG(seed, 0)), seed})
	}
}

func (t trial) below(end queend.Offset) queend.Offset { return queend.Offset(t.IntN(int(end))) }

func (t trial) agrees(same bool, method string, args ...any) {
	if !same {
		t.Helper()
		t.Fatalf("seed %d: %s differs from the model for %+v", t.seed, method, args)
	}
}

// plainMarks is the model of Marks.
type plainMarks struct{ done, received plainSet }

func (p *plainMarks) historiesFrom(off queend.Offset) (all []Received) {
	for ; off < plainEnd; off++ {
		if p.received[off] && !p.done[off] {
			all = append(all, Received{Offset: off, Count: 1, First: int64(off % 5), Early: int64(off % 3)})
		}
	}
	return all
}

// change makes the same random change to the model and to the marks.
func (p *plainMarks) change(t trial, m *Marks) *Marks {
	switch t.IntN(3) {
	case 0:
		a, b := t.below(plainEnd), t.below(plainEnd)
		p.done[a], p.done[b] = true, true
		return m.WithDone(a, b)
	case 1:
		ranges := make([]DoneRange, t.IntN(4))
		for i := range ranges {
			first := t.below(plainEnd)
			ranges[i] = DoneRange{first, min(first+t.below(7), plainEnd-1)}
			p.done.add(first, ranges[i].Last)
		}
		return m.WithDoneRanges(ranges)
	}
	for off := range plainEnd {
		p.received[off] = t.IntN(6) == 0
	}
	noneDone := plainMarks{received: p.received}
	return m.WithReceived(noneDone.historiesFrom(0))
}

// equalsFrom reports whether the marks are exactly those of the model from an offset on.
func (p *plainMarks) equalsFrom(from queend.Offset, m *Marks) bool {
	done, received := p.done.rangesFrom(from), p.historiesFrom(from)
	if done == nil && received == nil {
		return m == nil
	}
	return m != nil && slices.Equal(m.Done, done) && slices.Equal(m.Received, received)
}

func (p *plainMarks) checkAt(t trial, m *Marks, off queend.Offset) {
	other := t.below(plainEnd)
	t.agrees(m.IsDone(off) == p.done[off], "IsDone", m, off)
	t.agrees(m.Next(off) == p.done.find(false, off, plainEnd), "Next", m, off)
	t.agrees(m.CountDone(off, other) == p.done.count(true, off, other), "CountDone", m, off, other)
	later, history := p.historiesFrom(off), Received{Offset: off}
	if p.received[off] && !p.done[off] {
		history = later[0]
	}
	t.agrees(slices.Equal(m.ReceivedFrom(off), later), "ReceivedFrom", m, off)
	t.agrees(m.ReceivedAt(off) == history, "ReceivedAt", m, off)

	c := Cursor{Committed: off - 1, Inflight: &Inflight{Marks: m, Attempts: t.Int64N(2), AttemptStart: other}}
	t.agrees(c.IsDone(other) == (other < off || p.done[other]), "Cursor.IsDone", m, off, other)
	pending := off
	if m != nil && c.Inflight.Attempts > 0 {
		pending = max(off, other)
	}
	pending = p.done.find(false, pending, plainEnd)
	c.PassMarks()
	t.agrees(c.Committed == pending-1 && p.equalsFrom(pending, c.Marks()), "PassMarks", m, off, other)
}

func TestMarksAgreeWithAPlainSet(t *testing.T) {
	forTrials(t, 100, func(t trial) {
		var model plainMarks
		var m *Marks
		for range 10 {
			oldModel, old := model, m
			m = model.change(t, m)
			for off := range plainEnd {
				model.checkAt(t, m, off)
			}
			t.agrees(model.equalsFrom(0, m), "the result of a change", old, m)
			t.agrees(oldModel.equalsFrom(0, old), "the original after a change", old, m)

			var decoded *Marks
			event := encodeEvent(&CursorSet{Partition: 1, Cursor: Cursor{Group: 1, Inflight: &Inflight{Marks: m}}})
			_, err := DecodeRecord(append(make([]byte, 8), event...), func(e Event) {
				decoded = e.(*CursorSet).Cursor.Marks()
			})
			t.agrees(err == nil && model.equalsFrom(0, decoded), "decoding", m, err)
		}
	})
}

func onePartition() (*State, *Partition) {
	s := New()
	(&QueueSet{ID: 1, Name: "q"}).apply(s, 0)
	(&PartitionNew{ID: 1, Queue: 1, Name: "p"}).apply(s, 0)
	return s, s.Partitions.Get(1)
}

// reserveAtRandom returns a partition, its reserved messages, and those of them that are not for the group "a".
func reserveAtRandom(t trial) (s *State, p *Partition, reserved, foreign plainSet) {
	s, p = onePartition()
	for p.End < plainEnd-4 {
		r := Reservation{First: p.End, Last: p.End + t.below(3), Group: []string{"", "a", "b", "c"}[t.IntN(4)]}
		p.End = r.Last + 1
		if r.Group == "" {
			continue
		}
		(&Reserved{Partition: 1, Reservation: r}).apply(s, 0)
		reserved.add(r.First, r.Last)
		if r.Group != "a" {
			foreign.add(r.First, r.Last)
		}
	}
	return s, p, reserved, foreign
}

func TestReservationsAgreeWithAPlainSet(t *testing.T) {
	forTrials(t, 100, func(t trial) {
		s, p, reserved, foreign := reserveAtRandom(t)
		for range t.IntN(3) * 20 {
			off := t.below(plainEnd)
			(&Reserved{Partition: 1, Reservation: Reservation{First: off, Last: off}}).apply(s, 0)
			reserved[off], foreign[off] = false, false
		}
		all := slices.Clone(p.Reservations())
		overlapping := func(from, end queend.Offset) Reservations {
			return slices.DeleteFunc(slices.Clone(all), func(r Reservation) bool {
				return reserved.count(true, max(from, r.First), min(end, r.Last+1)) == 0
			})
		}
		for i := 1; i < len(all); i++ {
			t.agrees(all[i-1].Group != all[i].Group || all[i-1].Last+1 < all[i].First, "joining", all)
		}
		previous := queend.NoOffset
		for off := range plainEnd {
			if !foreign[off] {
				previous = off
			}
			from, end := t.below(plainEnd), t.below(plainEnd)
			t.agrees(all.Next("a", off) == foreign.find(false, off, plainEnd), "Next", all, off)
			t.agrees(all.Previous("a", off) == previous, "Previous", all, off)
			t.agrees(off > end || all.Until("a", off, end) == foreign.find(true, off, end), "Until", all, off, end)
			t.agrees(slices.Equal(all.Within(off, end), overlapping(off, end)), "Within", all, off, end)

			p.Start = min(off, p.End)
			p.trimReservations()
			t.agrees(slices.Equal(p.Reservations(), overlapping(off, p.End)), "trimReservations", all, off)
			retained := foreign.count(false, max(from, p.Start), min(end, p.End))
			t.agrees(p.CountFor("a", from, end) == retained, "CountFor", all, off, from, end)
		}
	})
}

func TestReleasingAnEarlyReservationLeavesTheLaterOnesInPlace(t *testing.T) {
	var all Reservations
	for off := range queend.Offset(100) {
		all = all.with(Reservation{First: 2 * off, Last: 2 * off, Group: "a"})
	}
	last := &all[len(all)-1]
	for off := range queend.Offset(90) {
		all = all.without(2 * (off ^ 1))
	}
	if len(all) != 10 || &all[9] != last || all[0].streak != last.streak {
		t.Fatalf("the reservations are %v, or have moved", all)
	}
}
