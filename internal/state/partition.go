package state

import (
	"cmp"
	"math"
	"slices"

	"queend"
	"queend/index"
)

// Partition is an ordered sequence of messages. The older ones are in runs of segment files, and
// the newer ones in the tail.
//
// There may be millions of them, so PartitionTable packs the dormant ones. A new field must join their record, or be
// transient.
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
	cold    *coldRuns // nil if there are none; see Cold

	ID          queend.PartitionID
	UUID        queend.ID
	Created     int64
	LastPush    int64         // timestamp of the newest message ever, or 0
	LastUse     int64         // timestamp of the last cursor change (R94)
	First       queend.Offset // offset of the first message ever; see State.FirstOffset
	Start       queend.Offset // first retained message
	End         queend.Offset // offset of the next message
	Flushed     queend.Offset // first offset that is only in the log and the tail
	DeadLetters int32         // dead letters that came from this partition
	Listed      bool          // false if it holds the dead letters of its queue, or has been deleted

	// RetentionBlocked means that messages are past completedRetentionSeconds, but a group has not
	// consumed them yet. Like Oldest it belongs to retention, and is not logged.
	RetentionBlocked bool
	Oldest           int64 // a lower bound of the timestamp by which the first retained message expires
	transient

	one [1]index.Run // the run, if there is only one; see Runs
}

// transient holds the fields of a partition that are neither logged nor packed.
type transient struct {
	RetentionAt  int64  // when retention examines it at the latest, or 0 if that is not known
	RetentionDue bool   // it is listed for the next retention round
	AwaitsFlush  bool   // it is in the store's list of tails
	isCopy       bool   // see IsCopy
	knownBusy    bool   // spares a lookup in Queue.busy
	changedIn    uint32 // an epoch of the dirtyTracker, which spares a lookup in its changes
}

type manyRuns struct {
	runs     index.Runs
	expiring Timestamps // not logged
}

// IsCopy reports whether this is a copy of a packed partition (see PartitionTable).
func (p *Partition) IsCopy() bool { return p.isCopy }

// Detach returns a partition that may be kept in the place of a view, as Peek would.
func (p *Partition) Detach() *Partition {
	if !p.isCopy {
		return p
	}
	own := new(*p)
	own.many, own.Cursors = nil, CursorList{}
	own.setRuns(slices.Clone(p.Runs()))
	for cur := range p.Cursors.All() {
		own.Cursors.put(new(*cur))
	}
	return own
}

// Empty reports whether nothing is retained.
func (p *Partition) Empty() bool { return p.Start >= p.End }

// Unwritten reports whether the partition has never had a message.
func (p *Partition) Unwritten() bool { return p.End == p.First }

// Retained is the number of messages that can still be read.
func (p *Partition) Retained() int64 { return int64(max(p.End-p.Start, 0)) }

// RetainedBytes returns the stored size of the tail and the runs, and the number of runs. A run counts in full while
// any of it is retained.
func (p *Partition) RetainedBytes() (n int64, runs int) {
	local := p.Runs()[p.Runs().At(p.LocalStart()):]
	n = p.ColdBytes() + bytesOf(local)
	if p.Tail != nil {
		n += p.Tail.BytesFrom(p.LocalStart())
	}
	return n, len(p.Cold()) + len(local)
}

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
		for span := range cur.Jobs().Overlapping(0, p.Start) { // the ids of retained jobs can be read anyway
			if span.Leased(now) {
				low, until = min(low, span.First), min(until, span.Until)
				break
			}
		}
	}
	return low, until
}

// NeededIDs is LeasedIDs with the ids of offloaded jobs that may be unfinished. A push is compared with those, and
// must not search the bucket (J11). Nothing tells when such a job ends, so until is then the time to ask again.
func (p *Partition) NeededIDs(now int64) (low queend.Offset, until int64) {
	low, until = p.LeasedIDs(now)
	if len(p.Cold()) == 0 || !p.Queue.Options.HasUniqueJobs() {
		return low, until
	}
	if pending := p.mayBePendingFrom(); pending < min(low, p.LocalStart()) {
		return pending, now + Minute
	}
	return low, until
}

// mayBePendingFrom returns an offset before which every active group has passed all retained messages.
func (p *Partition) mayBePendingFrom() queend.Offset {
	if !p.Queue.HasActiveGroup() {
		return p.Start
	}
	from := p.End
	for g := range p.Queue.ActiveGroups {
		if cur := p.Cursors.Find(g.ID); cur != nil {
			from = min(from, cur.Committed+1)
		} else if g.SeedFor(p) <= p.LastPush || len(p.Reservations()) > 0 {
			return p.Start
		}
	}
	return max(from, p.Start)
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
