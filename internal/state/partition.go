package state

import (
	"cmp"
	"math"

	"queend"
	"queend/index"
)

// Partition is one ordered lane. There may be millions that nobody uses, so
// what only a busy one needs is behind a pointer, and what has no pointers is
// in a place that the garbage collector never reads.
// Invariant: flushed <= end; the tail holds exactly [flushed, end), but while
// boot replays, when it may begin above flushed; runs hold a contiguous span
// that ends at flushed and covers [start, flushed).
type Partition struct {
	Queue   *Queue
	Name    string
	Cursors CursorList
	Tail    *Tail       // nil: empty
	many    *index.Runs // see runs
	*PartitionMeta
}

// PartitionMeta are the fields of a partition without pointers.
type PartitionMeta struct {
	ID          queend.PartitionID
	UUID        queend.ID
	Created     int64
	LastPush    int64         // stamp of the newest message ever, 0 before the first
	LastUse     int64         // stamp of the last group activity (R94)
	Start       queend.Offset // first retained message
	End         queend.Offset // next offset to be given
	Flushed     queend.Offset // first offset that is only in the log and the tail
	Ordinal     int32         // in queue.order; -1 for an internal partition
	DeadLetters int32         // dead letters whose original is in this partition
	epoch       uint32        // see tracker

	// What retention and flushes remember of the partition; all of it is derived.
	AwaitsFlush  bool // in the list of partitions with a tail
	CleanupArmed bool // the wheel has an entry for R94
	RetentionDue bool // in retention.due
	// RetentionBlocked: messages are past completedRetention, but a group has not
	// consumed them. A change of the partition or its groups lists it.
	RetentionBlocked bool
	Oldest           int64 // at or before the stamp of the first retained message
	RetentionAt      int64 // the instant of the wheel's next entry for retention; 0: none

	one [1]index.Run // see runs
}

// Empty reports whether nothing is retained.
func (p *Partition) Empty() bool { return p.Start >= p.End }

// Retained is the number of messages that can still be read.
func (p *Partition) Retained() int64 { return int64(max(p.End-p.Start, 0)) }

// Pending is how many retained messages lie above the cursor.
func (p *Partition) Pending(committed queend.Offset) int64 {
	return int64(max(p.End-1-max(committed, p.Start-1), 0))
}

// Runs returns the runs of the partition. They may be written to where they
// are, until place is called. Most partitions have one, which needs no array:
// it is in one, unless many names two or more. One without a file is none.
func (p *Partition) Runs() index.Runs {
	switch {
	case p.many != nil:
		return *p.many
	case p.one[0].File == 0:
		return nil
	}
	return p.one[:]
}

// setRuns replaces the runs.
func (p *Partition) setRuns(runs index.Runs) {
	p.many, p.one = nil, [1]index.Run{}
	switch len(runs) {
	case 0:
	case 1:
		p.one[0] = runs[0]
	default:
		many := runs
		p.many = &many
	}
}

// InTail reports whether the message at from and all after it are in memory.
func (p *Partition) InTail(from queend.Offset) bool { return from >= p.Flushed }

// TimeInTail is the stamp of a message that is in memory.
func (p *Partition) TimeInTail(off queend.Offset) (int64, bool) {
	if !p.CurrentTail().holds(off) {
		return 0, false
	}
	return p.Tail.TimeAt(off), true
}

// LeasedIDs is the lowest offset under a live lease, p.end without one, and
// when the first of those leases ends: ids under one's own lease resolve
// however old they are (docs/rules.md, S20).
func (p *Partition) LeasedIDs(now int64) (low queend.Offset, until int64) {
	low, until = p.End, Never
	for cur := range p.Cursors.All() {
		if cur.Leased(now) {
			low, until = min(low, max(cur.Committed+1, cur.Inflight.AttemptStart)), min(until, cur.Inflight.LeaseUntil)
		}
	}
	return low, until
}

// MaxSortKey bounds the places (segment.Place) of the ids stamped at or after since. A
// push asks once for all its items, and the tail remembers the answer until the next
// flush: ids that rise with time then cost the same however many runs the window has.
func (p *Partition) MaxSortKey(since int64) (top uint64) {
	t := p.Tail
	if !t.indexed() {
		return math.MaxUint64
	}
	if t != nil {
		if top = t.MaxKey; t.maxKeySince != 0 && t.maxKeySince <= since {
			return top
		}
	}
	runs := p.Runs()
	for i := runs.SinceTime(since); i < len(runs); i++ {
		if runs[i].High == 0 { // not known
			return math.MaxUint64
		}
		top = max(top, runs[i].High)
	}
	if t != nil {
		t.MaxKey, t.maxKeySince = top, since
	}
	return top
}

// Address names a message.
type Address struct {
	Partition queend.PartitionID
	Offset    queend.Offset
}

func (x Address) Compare(y Address) int {
	return cmp.Or(cmp.Compare(x.Partition, y.Partition), cmp.Compare(x.Offset, y.Offset))
}
