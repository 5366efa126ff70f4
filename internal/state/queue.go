package state

import "queend"

// QueueKey is how a queue is found by name.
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
	Implicit  bool // made by a push or pop and never configured (R5)
	Options   Options

	ByName              PartitionIndex       // by name
	Order               []queend.PartitionID // by ord, rising; 0 where one was deleted
	Groups              map[string]*Group
	DeadLetterPartition *Partition // internal, holds the dead letters of this queue; nil until the first
	DeadLetters         DeadLetterList
	epoch               uint32 // see tracker
	Local               any    // the traffic counters; not logged
}

// Event is the queue as it stands.
func (q *Queue) Event() *QueueSet {
	return &QueueSet{
		ID: q.ID, UUID: q.UUID, Tenant: q.Tenant, Name: q.Name, Created: q.Created, Namespace: q.Namespace,
		Task: q.Task, Implicit: q.Implicit, Options: q.Options,
	}
}

// Group is a consumer group on one queue, from its first pop on (R40).
type Group struct {
	ID         queend.GroupID
	Queue      *Queue
	Name       string
	Created    int64
	Mode       string // as stored: "new", "all" or "timestamp"
	Conflation bool
	// A partition without a row has an implied cursor: just before its first
	// message stamped at or after seed, when its number is at most SeedMax
	// (it existed at registration), else at or after start (R40, R41).
	Seed    int64
	SeedMax queend.PartitionID
	Start   int64
	// Popped is false for a registration kept after its cursors were deleted
	// and for one nobody used yet: it holds nothing back (R45).
	Popped bool
	epoch  uint32 // see tracker
	Local  any    // the delivery state; not logged
}

// Event is the registration of a group as it stands, with a change.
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

// SeedFor is the time from which the group wants messages of a partition it
// has no row on.
func (g *Group) SeedFor(p *Partition) int64 {
	if p.ID <= g.SeedMax {
		return g.Seed
	}
	return g.Start
}

// HasPosition reports whether the group stands somewhere on the partition
// already: one it registered before it was created, or has a row on.
func (g *Group) HasPosition(p *Partition) bool {
	return g.Popped && (p.ID <= g.SeedMax || p.Cursors.Find(g.ID) != nil)
}

// Subscription is where a new group begins: messages stamped at or after
// seed. mode is the word listings show.
type Subscription struct {
	Mode string
	Seed int64
}

// LabelKey names a durable discovery registration.
type LabelKey struct {
	Tenant    queend.ID `dump:"tenant"`
	Namespace string    `dump:"namespace"`
	Task      string    `dump:"task"`
	Group     string    `dump:"group"`
}

// Covers reports whether the queue carries the label (R46): what the label
// leaves out matches anything.
func (k *LabelKey) Covers(q *Queue) bool {
	return k.Tenant == q.Tenant && (k.Namespace == "" || k.Namespace == q.Namespace) &&
		(k.Task == "" || k.Task == q.Task)
}

// Label registers a group on every queue that matches, also later ones.
type Label struct {
	LabelKey
	Mode       string
	Conflation bool
	Seed       int64
	epoch      uint32
	Local      any // the delivery state; not logged
}

// DeadLetter is the small row of a dead letter; its message and error are at
// offset at of the queue's internal partition.
type DeadLetter struct {
	ID        queend.ID
	Queue     *Queue
	Group     string
	Partition queend.PartitionID // original partition
	Offset    queend.Offset      // original offset
	StoredAt  queend.Offset
	FailedAt  int64 // microseconds
	epoch     uint32
}
