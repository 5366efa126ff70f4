package state

import (
	"cmp"
	"math"

	"queend"
	"queend/index"
)

// Partition is an ordered sequence of messages. The older ones are in runs of segment files, and
// the newer ones in the tail.
//
// There may be millions of idle partitions. Therefore what only a busy one needs is behind a
// pointer, and the fields without pointers are in PartitionMeta, which the garbage collector never
// scans.
//
// Invariants: Flushed <= End. The runs are contiguous, cover [LocalStart, Flushed) and end at Flushed.
// The tail holds exactly [Flushed, End), except during replay, when it may begin later. The cold runs
// cover [Start, LocalStart).
type Partition struct {
	Queue   *Queue
	Name    string
	Cursors CursorList
	Tail    *Tail     // nil if empty
	many    *manyRuns // the runs, if there are several; see Runs
	*PartitionMeta
}

type manyRuns struct {
	runs     index.Runs
	expiring Timestamps // not logged
}

// PartitionMeta holds the fields of a partition that contain no pointers.
type PartitionMeta struct {
	ID          queend.PartitionID
	UUID        queend.ID
	Created     int64
	LastPush    int64         // timestamp of the newest message ever, or 0
	LastUse     int64         // timestamp of the last cursor change (R94)
	Start       queend.Offset // first retained message
	End         queend.Offset // offset of the next message
	Flushed     queend.Offset // first offset that is only in the log and the tail
	Ordinal     int32         // position in Queue.Order; -1 if internal or deleted
	DeadLetters int32         // dead letters that came from this partition
	epoch       uint32        // see dirtyTracker

	// The rest belongs to the store and to retention, and is not logged.
	AwaitsFlush  bool // it is in the store's list of tails
	CleanupArmed bool // a timer for removing it when idle is set (R94)
	RetentionDue bool // it is listed for the next retention round
	// RetentionBlocked means that messages are past completedRetentionSeconds, but a group has not
	// consumed them yet.
	RetentionBlocked bool
	Oldest           int64 // a lower bound of the timestamp by which the first retained message expires
	RetentionAt      int64 // when its next retention timer fires, or 0

	one [1]index.Run // the run, if there is only one; see Runs
}

// Empty reports whether nothing is retained.
func (p *Partition) Empty() bool { return p.Start >= p.End }

// Retained is the number of messages that can still be read.
func (p *Partition) Retained() int64 { return int64(max(p.End-p.Start, 0)) }

// Runs returns the runs of the partition in this node's segment files (see also Stored). The slice is valid until
// the next event, and callers may fill in Low and High. Most partitions have a single run, which is stored inline to
// save an allocation.
func (p *Partition) Runs() index.Runs {
	switch {
	case p.many != nil:
		return p.many.runs
	case p.one[0].File == 0:
		return nil
	}
	return p.one[:]
}

func (p *Partition) setRuns(runs index.Runs) {
	switch {
	case len(runs) == 0:
		p.many, p.one = nil, [1]index.Run{}
	case len(runs) == 1:
		p.many, p.one[0] = nil, runs[0]
	case p.many == nil:
		p.many, p.one = &manyRuns{runs: runs}, [1]index.Run{}
	default:
		p.many.runs = runs
	}
}

// InTail reports whether the message at from and all after it are in memory.
func (p *Partition) InTail(from queend.Offset) bool { return from >= p.Flushed }

// TimeInTail returns the timestamp of a message, if it is in the tail.
func (p *Partition) TimeInTail(off queend.Offset) (int64, bool) {
	if !p.CurrentTail().holds(off) {
		return 0, false
	}
	return p.Tail.TimeAt(off), true
}

// LeasedIDs returns the lowest offset under a live lease, or End, and when the first such lease
// ends. Ids from that offset on must be kept, because the holder of a lease can ack them however
// old they are (docs/rules/rules.md, S20).
func (p *Partition) LeasedIDs(now int64) (low queend.Offset, until int64) {
	low, until = p.End, Never
	for cur := range p.Cursors.All() {
		if cur.Leased(now) {
			low, until = min(low, max(cur.Committed+1, cur.Inflight.AttemptStart)), min(until, cur.Inflight.LeaseUntil)
		}
		if t := cur.Jobs(); t != nil {
			for span := range t.Overlapping(0, p.Start) { // the ids of retained jobs can be read anyway
				if span.Leased(now) {
					low, until = min(low, span.First), min(until, span.Until)
					break
				}
			}
		}
	}
	return low, until
}

// MaxSortKey returns an upper bound of the sort keys (segment.Place) of the ids that were pushed
// at or after since. An id with a higher key cannot be a duplicate. The tail caches the result
// until the next flush, so ids that rise with time cost the same however many runs the dedup
// window has.
func (p *Partition) MaxSortKey(since int64) (top uint64) {
	t := p.Tail
	if !t.indexed() {
		return math.MaxUint64
	}
	if t != nil {
		top = t.MaxKey
		if t.maxKeySince != 0 && t.maxKeySince <= since {
			return top
		}
	}
	runs := p.Runs()
	for i := runs.SinceTime(since); i < len(runs); i++ {
		if runs[i].High == 0 { // its range is not known yet
			return math.MaxUint64
		}
		top = max(top, runs[i].High)
	}
	if t != nil {
		t.MaxKey, t.maxKeySince = top, since
	}
	return top
}

// Address identifies a message by partition and offset.
type Address struct {
	Partition queend.PartitionID `dump:"partition"`
	Offset    queend.Offset      `dump:"offset"`
}

func (x Address) Compare(y Address) int {
	return cmp.Or(cmp.Compare(x.Partition, y.Partition), cmp.Compare(x.Offset, y.Offset))
}
