package state

// FormatKeyed is the data format that adds the key-value store, timers and positions. Format 3 marks
// the directory of a cluster member, and has no events of its own.
const FormatKeyed = 4

// FormatSteady is the data format that adds steps of the system clock, timers for an instant between two
// milliseconds, moved bodies of timers, the errors of workers in cursors and dead letters, flow policies, the
// priorities and lifetimes of messages, the marks of cursors, the annotations of queues, offloaded messages, the
// filters of groups, and the options that OptionTable marks with it.
const FormatSteady = 5

// FormatJobs is the data format that adds parallel delivery, retry counts for several messages of a cursor, filters
// with !exists or with large whole numbers, SQS messages with attributes in their payloads, partitionIdleSeconds,
// maxRunSeconds, resultRetentionSeconds, notes, and packed partitions in checkpoints.
const FormatJobs = 6

// FormatOffsets is the data format that adds partitions whose first offset is not 0, and the spool queue of a
// single node.
const FormatOffsets = 7

// PackedRow exists once an SQS message has attributes in its payload. Its only purpose is to need FormatJobs, because
// an older version would deliver that payload as the body.
var PackedRow = Key{Tenant: DefaultTenant, Space: "\x00format", Name: "packed"}

// PagesRow exists once checkpoints may have entries of KindPageSnapshot. It needs FormatJobs too.
var PagesRow = Key{Tenant: DefaultTenant, Space: PackedRow.Space, Name: "pages"}

// ErasureSpace has a row for each erasure. Those need FormatJobs, because an older version would not finish one, and
// cannot read the traces that it leaves.
const ErasureSpace = "\x00erasure"

// formatOf returns the lowest data format that can hold an event. A directory moves to a later
// format only when such an event is first logged, so that it can be opened by older versions for as
// long as it uses none of the newer features.
func formatOf(kind byte, ev Event) int {
	switch ev := ev.(type) {
	case *QueueSet:
		return ev.Options.Format()
	case *RowSet:
		if ev.Key == PackedRow || ev.Key == PagesRow || ev.Space == ErasureSpace {
			return FormatJobs
		}
	case *GroupFiltered:
		return FilterFormat(ev.Filter)
	case *Pushed:
		if ev.hasTerms {
			return FormatSteady
		}
	case *CursorSet:
		return ev.Cursor.format()
	}
	return eventKinds[kind].format
}

// format is formatOf for the event that sets the cursor.
func (c *Cursor) format() int {
	switch f := c.Inflight; {
	case f == nil:
	case f.Failures != nil:
		return FormatJobs
	case f.Errors != nil || f.Marks != nil:
		return FormatSteady
	case f.Nack != nil:
		return FormatKeyed
	case f.Worker != "" || f.RetryFor != 0:
		return 2
	}
	return eventKinds[kindCursorSet].format
}
