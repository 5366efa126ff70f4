package consume

import (
	"bytes"
	"slices"
	"strings"

	"queend/internal/core/state"
	"queend/segment"
)

// The stream runners of the SDKs sort a batch by time and id, and ack the last message that they have processed. In any
// order but that of the partition, such an ack would repeat some messages and skip others (ST46).

func isRunnerGroup(g *state.Group) bool { return strings.HasPrefix(g.Name, "streams.") }

// inRunnerOrder returns the candidate's batch with times that keep its order. Runners also choose windows by them, so
// the batch ends before a message would leave its second. A redelivery goes on, because a runner with a gate never
// acks a batch that its filter has emptied, and would get the same short one for ever.
func (c *candidate) inRunnerOrder(clock *state.Clock) []segment.Message {
	msgs := slices.Clone(c.msgs)
	shown := clock.CreatedAt(c.partition.UUID, msgs[0].Time)
	for i := 1; i < len(msgs); i++ {
		stored := clock.CreatedAt(c.partition.UUID, msgs[i].Time)
		shown = max(stored, earliestAfter(&msgs[i-1], &msgs[i], shown))
		if shown/state.Second != stored/state.Second && !c.pos.Redelivers() {
			return msgs[:i]
		}
		if shown != stored {
			msgs[i].Time = clock.Steady(shown)
		}
	}
	return msgs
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
