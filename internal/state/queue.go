package state

import (
	"cmp"

	"queend"
	"queend/internal/queue/where"
)

// QueueKey identifies a queue by tenant and name.
type QueueKey struct {
	Tenant queend.ID
	Name   string
}

// Queue is a named set of partitions with options.
type Queue struct {
	ID   queend.QueueID
	UUID queend.ID
	QueueKey
	Created   int64
	Namespace string
	Task      string
	Implicit  bool // created by a push or pop, and never configured (R5)
	Options   Options
	// Annotations are replaced and never modified. They are nil only if the queue has never had any.
	Annotations map[string]string

	ByName              PartitionIndex // its partitions by name
	partitions          idSet          // the same by number
	busy                idSet          // those that Finished leaves out
	Finished            Sums           // see WalkBusy
	PriorityPartitions  int            // how many of them have a name from JobPartition with a priority
	Groups              map[string]*Group
	someGroup           *Group           // one of them, or nil
	Heir                *Group           // the named group that workers without a group read (J12), or nil
	Flows               map[string]*Flow // by the name of the group
	DeadLetterPartition *Partition       // nil until the first dead letter
	DeadLetters         DeadLetterList
	reservations        map[queend.PartitionID]Reservations              // see Partition.Reservations
	metadata            map[queend.PartitionID]map[queend.GroupID]string // see Partition.Metadata
	optionEnds          map[queend.PartitionID]OptionEnds                // of the partitions that have messages with options
	epoch               uint32                                           // see dirtyTracker
	Local               any                                              // the traffic counters; not logged
}

// Event returns the event that would create the queue as it is.
func (q *Queue) Event() *QueueSet {
	return &QueueSet{
		ID: q.ID, UUID: q.UUID, Tenant: q.Tenant, Name: q.Name, Created: q.Created, Namespace: q.Namespace,
		Task: q.Task, Implicit: q.Implicit, Options: q.Options,
	}
}

// ActiveGroups yields the groups that count as consumers of the queue (see Group.Popped).
func (q *Queue) ActiveGroups(yield func(*Group) bool) {
	q.AllGroups(func(g *Group) bool { return !g.Popped || yield(g) })
}

// AllGroups yields the values of Groups. Most queues have one, for which it is much faster than the map.
func (q *Queue) AllGroups(yield func(*Group) bool) {
	if q.someGroup != nil && len(q.Groups) == 1 {
		yield(q.someGroup)
		return
	}
	for _, g := range q.Groups {
		if !yield(g) {
			return
		}
	}
}

// HasActiveGroup reports whether the queue has an active group.
func (q *Queue) HasActiveGroup() bool {
	for range q.ActiveGroups {
		return true
	}
	return false
}

// Group is the registration of a consumer group on one queue. Its first pop creates it (R40).
type Group struct {
	ID         queend.GroupID
	Queue      *Queue
	Name       string // needs the lock, because of GroupRenamed
	Created    int64
	Mode       string // "new", "all" or "timestamp"
	Conflation bool
	// On a partition where it has no cursor, the group starts at the first message at or after a
	// time. That time is Seed for partitions that existed at registration, whose numbers are at
	// most SeedMax, and Start for later ones (R40, R41).
	Seed    int64
	SeedMax queend.PartitionID
	Start   int64
	// Popped is false if the group's cursors were deleted and it has not popped since. Such a
	// registration does not hold back retention (R45).
	Popped bool
	// PausedUntil is the end of the last pause (see Paused). It is 0 only if there never was one.
	PausedUntil int64
	Filter      *where.Filter // nil if it receives every message
	Readers     Readers
	epoch       uint32 // see dirtyTracker
	Local       any    // the delivery state; not logged

	Finished GroupSums                   // see Queue.WalkBusy
	withJobs map[queend.PartitionID]bool // includes every partition in which it has open jobs
}

// Preview returns what a plan needs to find the positions of a group that its record registers. It is not in the state.
func (v *GroupSet) Preview(q *Queue) *Group {
	return &Group{
		ID: v.ID, Queue: q, Name: v.Name, Conflation: v.Conflation, Seed: v.Seed, SeedMax: v.SeedMax, Start: v.Start,
	}
}

// Event returns the event that would register the group as it is, after change has edited it.
func (g *Group) Event(change func(*GroupSet)) *GroupSet {
	ev := &GroupSet{
		ID: g.ID, Queue: g.Queue.ID, Name: g.Name, Created: g.Created, Mode: g.Mode, Conflation: g.Conflation,
		Seed: g.Seed, Start: g.Start, SeedMax: g.SeedMax, Popped: g.Popped,
	}
	change(ev)
	return ev
}

// Activation returns the event that puts a kept or unused registration to use (R45).
func (g *Group) Activation() *GroupSet { return g.Event(func(ev *GroupSet) { ev.Popped = true }) }

// SeedFor returns the time at which the group starts on a partition where it has no cursor.
func (g *Group) SeedFor(p *Partition) int64 {
	if p.ID <= g.SeedMax {
		return g.Seed
	}
	return g.Start
}

// HasPosition reports whether the group counts as a consumer of the partition: the partition
// existed when the group registered, or the group has a cursor on it.
func (g *Group) HasPosition(p *Partition) bool {
	return g.Popped && (p.ID <= g.SeedMax || p.Cursors.Find(g.ID) != nil)
}

// Subscription says where a new group starts: at the messages pushed at or after Seed. Mode is the
// word that listings show for it.
type Subscription struct {
	Mode string
	Seed int64
}

// LabelKey identifies a Label.
type LabelKey struct {
	Tenant    queend.ID `dump:"tenant"`
	Namespace string    `dump:"namespace"`
	Task      string    `dump:"task"`
	Group     string    `dump:"group"`
}

// Covers reports whether a queue matches the label (R46). An empty namespace or task matches any.
func (k *LabelKey) Covers(q *Queue) bool {
	return k.Tenant == q.Tenant && (k.Namespace == "" || k.Namespace == q.Namespace) &&
		(k.Task == "" || k.Task == q.Task)
}

// Label is the registration of a discovery pop. It registers its group on every queue of a
// namespace or task, including queues that are created later.
type Label struct {
	LabelKey
	Mode       string
	Conflation bool
	Seed       int64
	epoch      uint32
	Local      any // the delivery state; not logged
}

// DeadLetter is what memory keeps of a dead letter. Its payload and error text are a message of
// the queue's dead-letter partition, at offset StoredAt.
type DeadLetter struct {
	ID        queend.ID
	Queue     *Queue
	Group     string             // needs the lock, because of GroupRenamed
	Partition queend.PartitionID // of the original message
	Offset    queend.Offset      // of the original message
	StoredAt  queend.Offset
	FailedAt  int64
	Signature uint64 // a hash of the pattern of its error, or 0 until that is read; not logged, and needs the lock
	epoch     uint32
}

// CompareQueues orders queues by their numbers. Background jobs sort what they take from a map, so
// that a simulation writes the same records in every run.
func CompareQueues(a, b *Queue) int { return cmp.Compare(a.ID, b.ID) }
