package state

import (
	"iter"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"queend"
	"queend/internal/disk/codec"
)

// Clock relates the two kinds of time.
//
//   - Steady time is that of the records' timestamps. It never steps, so it measures every span: a
//     lease, a delay, the age of a message. All stored times are steady unless they say otherwise.
//   - Wall time is that of the system clock. Users name and read instants in it.
//
// The two are equal until the system clock is first set. Each such step is an event, so that an old
// timestamp still converts to what the system clock showed at the time.
//
// Only events change a Clock, but it may be read without the state lock.
type Clock struct {
	steps    atomic.Pointer[[]Step] // the oldest first; the slice is replaced, never modified
	floors   sync.Map               // maps a partition's UUID to its []Floor, which is never modified
	lastBack int64                  // the time of the last step backwards; under the state lock
}

// Step is a step of the system clock. An offset is wall time minus steady time.
type Step struct {
	At   int64 `dump:"at"`
	From int64 `dump:"from"` // the offset until At
	To   int64 `dump:"to"`   // the offset from At on

	// Down is a period since the previous step in which no broker ran. If the machine started with a fast
	// clock, this step corrects that, and Down includes the time that the clock had wrongly skipped.
	Down Span `dump:"down,omitzero"`
}

// Span is the time from Start up to, but not including, End.
type Span struct {
	Start int64 `dump:"start"`
	End   int64 `dump:"end"`
}

// maxSteps bounds the history. Times before the oldest step that is kept convert with its From.
const maxSteps = 256

// Steps returns the history, which the caller must not change.
func (c *Clock) Steps() []Step {
	if steps := c.steps.Load(); steps != nil {
		return *steps
	}
	return nil
}

// Offset returns the present wall time minus the present steady time.
func (c *Clock) Offset() int64 {
	if steps := c.Steps(); len(steps) > 0 {
		return steps[len(steps)-1].To
	}
	return 0
}

// Wall returns what the system clock showed at a steady time, or will show if it is not set again.
// Zero, BeforeAll and Never are no instants, and stay as they are.
func (c *Clock) Wall(steady int64) int64 {
	steps := c.Steps()
	if len(steps) == 0 || steady == 0 || steady == BeforeAll || steady >= Never {
		return steady
	}
	next := sort.Search(len(steps), func(i int) bool { return steps[i].At > steady })
	if next == 0 {
		return steady + steps[0].From
	}
	return min(steady+steps[next-1].To, max(steady, LastInstant))
}

// epoch is a span of steady time without a step.
type epoch struct {
	Span
	offset int64
}

// epochs returns all of time, the oldest first.
func (c *Clock) epochs() []epoch {
	steps := c.Steps()
	all, start := make([]epoch, 0, len(steps)+1), int64(math.MinInt64)
	offset := int64(0)
	for _, step := range steps {
		all, start, offset = append(all, epoch{Span{start, step.At}, step.From}), step.At, step.To
	}
	return append(all, epoch{Span{start, math.MaxInt64}, offset})
}

// Steady is the inverse of Wall. Of a time that the system clock has shown twice it returns the later,
// because a step is usually a correction. Of one that it has skipped, it returns that step.
func (c *Clock) Steady(wall int64) int64 {
	if len(c.Steps()) == 0 || wall == 0 || wall == BeforeAll || wall >= Never {
		return wall
	}
	var skippedAt int64
	for _, e := range slices.Backward(c.epochs()) {
		switch steady := wall - e.offset; {
		case steady >= e.End && skippedAt == 0:
			skippedAt = e.End
		case steady >= e.Start && steady < e.End:
			return steady
		}
	}
	return skippedAt
}

// Cutoff is Steady for a time before which things are deleted. Of a time that the system clock has shown
// twice it returns the earlier, unless the later is since the last step. Of one that it has only
// skipped, it returns the first such step.
func (c *Clock) Cutoff(wall int64) int64 {
	steady, steps := c.Steady(wall), c.Steps()
	if len(steps) == 0 || steady == BeforeAll || steady > steps[len(steps)-1].At {
		return steady
	}
	for _, e := range c.epochs() {
		if first := wall - e.offset; first >= e.Start && first < e.End {
			return first
		}
	}
	for span := range c.From(wall) {
		steady = min(steady, span.Start)
	}
	return steady
}

