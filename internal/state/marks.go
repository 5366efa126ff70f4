package state

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"queend"
	"queend/internal/disk/codec"
)

// Marks are what a cursor knows of single messages above Committed. They outlive the lease. They are never
// modified, and nil means none.
type Marks struct {
	Done     []DoneRange `dump:"done"`     // in order; no two overlap or touch
	Received []Received  `dump:"received"` // in order; none is done
}

// MaxDoneRanges bounds Marks.Done, because every claim and ack logs the ranges again.
const MaxDoneRanges = 1024

// DoneRange is the consecutive messages First to Last, which were completed before an earlier one (A19), or do not
// match the filter of the group (G7).
type DoneRange struct {
	First queend.Offset `dump:"first"`
	Last  queend.Offset `dump:"last"`
}

// Received is the history of a message that was delivered with a receipt (SQ35, SQ40).
type Received struct {
	Offset queend.Offset `dump:"offset"`
	Count  int64         `dump:"count"`   // of such deliveries
	First  int64         `dump:"firstAt"` // the time of the first
	// Early is how long before the end of its lease the message's own timeout ends. It is relative, so that
	// whatever moves the lease moves the timeout too.
	Early int64 `dump:"early"`
}

// Marks returns the marks of a cursor, which may be nil.
func (c *Cursor) Marks() *Marks { return c.InflightOrZero().Marks }

// DoneFrom returns the ranges that end at or after an offset.
func (m *Marks) DoneFrom(off queend.Offset) []DoneRange {
	if m == nil {
		return nil
	}
	return m.Done[sort.Search(len(m.Done), func(i int) bool { return m.Done[i].Last >= off }):]
}

// Next returns the first offset at or after off that is not marked as done.
func (m *Marks) Next(off queend.Offset) queend.Offset {
	if done := m.DoneFrom(off); len(done) > 0 && done[0].First <= off {
		return done[0].Last + 1
	}
	return off
}

// IsDone reports whether a message is marked as done.
func (m *Marks) IsDone(off queend.Offset) bool { return m.Next(off) != off }

// CountDone counts the messages in [from, end) that are marked as done.
func (m *Marks) CountDone(from, end queend.Offset) (n int64) {
	for _, done := range m.DoneFrom(from) {
		n += int64(max(min(done.Last+1, end)-max(done.First, from), 0))
	}
	return n
}

// ReceivedFrom returns the histories of the messages at or after an offset.
func (m *Marks) ReceivedFrom(off queend.Offset) []Received {
	if m == nil {
		return nil
	}
	return m.Received[sort.Search(len(m.Received), func(i int) bool { return m.Received[i].Offset >= off }):]
}

// ReceivedAt returns the history of a message. Its Count is 0 if there is none.
func (m *Marks) ReceivedAt(off queend.Offset) Received {
	if all := m.ReceivedFrom(off); len(all) > 0 && all[0].Offset == off {
		return all[0]
	}
	return Received{Offset: off}
}

// WithDone returns the marks after some messages were completed.
func (m *Marks) WithDone(offsets ...queend.Offset) *Marks {
	ranges := make([]DoneRange, 0, len(offsets)+len(m.DoneFrom(0)))
	for _, off := range offsets {
		ranges = append(ranges, DoneRange{off, off})
	}
	return m.WithDoneRanges(ranges)
}

// WithDoneRanges is WithDone for ranges, which may overlap. It keeps the slice.
func (m *Marks) WithDoneRanges(all []DoneRange) *Marks {
	all = append(all, m.DoneFrom(0)...)
	slices.SortFunc(all, func(a, b DoneRange) int { return cmp.Compare(a.First, b.First) })
	next := Marks{Done: all[:0]}
	for _, r := range all {
		if n := len(next.Done); n > 0 && r.First <= next.Done[n-1].Last+1 {
			next.Done[n-1].Last = max(next.Done[n-1].Last, r.Last)
		} else {
			next.Done = append(next.Done, r)
		}
	}
	return next.WithReceived(m.ReceivedFrom(0))
}

// WithReceived returns the marks with other histories, of which it leaves out those of done messages. It keeps
// the slice.
func (m *Marks) WithReceived(all []Received) *Marks {
	isDone := func(r Received) bool { return m.IsDone(r.Offset) }
	for len(all) > 0 && isDone(all[0]) { // in order, which needs no copy
		all = all[1:]
	}
	if slices.ContainsFunc(all, isDone) {
		all = slices.DeleteFunc(slices.Clone(all), isDone)
	}
	return newMarks(m.DoneFrom(0), all)
}

func newMarks(done []DoneRange, received []Received) *Marks {
	if len(done)+len(received) == 0 {
		return nil
	}
	return &Marks{done, received}
}

// PassMarks moves a cloned cursor past the done messages that follow it, and forgets the marks that it has
// passed. A claim begins at the first pending message, so all before the last batch count as done too.
func (c *Cursor) PassMarks() {
	f := c.Inflight
	if f.Marks == nil {
		return
	}
	if f.Attempts > 0 {
		c.Committed = max(c.Committed, f.AttemptStart-1)
	}
	next := f.Marks.Next(c.Committed + 1)
	c.Committed = next - 1
	if done, received := f.Marks.DoneFrom(next), f.Marks.ReceivedFrom(next); len(done)+len(received) < len(f.Marks.Done)+len(f.Marks.Received) {
		f.Marks = newMarks(done, received)
	}
}

// encode writes each offset as its distance from the one before.
func (m *Marks) encode(e *codec.Encoder) {
	e.Uint(uint64(len(m.Done)))
	var last queend.Offset
	for _, r := range m.Done {
		e.Uint(uint64(r.First - last))
		e.Uint(uint64(r.Last - r.First))
		last = r.Last
	}
	e.Uint(uint64(len(m.Received)))
	var before Received
	for _, r := range m.Received {
		e.Uint(uint64(r.Offset - before.Offset))
		e.Int(r.Count)
		e.Int(r.First - before.First)
		e.Int(r.Early)
		before = r
	}
}

func decodeMarks(d *codec.Decoder) *Marks {
	m := &Marks{Done: make([]DoneRange, d.Count(2))}
	var last queend.Offset
	for i := range m.Done {
		first := last + queend.Offset(d.Uint())
		last = first + queend.Offset(d.Uint())
		m.Done[i] = DoneRange{first, last}
	}
	m.Received = make([]Received, d.Count(4))
	var r Received
	for i := range m.Received {
		r = Received{Offset: r.Offset + queend.Offset(d.Uint()), Count: d.Int(), First: r.First + d.Int(), Early: d.Int()}
		m.Received[i] = r
	}
	if !m.valid() {
		d.Fail("the marks of a cursor are empty or out of order")
	}
	return m
}

func (m *Marks) valid() bool {
	after := queend.NoOffset
	for _, r := range m.Done {
		if r.First <= after || r.Last < r.First || r.Last == math.MaxInt64 {
			return false
		}
		after = r.Last + 1
	}
	after = queend.NoOffset
	for _, r := range m.Received {
		if r.Offset <= after {
			return false
		}
		after = r.Offset
	}
	return len(m.Done)+len(m.Received) > 0
}
