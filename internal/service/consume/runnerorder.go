package consume

import (
	"bytes"
	"strings"

	"queend/internal/core/state"
	"queend/segment"
)

// The stream runners of the SDKs sort a batch by time and id, and ack the last message that they have processed. In any
// order but that of the partition, such an ack would repeat some messages and skip others (ST46).

func isRunnerGroup(g *state.Group) bool { return strings.HasPrefix(g.Name, "streams.") }

// inRunnerOrder returns as much of a batch as every runner leaves in its order. Transaction ids fall often, so those
// messages get a slightly later time. That stays within its millisecond, because runners choose windows by it.
func inRunnerOrder(clock *state.Clock, p *state.Partition, msgs []segment.Message) []segment.Message {
	const ms = state.Millisecond
	kept := []segment.Message{msgs[0]}
	for _, m := range msgs[1:] {
		before := &kept[len(kept)-1]
		stored := clock.CreatedAt(p.UUID, m.Time)
		txnIDFalls := bytes.Compare(m.TxnID, before.TxnID) < 0
		idFalls := bytes.Compare(m.ID[:], before.ID[:]) < 0
		m.Time = max(m.Time, before.Time)
		if txnIDFalls {
			m.Time = max(m.Time, before.Time+1)
		}
		shown, earlier := clock.CreatedAt(p.UUID, m.Time), clock.CreatedAt(p.UUID, before.Time)
		swappedByGo := txnIDFalls && shown <= earlier            // the time stands still after the clock was set back
		swappedByOthers := idFalls && (shown-1)/ms <= earlier/ms // Python may round the start of a millisecond down
		if swappedByGo || swappedByOthers || shown/ms != stored/ms {
			break
		}
		kept = append(kept, m)
	}
	return kept
}
