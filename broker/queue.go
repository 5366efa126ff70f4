package broker

import "queend"

// queueKey is how a queue is found by name.
type queueKey struct {
	tenant queend.ID
	name   string
}

// queue is a named set of partitions with options.
type queue struct {
	id   queend.QueueID
	uuid queend.ID
	queueKey
	created   int64
	namespace string
	task      string
	implicit  bool // made by a push or pop and never configured (R5)
	options   Options

	byName              partitionIndex       // by name
	order               []queend.PartitionID // by ord, rising; 0 where one was deleted
	groups              map[string]*group
	deadLetterPartition *partition // internal, holds the dead letters of this queue; nil until the first
	deadLetters         deadLetterList
	epoch               uint32 // see tracker
	local               any    // the traffic counters; not logged
}

// event is the queue as it stands.
func (q *queue) event() *queueSet {
	return &queueSet{
		id: q.id, uuid: q.uuid, tenant: q.tenant, name: q.name, created: q.created, namespace: q.namespace,
		task: q.task, implicit: q.implicit, options: q.options,
	}
}

// group is a consumer group on one queue, from its first pop on (R40).
type group struct {
	id         queend.GroupID
	queue      *queue
	name       string
	created    int64
	mode       string // as stored: "new", "all" or "timestamp"
	conflation bool
	// A partition without a row has an implied cursor: just before its first
	// message stamped at or after seed, when its number is at most seedMax
	// (it existed at registration), else at or after start (R40, R41).
	seed    int64
	seedMax queend.PartitionID
	start   int64
	// popped is false for a registration kept after its cursors were deleted
	// and for one nobody used yet: it holds nothing back (R45).
	popped bool
	epoch  uint32 // see tracker
	local  any    // the delivery state; not logged
}

// event is the registration of a group as it stands, with a change.
func (g *group) event(change func(*groupSet)) *groupSet {
	ev := &groupSet{
		id: g.id, queue: g.queue.id, name: g.name, created: g.created, mode: g.mode, conflation: g.conflation,
		seed: g.seed, start: g.start, seedMax: g.seedMax, popped: g.popped,
	}
	change(ev)
	return ev
}

// activation returns the event that puts a kept or unused registration to use (R45).
func (g *group) activation() *groupSet { return g.event(func(ev *groupSet) { ev.popped = true }) }

// seedFor is the time from which the group wants messages of a partition it
// has no row on.
func (g *group) seedFor(p *partition) int64 {
	if p.id <= g.seedMax {
		return g.seed
	}
	return g.start
}

// hasPosition reports whether the group stands somewhere on the partition
// already: one it registered before it was created, or has a row on.
func (g *group) hasPosition(p *partition) bool {
	return g.popped && (p.id <= g.seedMax || p.cursors.find(g.id) != nil)
}

// subscription is where a new group begins: messages stamped at or after
// seed. mode is the word listings show.
type subscription struct {
	mode string
	seed int64
}

// labelKey names a durable discovery registration.
type labelKey struct {
	tenant    queend.ID `dump:"tenant"`
	namespace string    `dump:"namespace"`
	task      string    `dump:"task"`
	group     string    `dump:"group"`
}

// covers reports whether the queue carries the label (R46): what the label
// leaves out matches anything.
func (k *labelKey) covers(q *queue) bool {
	return k.tenant == q.tenant && (k.namespace == "" || k.namespace == q.namespace) &&
		(k.task == "" || k.task == q.task)
}

// label registers a group on every queue that matches, also later ones.
type label struct {
	labelKey
	mode       string
	conflation bool
	seed       int64
	epoch      uint32
	local      any // the delivery state; not logged
}

// deadLetter is the small row of a dead letter; its message and error are at
// offset at of the queue's internal partition.
type deadLetter struct {
	id        queend.ID
	queue     *queue
	group     string
	partition queend.PartitionID // original partition
	offset    queend.Offset      // original offset
	storedAt  queend.Offset
	failedAt  int64 // microseconds
	epoch     uint32
}
