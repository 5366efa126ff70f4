package consume

import (
	"bytes"
	"slices"
	"strings"

	"queend"
	"queend/internal/core/state"
	"queend/segment"
)

// The stream runners of the SDKs sort a batch by time and id, and ack the last message that they have processed. In any
// order but that of the partition, such an ack would repeat some messages and skip others (ST46).

// runnerPrefix and the name of a query make up the group that its runners have by default.
const runnerPrefix = "streams."

// Sources holds the queries whose runners may have any group, because a registration does not name it. A query
// leaves when its default group gets messages. The state lock guards it.
type Sources map[source]map[string]struct{} // the names of the queries that read each queue

type source struct {
	tenant queend.ID
	queue  string
}

// Add notes that a query reads a queue, as a group that is not known.
func (s Sources) Add(tenant queend.ID, queue, query string) {
	key := source{tenant, queue}
	if s[key] == nil {
		s[key] = map[string]struct{}{}
	}
	s[key][query] = struct{}{}
}

// Remove undoes Add.
func (s Sources) Remove(tenant queend.ID, queue, query string) {
	key := source{tenant, queue}
	delete(s[key], query)
	if len(s[key]) == 0 {
		delete(s, key)
	}
}

// noteDelivery notes that a group gets messages, and reports whether it may be that of a runner.
func (s Sources) noteDelivery(g *state.Group) (mayBeRunner bool) {
	if query, isDefault := strings.CutPrefix(g.Name, runnerPrefix); isDefault {
		s.Remove(g.Queue.Tenant, g.Queue.Name, query)
		return true
	}
	return g.Name != state.QueueMode && len(s[source{g.Queue.Tenant, g.Queue.Name}]) > 0
}

// inRunnerOrder returns the candidate's batch with times that keep its order. Runners also choose windows by them, so
// the batch ends before a message would leave its second. A redelivery goes on, because a runner with a gate never
// acks a batch that its filter has emptied, and would get the same short one for ever.
func (c *candidate) inRunnerOrder(clock *state.Clock) []segment.Message {
	msgs := slices.Clone(c.msgs)
	shown := clock.CreatedAt(c.partition.UUID, msgs[0].Time)
	for i := 1; i < len(msgs); i++ {
		stored := clock.CreatedAt(c.partition.UUID, msgs[i].Time)
		shown = max(stored, earliestAfter(&msgs[i-1], &msgs[i], shown))
		if shown != stored {
			msgs[i].Time = clock.Steady(shown)
			shown = clock.CreatedAt(c.partition.UUID, msgs[i].Time) // later, if a clock step has skipped that time
		}
		if shown/state.Second != stored/state.Second && !c.pos.Redelivers() {
			return msgs[:i]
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
