package state

import (
	"cmp"
	"strings"

	"queend"
)

// QueueMode is the reserved group of consumers that name none.
const QueueMode = "__QUEUE_MODE__"

// DefaultPartition is where messages without a partition go.
const DefaultPartition = "Default"

// DefaultTenant owns everything when tenancy is off (docs/rules.md, S1).
var DefaultTenant = queend.ID{15: 1}

// MaxNameBytes bounds queue + the longer of partition and group (docs/rules.md, S1).
const MaxNameBytes = 411

// DeadLetterPartitionName is the name of the partition that holds a queue's dead
// letters. No client can see it.
const DeadLetterPartitionName = "\x00dlq"

// Traces are messages of a queue that no client can name: its name is longer
// than names may be. There is one per tenant, with one partition; a trace's
// transaction id is the address it is about, so the traces of a message are
// found as any id is. They are logged, flushed, checkpointed and retained as
// other messages are, and nothing of them is state of its own.
var (
	TracesQueue     = "\x00traces" + strings.Repeat("\x00", MaxNameBytes)
	TracesPartition = "traces"
)

// The history of traffic is messages of a queue of the broker's own, one at
// most per HistoryFlushMS, of what was counted since the one before. What is
// counted and not written yet is lost in a crash. The last minutes are also in
// memory, exact; what is older is read from here.
var (
	HistoryQueue     = "\x00history" + strings.Repeat("\x00", MaxNameBytes)
	HistoryPartition = "history"
)

// IsInternal reports whether the queue is the broker's own.
func (q *Queue) IsInternal() bool { return q.Name == TracesQueue || q.Name == HistoryQueue }

func OrQueueMode(group string) string { return cmp.Or(group, QueueMode) }
