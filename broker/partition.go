package broker

import (
	"cmp"
	"math"

	"queend"
	"queend/index"
)

// partition is one ordered lane. There may be millions that nobody uses, so
// what only a busy one needs is behind a pointer, and what has no pointers is
// in a place that the garbage collector never reads.
// Invariant: flushed <= end; the tail holds exactly [flushed, end), but while
// boot replays, when it may begin above flushed; runs hold a contiguous span
// that ends at flushed and covers [start, flushed).
type partition struct {
	queue   *queue
	name    string
	cursors cursorList
	tail    *tail       // nil: empty
	many    *index.Runs // see runs
	*partitionMeta
}

// partitionMeta are the fields of a partition without pointers.
type partitionMeta struct {
	id          queend.PartitionID
	uuid        queend.ID
	created     int64
	lastPush    int64         // stamp of the newest message ever, 0 before the first
	lastUse     int64         // stamp of the last group activity (R94)
	start       queend.Offset // first retained message
	end         queend.Offset // next offset to be given
	flushed     queend.Offset // first offset that is only in the log and the tail
	ordinal     int32         // in queue.order; -1 for an internal partition
	deadLetters int32         // dead letters whose original is in this partition
	epoch       uint32        // see tracker

	// What retention and flushes remember of the partition; all of it is derived.
	awaitsFlush  bool // in the list of partitions with a tail
	cleanupArmed bool // the wheel has an entry for R94
	retentionDue bool // in retention.due
	// retentionBlocked: messages are past completedRetention, but a group has not
	// consumed them. A change of the partition or its groups lists it.
	retentionBlocked bool
	oldest           int64 // at or before the stamp of the first retained message
	retentionAt      int64 // the instant of the wheel's next entry for retention; 0: none

	one [1]index.Run // see runs
}

// empty reports whether nothing is retained.
func (p *partition) empty() bool { return p.start >= p.end }

// retained is the number of messages that can still be read.
func (p *partition) retained() int64 { return int64(max(p.end-p.start, 0)) }

// pending is how many retained messages lie above the cursor.
func (p *partition) pending(committed queend.Offset) int64 {
	return int64(max(p.end-1-max(committed, p.start-1), 0))
}

// runs returns the runs of the partition. They may be written to where they
// are, until place is called. Most partitions have one, which needs no array:
// it is in one, unless many names two or more. One without a file is none.
func (p *partition) runs() index.Runs {
	switch {
	case p.many != nil:
		return *p.many
	case p.one[0].File == 0:
		return nil
	}
	return p.one[:]
}

// setRuns replaces the runs.
func (p *partition) setRuns(runs index.Runs) {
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

// inTail reports whether the message at from and all after it are in memory.
func (p *partition) inTail(from queend.Offset) bool { return from >= p.flushed }

// timeInTail is the stamp of a message that is in memory.
func (p *partition) timeInTail(off queend.Offset) (int64, bool) {
	if !p.currentTail().holds(off) {
		return 0, false
	}
	return p.tail.timeAt(off), true
}

// leasedIDs is the lowest offset under a live lease, p.end without one, and
// when the first of those leases ends: ids under one's own lease resolve
// however old they are (docs/rules.md, S20).
func (p *partition) leasedIDs(now int64) (low queend.Offset, until int64) {
	low, until = p.end, never
	for cur := range p.cursors.all() {
		if cur.leased(now) {
			low, until = min(low, max(cur.committed+1, cur.inflight.attemptStart)), min(until, cur.inflight.leaseUntil)
		}
	}
	return low, until
}

// maxSortKey bounds the places (segment.Place) of the ids stamped at or after since. A
// push asks once for all its items, and the tail remembers the answer until the next
// flush: ids that rise with time then cost the same however many runs the window has.
func (p *partition) maxSortKey(since int64) (top uint64) {
	t := p.tail
	if !t.indexed() {
		return math.MaxUint64
	}
	if t != nil {
		if top = t.maxKey; t.maxKeySince != 0 && t.maxKeySince <= since {
			return top
		}
	}
	runs := p.runs()
	for i := runs.SinceTime(since); i < len(runs); i++ {
		if runs[i].High == 0 { // not known
			return math.MaxUint64
		}
		top = max(top, runs[i].High)
	}
	if t != nil {
		t.maxKey, t.maxKeySince = top, since
	}
	return top
}

// address names a message.
type address struct {
	partition queend.PartitionID
	offset    queend.Offset
}

func (x address) compare(y address) int {
	return cmp.Or(cmp.Compare(x.partition, y.partition), cmp.Compare(x.offset, y.offset))
}
