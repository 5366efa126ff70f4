package ephemeral

import (
	"container/list"
	"strings"

	"github.com/tidwall/btree"

	"queend"
)

// queue holds the messages that some group has not finished, or all of them while it has no group (E6).
type queue struct {
	id       uint64
	key      string  // see queueKey
	options  Options // in force
	declared bool
	removed  bool // a pop that still points to it must end

	messages   btree.Map[uint64, *message] // by seq
	partitions btree.Map[string, *partition]
	groups     btree.Map[string, *group]
	deliveries *deliveries // nil while there are none
	bytes      int64       // of the payloads
	pushed     int64       // messages since the last reset
	resets     int64
	drops      Drops

	totals *Stats // of the service
	memory int64  // its share of totals.Bytes
	fixed  int64  // the part of memory that a reset keeps: the queue and its groups

	polls  int           // pops that have begun and not ended
	usedAt int64         // the last push, pop or ack
	alarm  int64         // its time in Service.alarms, or Never; it may be early
	idle   *list.Element // in Service.idle, or nil
}

// message is shared by all groups. Its payload never changes, so responses may read it without the lock.
type message struct {
	seq         uint64
	pushedAt    int64
	payload     []byte
	partition   *partition // nil once the message has left the queue
	partitionID uint64     // outlasts partition, because deliveries are sorted by it
	finished    int        // the number of groups that are past it
}

func (m *message) gone() bool { return m.partition == nil }

// partition exists while it has messages.
type partition struct {
	id       uint64
	name     string
	messages btree.Map[uint64, *message]
	// cursors has, by group id, the seq at which pops of only this partition continue. Others use group.next.
	cursors btree.Map[uint64, uint64]
}

// Drops counts the messages that were lost, by cause.
type Drops struct {
	Bounds int64 // E10
	TTL    int64 // E11
	Retry  int64 // E8, once for each group
}

func (q *queue) name() string { return q.key[len(queend.ID{}):] }

func (q *queue) length() int64 { return int64(q.messages.Len()) }

// oldest returns nil if the queue is empty.
func (q *queue) oldest() *message {
	_, m, _ := q.messages.Min()
	return m
}

// openPartition returns a partition, to which the caller must then add a message.
func (q *queue) openPartition(name string, id uint64) *partition {
	p, found := q.partitions.Get(name)
	if !found {
		p = &partition{id: id, name: strings.Clone(name), messages: *btree.NewMap[uint64, *message](treeDegree)}
		q.partitions.Set(p.name, p)
		q.charge(partitionCost(name))
	}
	return p
}

func (q *queue) add(m *message) {
	q.messages.Load(m.seq, m)
	m.partition.messages.Load(m.seq, m)
	q.pushed++
	q.totals.Pushed++
	q.count(m, 1)
}

// remove takes a message out of the queue. Its deliveries, if any are left, are removed later by Service.expire.
func (q *queue) remove(m *message) {
	p := m.partition
	q.messages.Delete(m.seq)
	p.messages.Delete(m.seq)
	q.count(m, -1)
	m.partition, m.payload = nil, nil
	if p.messages.Len() == 0 {
		q.partitions.Delete(p.name)
		q.charge(-partitionCost(p.name) - cursorBytes*int64(p.cursors.Len()))
		*p = partition{} // the spare capacity of a tree's node may still point to it
	}
}

// count adds a message to the sums, or with a sign of -1 subtracts it.
func (q *queue) count(m *message, sign int64) {
	q.bytes += sign * int64(len(m.payload))
	q.totals.Messages += sign
	q.charge(sign * messageCost(m.payload))
}

// finish notes that one more group is past a message, and frees it after the last.
func (q *queue) finish(m *message) {
	m.finished++
	if m.finished == q.groups.Len() {
		q.remove(m)
	}
}

// reset drops all messages and leases, in constant time. Each group is rewound when it is next used.
func (q *queue) reset() {
	q.totals.Messages -= q.length()
	q.charge(q.fixed - q.memory)
	q.messages.Clear()
	q.partitions.Clear()
	q.deliveries, q.bytes, q.pushed = nil, 0, 0
	q.resets++
}
