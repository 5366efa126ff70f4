package broker

import (
	"sync/atomic"

	"hash/maphash"
	"iter"
	"slices"

	"queend"
	"queend/dedup"
	"queend/index"
)

// state is the result of applying every record of the log in order. It has three parts:
//
//   - Logical state: queues, partitions, groups, cursors, dead letters, switches and totals.
//     Only events change it, and every node that applies the same log has the same.
//   - Local state: the catalog of segment files and the runs of each partition. Events
//     change it too (see applyfile.go), but it describes the disk of this node.
//   - Derived data, such as indexes, which is neither logged nor checkpointed.
//
// It is not safe for concurrent use. The engine's lock guards it.
type state struct {
	queues         map[queend.QueueID]*queue
	partitions     partitionTable
	groups         map[queend.GroupID]*group
	labels         map[labelKey]*label
	deadLetters    map[queend.ID]*deadLetter
	maintenance    bool // pushes go to the spool (R120)
	popMaintenance bool // pops return nothing (R121)
	totals         totals

	// The highest numbers given so far. Numbers are never reused.
	lastQueue     queend.QueueID
	lastPartition queend.PartitionID
	lastGroup     queend.GroupID
	lastTimestamp int64 // of the last applied record; timestamps only rise

	catalog       index.Catalog
	spoolPosition spoolPosition

	names           map[queueKey]*queue
	publicIDs       partitionIndex // partitions by UUID, without dead-letter partitions
	deadLetterIndex deadLetterIndex
	seed            maphash.Seed // of publicIDs and queue.byName; it affects no result
	tailIDs         dedup.Table  // hashes of the transaction ids that are in no segment yet
	unindexed       []*partition // partitions with ids that are not in tailIDs yet, see indexStep
	tailBytes       atomic.Int64 // size of all tails; may be read without the lock
	tracker         dirtyTracker

	observer     observer
	fileObserver fileObserver
}

// totals count since the data directory began; they survive a restart.
type totals struct {
	PushRequests, PushMessages uint64
	PopRequests, PopMessages   uint64
	AckRequests, AckMessages   uint64
	AckFailed                  uint64
	Transactions, DeadLetters  uint64
}

// newState returns an empty state without observers.
func newState() *state {
	return &state{
		queues:       map[queend.QueueID]*queue{},
		names:        map[queueKey]*queue{},
		groups:       map[queend.GroupID]*group{},
		labels:       map[labelKey]*label{},
		deadLetters:  map[queend.ID]*deadLetter{},
		seed:         maphash.MakeSeed(),
		tracker:      dirtyTracker{epoch: firstEpoch},
		observer:     noObserver{},
		fileObserver: noObserver{},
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
