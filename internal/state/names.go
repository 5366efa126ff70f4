package state

import (
	"cmp"
	"fmt"
	"strings"

	"queend"
)

// QueueMode is the group of consumers that name no group.
const QueueMode = "__QUEUE_MODE__"

// DefaultPartition receives the messages that name no partition.
const DefaultPartition = "Default"

// DefaultTenant owns everything when tenancy is off (docs/rules/rules.md, S1).
var DefaultTenant = queend.ID{15: 1}

// MaxNameBytes bounds the length of a queue name plus the longer of the partition and group names
// (docs/rules/rules.md, S1).
const MaxNameBytes = 411

// DeadLetterPartitionName names the partition that holds a queue's dead letters. Clients cannot
// see it.
const DeadLetterPartitionName = "\x00dlq"

// The queue and partition that hold a tenant's traces. The name is longer than MaxNameBytes, so no
// client can use it.
var (
	TracesQueue     = "\x00traces" + strings.Repeat("\x00", MaxNameBytes)
	TracesPartition = "traces"
)

// The queue and partition that hold the traffic history.
var (
	HistoryQueue     = "\x00history" + strings.Repeat("\x00", MaxNameBytes)
	HistoryPartition = "history"
)

// The queue that keeps the spool of all tenants (CL26), and its partitions: one for the
// pushes that wait for the drain, and one for those that it could not store.
var (
	SpoolQueue            = "\x00spool" + strings.Repeat("\x00", MaxNameBytes)
	SpoolPendingPartition = "pending"
	SpoolFailedPartition  = "failed"
)

// TimersQueue belongs to DefaultTenant, and holds the bodies of the timers of all tenants.
var TimersQueue = "\x00timers" + strings.Repeat("\x00", MaxNameBytes)

// MigratedFileRow says how much of an old spool file has been moved into SpoolQueue.
func MigratedFileRow(file string) Key {
	return Key{Tenant: DefaultTenant, Space: "\x00spool", Name: file}
}

// SpoolPartitions returns the partitions of SpoolQueue, or nil if no push has been spooled yet.
func (s *State) SpoolPartitions() (pending, failed *Partition) {
	q := s.Queue(DefaultTenant, SpoolQueue)
	if q == nil {
		return nil, nil
	}
	return s.Partition(q, SpoolPendingPartition), s.Partition(q, SpoolFailedPartition)
}

// IsInternal reports whether the queue belongs to the broker, and must be hidden from clients.
func (q *Queue) IsInternal() bool {
	return q.Name == TracesQueue || q.Name == HistoryQueue || q.Name == SpoolQueue || q.Name == TimersQueue
}

// Label names the partition in a message to an operator. That of an internal queue is named by its purpose.
func (p *Partition) Label() string {
	switch q := p.Queue; {
	case q.Name == TimersQueue:
		return "payloads of timers"
	case q.Name == TracesQueue:
		return "traces"
	case q.Name == SpoolQueue:
		return "spool of " + p.Name + " pushes"
	case q.OutcomeOwner() != 0:
		return fmt.Sprintf("outcomes of the jobs of queue number %d, %q", q.OutcomeOwner(), p.Name)
	case q.Name == HistoryQueue && p.Name == HistoryPartition:
		return "traffic history"
	case q.Name == HistoryQueue: // the audit trails share the name of that queue
		return "audit trail of tenant " + p.Name
	case p.Name == DeadLetterPartitionName:
		return fmt.Sprintf("queue %q, dead letters", q.Name)
	default:
		return fmt.Sprintf("queue %q, partition %q", q.Name, p.Name)
	}
}

// OrQueueMode returns the group, or QueueMode if it is empty.
func OrQueueMode(group string) string { return cmp.Or(group, QueueMode) }
