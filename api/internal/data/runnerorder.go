package data

import (
	"bytes"
	"strings"

	"queend/broker"
)

// The stream runners of the SDKs sort a batch by time and id, and ack the last message that they have processed. In any
// order but that of the partition, such an ack would repeat some messages and skip others. Their groups are therefore
// shown times that keep this order (ST46).

func isRunnerGroup(group string) bool { return strings.HasPrefix(group, "streams.") }

// earliestAfter returns the earliest time with which every runner sorts a message after the one before it, which was
// shown with the time shown.
func earliestAfter(before, m *broker.Delivered, shown int64) int64 {
	switch {
	case bytes.Compare(m.ID[:], before.ID[:]) < 0:
		// JavaScript and Python compare milliseconds. Python may round the start of one down, so this is its middle.
		return shown - shown%broker.Millisecond + broker.Millisecond*3/2
	case bytes.Compare(m.TxnID, before.TxnID) < 0: // Go compares microseconds
		return shown + 1
	}
	return shown
}
