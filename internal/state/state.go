package state

import (
	"hash/maphash"
	"iter"
	"slices"
	"sync/atomic"

	"queend"
	"queend/dedup"
	"queend/index"
)

// State is the result of applying every record of the log in order. It has three parts:
//
//   - Logical state: queues, partitions, groups, cursors, dead letters, switches and totals.
//     Only events change it, and every node that applies the same log has the same.
//   - Local state: the catalog of segment files and the runs of each partition. Events
//     change it too (see applyfile.go), but it describes the disk of this node.
//   - Derived data, such as indexes, which is neither logged nor checkpointed.
//
// It is not safe for concurrent use. The engine's lock guards it.
type State struct {
	Queues         map[queend.QueueID]*Queue
	Partitions     PartitionTable
	Groups         map[queend.GroupID]*Group
	Labels         map[LabelKey]*Label
	DeadLetters    map[queend.ID]*DeadLetter
	Maintenance    bool // pushes go to the spool (R120)
	PopMaintenance bool // pops return nothing (R121)
	Totals         Totals

	// The highest numbers given so far. Numbers are never reused.
	LastQueue     queend.QueueID
	LastPartition queend.PartitionID
	LastGroup     queend.GroupID
	LastTimestamp int64 // of the last applied record; timestamps only rise

	Catalog       index.Catalog
	SpoolPosition SpoolPosition

	Names           map[QueueKey]*Queue
	publicIDs       PartitionIndex // partitions by UUID, without dead-letter partitions
	DeadLetterIndex DeadLetterIndex
	seed            maphash.Seed // of publicIDs and queue.ByName; it affects no result
	TailIDs         dedup.Table  // hashes of the transaction ids that are in no segment yet
	unindexed       []*Partition // partitions with ids that are not in TailIDs yet, see IndexStep
	TailBytes       atomic.Int64 // size of all tails; may be read without the lock
	tracker         dirtyTracker

	Observer     Observer
	FileObserver FileObserver
}

// Totals count since the data directory began; they survive a restart.
type Totals struct {
	PushRequests, PushMessages uint64
	PopRequests, PopMessages   uint64
	AckRequests, AckMessages   uint64
	AckFailed                  uint64
	Transactions, DeadLetters  uint64
}

// New returns an empty state without observers.
func New() *State {
	return &State{
		Queues:       map[queend.QueueID]*Queue{},
		Names:        map[QueueKey]*Queue{},
		Groups:       map[queend.GroupID]*Group{},
		Labels:       map[LabelKey]*Label{},
		DeadLetters:  map[queend.ID]*DeadLetter{},
		seed:         maphash.MakeSeed(),
		tracker:      dirtyTracker{epoch: firstEpoch},
		Observer:     noObserver{},
		FileObserver: noObserver{},
	}
}

// Queue looks a queue up by name, nil when there is none.
func (s *State) Queue(tenant queend.ID, name string) *Queue {
	return s.Names[QueueKey{tenant, name}]
}

// PartitionByUUID looks a partition up, nil when there is none; internal ones are not
// found.
func (s *State) PartitionByUUID(id queend.ID) *Partition {
	for number := range s.publicIDs.all(s.hashID(id)) {
		if p := s.Partitions.Get(number); p.UUID == id {
			return p
		}
	}
	return nil
}

// Partition looks a partition of a queue up by name, nil when there is none.
func (s *State) Partition(q *Queue, name string) *Partition {
	for number := range q.ByName.all(s.hashName(name)) {
		if p := s.Partitions.Get(number); p.Name == name {
			return p
		}
	}
	return nil
}

// partitionsOf yields the partitions of a queue by rising number, without the
// internal one. They may be deleted meanwhile, but none may come.
func (s *State) partitionsOf(q *Queue) iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		for _, id := range q.Order {
			if p := s.Partitions.Get(id); p != nil && !yield(p) {
				return
			}
		}
	}
}

// PartitionsAt returns the partitions at the positions [from, to) of q.order.
func (s *State) PartitionsAt(q *Queue, from, to int) []*Partition {
	return s.AppendPartitions(nil, q, from, to)
}

// AppendPartitions is PartitionsAt in memory that the caller provides.
func (s *State) AppendPartitions(parts []*Partition, q *Queue, from, to int) []*Partition {
	ids := q.Order[min(from, len(q.Order)):min(to, len(q.Order))]
	parts = slices.Grow(parts, len(ids))
	for _, id := range ids {
		if p := s.Partitions.Get(id); p != nil {
			parts = append(parts, p)
		}
	}
	return parts
}

func (s *State) hashID(id queend.ID) uint64  { return maphash.Bytes(s.seed, id[:]) }
func (s *State) hashName(name string) uint64 { return maphash.String(s.seed, name) }
