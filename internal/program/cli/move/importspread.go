package move

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"queend/internal/core/state"
)

// A spread queue would scatter plain pushes to a partition named "Default" or "x~", and its cursors would be wrong.
// Spreading is turned off only for a queue that has such messages, and only until its timers. Otherwise a timer of
// an earlier import could fire into another partition than its repetition, which would then not be a duplicate.

// spreadQueue is an imported queue that has the option spreadPartitions.
type spreadQueue struct {
	partitions json.RawMessage // the value of the option
	off        bool            // the broker has 0 in its place
}

// noteSpread records the option as the line of a queue is about to set it, and reports whether it is on.
func (m *importer) noteSpread(queue string, partitions json.RawMessage) bool {
	delete(m.spread, queue)
	if partitions != nil && string(partitions) != "0" {
		m.spread[queue] = &spreadQueue{partitions: partitions}
	}
	return m.spread[queue] != nil
}

// keepPartition turns spreading off if it would move a message.
func (m *importer) keepPartition(v *exportLine) error {
	if _, moves := (&state.Options{SpreadPartitions: 1}).PoolFor(v.Partition); !moves || !m.plainPushes {
		return nil
	}
	return m.setSpreading(v.Queue, false)
}

// setSpreading switches a spread queue, after sending all that came before.
func (m *importer) setSpreading(queue string, on bool) error {
	q := m.spread[queue]
	if q == nil || q.off != on {
		return nil
	}
	if err := m.flush(); err != nil {
		return err
	}
	value := json.RawMessage("0")
	if on {
		value = q.partitions
	}
	if _, err := m.configure(map[string]any{"queue": queue, "mode": "merge", "options": map[string]any{"spreadPartitions": value}}); err != nil {
		return fmt.Errorf("queue %q: setting spreadPartitions to %s: %w", queue, value, err)
	}
	q.off = !on
	return nil
}

// noteSpreadOff names the queues that a failed import leaves without spreading.
func (m *importer) noteSpreadOff() {
	for _, queue := range slices.Sorted(maps.Keys(m.spread)) {
		if m.spread[queue].off {
			m.Note("spreadPartitions stays off for queue %q until an import succeeds", queue)
		}
	}
}
