package consume

import (
	"bytes"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/segment"
)

// The stream runners of the SDKs sort a batch by time and id, and ack the last message that they have processed. In any
// order but that of the partition, such an ack would repeat some messages and skip others (ST46).

// runnerOrder gives the messages of a batch times that keep their order.
type runnerOrder struct {
	clock         *state.Clock
	partition     queend.ID
	stored, shown []segment.Message
}

// inRunnerOrder returns the candidate's batch with times that keep its order. Runners also choose windows by them, so
// the batch ends before a message that does not fit into its second. A redelivery goes on into the next, because a
// runner with a gate never acks a batch that its filter has emptied, and would get the same short one for ever.
func (c *candidate) inRunnerOrder(clock *state.Clock) []segment.Message {
	o := runnerOrder{clock, c.partition.UUID, c.msgs, slices.Clone(c.msgs)}
	for from := 0; from < len(o.stored); {
		to := o.endOfSecond(from)
		fitting := o.place(from, to, 0)
		if fitting < to {
			fitting = o.place(from, to, o.overflow(to-1))
		}
		if fitting < to && !c.pos.Redelivers() {
			return o.shown[:fitting]
		}
		from = to
	}
	return o.shown
}

func (o *runnerOrder) createdAt(steady int64) int64 { return o.clock.CreatedAt(o.partition, steady) }

// endOfSecond returns the index of the first message that was stored in a later second than the one at from.
func (o *runnerOrder) endOfSecond(from int) (to int) {
	second := o.createdAt(o.stored[from].Time) / state.Second
	to = from + 1
	for to < len(o.stored) && o.createdAt(o.stored[to].Time)/state.Second == second {
		to++
	}
	return to
}

// overflow returns the whole milliseconds that bring a message back into its second.
func (o *runnerOrder) overflow(i int) int64 {
	stored := o.createdAt(o.stored[i].Time)
	beyond := o.createdAt(o.shown[i].Time) - (stored - stored%state.Second + state.Second)
	return beyond - beyond%state.Millisecond + state.Millisecond
}

// place sets the times of the messages of one second, and returns the index of the first that has left it, or to. No
// time precedes the stored one by more than lead.
func (o *runnerOrder) place(from, to int, lead int64) (fitting int) {
	fitting = to
	for i := from; i < to; i++ {
		steady := o.stored[i].Time
		stored := o.createdAt(steady)
		shown := stored
		if back := min(lead, stored%state.Second); o.createdAt(steady-back) == stored-back {
			shown -= back
		}
		if i > 0 {
			shown = max(shown, earliestAfter(&o.shown[i-1], &o.shown[i], o.createdAt(o.shown[i-1].Time)))
		}
		steady += shown - stored
		if o.createdAt(steady) != shown { // a clock step is in between
			steady = o.clock.Steady(shown)
		}
		o.shown[i].Time = steady
		if o.createdAt(steady)/state.Second != stored/state.Second {
			fitting = min(fitting, i)
		}
	}
	return fitting
}

// earliestAfter returns the earliest time with which every runner sorts a message after the one before it, which has
// the time shown.
func earliestAfter(before, m *segment.Message, shown int64) int64 {
	switch {
	case bytes.Compare(m.ID[:], before.ID[:]) < 0:
		// JavaScript and Python compare milliseconds. Python may round the start of one down, so this is its middle.
		return shown - shown%state.Millisecond + state.Millisecond*3/2
	case bytes.Compare(m.TxnID, before.TxnID) < 0: // Go compares microseconds
		return shown + 1
	}
	return shown
}
