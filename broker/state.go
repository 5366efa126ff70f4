package broker

import (
	"sync/atomic"

	"hash/maphash"
	"iter"
	"slices"

	"queend"
	"queend/dedup"
)

// state is the fold of the log. Only apply changes it, and only what is in
// here goes into checkpoints; everything derived from it lives in delivery.
type state struct {
	queues          map[queend.QueueID]*queue
	names           map[queueKey]*queue
	partitions      partitionTable
	publicIDs       partitionIndex // by UUID; without internal ones
	groups          map[queend.GroupID]*group
	labels          map[labelKey]*label
	deadLetters     map[queend.ID]*deadLetter
	deadLetterIndex deadLetterIndex
	files           map[queend.FileID]*file

	lastQueue     queend.QueueID
	lastPartition queend.PartitionID
	lastGroup     queend.GroupID
	lastFile      queend.FileID
	lastTimestamp int64 // of the last applied record, microseconds; stamps only rise

	maintenance    bool // pushes go to the spool (R120)
	popMaintenance bool // pops are empty (R121)
	spoolPosition  spoolPosition
	totals         totals

	seed      maphash.Seed // of publicIDs and queue.parts; says where things are, never which
	tailIDs   dedup.Table  // hashes of ids that are in no segment yet
	tailBytes atomic.Int64 // of messages that are in no segment yet; may be read without the lock
}

// totals count since the data directory began; they survive a restart.
type totals struct {
	PushRequests, PushMessages uint64
	PopRequests, PopMessages   uint64
	AckRequests, AckMessages   uint64
	AckFailed                  uint64
	Transactions, DeadLetters  uint64
}

func newState() state {
	return state{
		queues:      map[queend.QueueID]*queue{},
		names:       map[queueKey]*queue{},
		groups:      map[queend.GroupID]*group{},
		labels:      map[labelKey]*label{},
		deadLetters: map[queend.ID]*deadLetter{},
		files:       map[queend.FileID]*file{},
		seed:        maphash.MakeSeed(),
	}
}

// queue looks a queue up by name, nil when there is none.
func (s *state) queue(tenant queend.ID, name string) *queue {
	return s.names[queueKey{tenant, name}]
}

// partitionByUUID looks a partition up, nil when there is none; internal ones are not
// found.
func (s *state) partitionByUUID(id queend.ID) *partition {
	for number := range s.publicIDs.all(s.hashID(id)) {
		if p := s.partitions.get(number); p.uuid == id {
			return p
		}
	}
	return nil
}

// partition looks a partition of a queue up by name, nil when there is none.
func (s *state) partition(q *queue, name string) *partition {
	for number := range q.byName.all(s.hashName(name)) {
		if p := s.partitions.get(number); p.name == name {
			return p
		}
	}
	return nil
}

// partitionsOf yields the partitions of a queue by rising number, without the
// internal one. They may be deleted meanwhile, but none may come.
func (s *state) partitionsOf(q *queue) iter.Seq[*partition] {
	return func(yield func(*partition) bool) {
		for _, id := range q.order {
			if p := s.partitions.get(id); p != nil && !yield(p) {
				return
			}
		}
	}
}

// partitionsAt returns the partitions at the positions [from, to) of q.order.
func (s *state) partitionsAt(q *queue, from, to int) []*partition {
	return s.appendPartitions(nil, q, from, to)
}

// appendPartitions is partitionsAt in memory that the caller provides.
func (s *state) appendPartitions(parts []*partition, q *queue, from, to int) []*partition {
	ids := q.order[min(from, len(q.order)):min(to, len(q.order))]
	parts = slices.Grow(parts, len(ids))
	for _, id := range ids {
		if p := s.partitions.get(id); p != nil {
			parts = append(parts, p)
		}
	}
	return parts
}

func (s *state) hashID(id queend.ID) uint64  { return maphash.Bytes(s.seed, id[:]) }
func (s *state) hashName(name string) uint64 { return maphash.String(s.seed, name) }