// From yields the spans of steady time in which the system clock shows a time or a later one, the
// oldest first. There is at least one.
func (c *Clock) From(wall int64) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		if len(c.Steps()) == 0 {
			yield(Span{wall, math.MaxInt64})
			return
		}
		for _, e := range c.epochs() {
			if start := max(wall-e.offset, e.Start); start < e.End && !yield(Span{start, e.End}) {
				return
			}
		}
	}
}

// Shown returns the spans of wall time that a running broker has seen from a steady time until the last
// step, the oldest first.
func (c *Clock) Shown(since int64) (spans []Span) {
	add := func(start, end, offset int64) {
		if start = max(start, since); start < end {
			spans = append(spans, Span{start + offset, end + offset})
		}
	}
	start := since
	for _, step := range c.Steps() {
		if step.Down != (Span{}) {
			add(start, step.Down.Start+1, step.From)
			start = step.Down.End
		}
		add(start, step.At, step.From)
		start = step.At
	}
	return spans
}

// ClockStepped records a step of the system clock.
type ClockStepped struct{ Step }

func (v *ClockStepped) encode(e *codec.Encoder) {
	e.Byte(kindClockStepped)
	for _, n := range [...]int64{v.At, v.From, v.To, v.Down.Start, v.Down.End} {
		e.Int(n)
	}
}

func (v *ClockStepped) decode(d *codec.Decoder) {
	v.Step = Step{d.Int(), d.Int(), d.Int(), Span{d.Int(), d.Int()}}
}

func (v *ClockStepped) apply(s *State, _ int64) {
	c := &s.Clock
	kept := c.Steps()
	kept = kept[max(len(kept)+1-maxSteps, 0):]
	c.steps.Store(new(append(slices.Clip(kept), v.Step)))
	if v.To < v.From {
		c.lastBack = v.At
	}
	s.Observer.ClockStepped()
}

// Floor keeps the createdAt of a partition's messages from falling after a step backwards. No
// message from the steady time From on shows a wall time below Wall.
type Floor struct {
	From int64 `dump:"from"`
	Wall int64 `dump:"wall"`
}

func (c *Clock) floorsOf(partition queend.ID) []Floor {
	if len(c.Steps()) == 0 {
		return nil
	}
	floors, _ := c.floors.Load(partition)
	all, _ := floors.([]Floor)
	return all
}

// CreatedAt is Wall for the timestamp of a message in a partition.
func (c *Clock) CreatedAt(partition queend.ID, timestamp int64) int64 {
	wall := c.Wall(timestamp)
	for _, floor := range c.floorsOf(partition) {
		if floor.From <= timestamp {
			wall = max(wall, floor.Wall)
		}
	}
	return wall
}

// NextCreatedAt returns the CreatedAt that a push will have. p is nil if the push creates the partition.
func (c *Clock) NextCreatedAt(p *Partition, timestamp int64) int64 {
	if p == nil || p.LastPush == 0 {
		return c.Wall(timestamp)
	}
	return max(c.CreatedAt(p.UUID, p.LastPush), c.CreatedAt(p.UUID, timestamp))
}

// holdCreatedAt gives a partition a floor if a push would need one.
func (c *Clock) holdCreatedAt(p *Partition, timestamp int64) {
	if p.LastPush == 0 || p.LastPush >= c.lastBack {
		return
	}
	if last := c.CreatedAt(p.UUID, p.LastPush); last > c.CreatedAt(p.UUID, timestamp) {
		c.addFloor(p.UUID, Floor{timestamp, last})
	}
}

func (c *Clock) addFloor(partition queend.ID, floor Floor) {
	kept := c.floorsOf(partition)
	kept = kept[max(len(kept)+1-maxSteps, 0):]
	c.floors.Store(partition, append(slices.Clip(kept), floor))
}

func (c *Clock) dropFloors(partition queend.ID) {
	if c.floorsOf(partition) != nil {
		c.floors.Delete(partition)
	}
}

// FloorSet is a floor in a checkpoint. The log needs none, because applying a push derives it.
type FloorSet struct {
	Partition queend.PartitionID `dump:"partition"`
	Floor
}

func (v *FloorSet) encode(e *codec.Encoder) {
	e.Byte(kindFloorSet)
	e.Uint(uint64(v.Partition))
	e.Int(v.From)
	e.Int(v.Wall)
}

func (v *FloorSet) decode(d *codec.Decoder) {
	v.Partition, v.Floor = decodePartitionID(d), Floor{d.Int(), d.Int()}
}

func (v *FloorSet) apply(s *State, _ int64) {
	if p := s.Partitions.Get(v.Partition); p != nil {
		s.Clock.addFloor(p.UUID, v.Floor)
	}
}
