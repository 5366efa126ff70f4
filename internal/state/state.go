package state

import (
	"hash/maphash"
	"sync/atomic"

	"queend"
	"queend/dedup"
	"queend/index"
)

// State is the result of applying every record of the log in order. It has three parts:
//
//   - Logical state: queues, partitions, groups, cursors, dead letters, rows, timers, notes, objects
//     with their runs, switches, the steps of the clock and totals. Only events change it, and every node that
//     applies the same log has the same.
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
	Rows           Table[Row]
	Timers         Table[Timer]
	JobAnnotations Table[JobAnnotation]
	Runs           Table[Run]
	Objects        ObjectTable
	Switches       Switches
	Clock          Clock
	Maintenance    bool // pushes go to the spool (R120)
	PopMaintenance bool // pops return nothing (R121)
	Totals         Totals

	// EndsSince is the time since which every end of a job is recorded, or 0 in a cluster that is not upgraded yet.
	// OutcomesSince is the same for the unusual ends, which format 6 has too.
	EndsSince, OutcomesSince int64

	// The highest numbers given so far. Numbers are never reused.
	LastQueue     queend.QueueID
	LastPartition queend.PartitionID
	LastGroup     queend.GroupID
	LastVersion   int64 // the highest version of a row
	LastTimestamp int64 // of the last applied record; timestamps only rise

	Catalog       index.Catalog
	SpoolPosition SpoolPosition

	Names           map[QueueKey]*Queue
	publicIDs       PartitionIndex // partitions by UUID, without dead-letter partitions
	DeadLetterIndex DeadLetterIndex
	versionFloor    int64                        // see SkipLostVersions
	CursorsAdded    int64                        // since the start, for the memory gate
	ExpiringRows    int                          // rows with an expiry, whether or not it has passed
	TimerBodies     map[queend.PartitionID]int64 // the sum of BodyBytes of the timers that use a partition
	Suspended       map[QueueKey]int64           // how many timers of each queue have Timer.Wakes
	runIndex        runIndex
	cancels         map[queend.PartitionID]int // how many annotations of Cancellation each partition has
	superseded      map[queend.PartitionID]int // and how many rows of SupersededSpace
	delayed, named  firingOrder                // the timers in firing order, without and with Timer.Named
	timerJobs       tree[hashedTimer]          // the timers by JobHash
	seed            maphash.Seed               // the hash seed of publicIDs and Queue.ByName; it affects no result
	TailIDs         dedup.Table                // hashes of the transaction ids that are in no segment yet
	unindexed       []*Partition               // partitions with ids that are not in TailIDs yet, see IndexStep
	TailBytes       atomic.Int64               // size of all tails; may be read without the lock
	tracker         dirtyTracker
	loader          partitionLoader
	underived       bool // between LoadCheckpoint and Derive

	Observer     Observer
	FileObserver FileObserver

	// PackEagerly makes every hold of the lock end with all eligible partitions packed. It is for tests.
	PackEagerly bool
}

// New returns an empty state without observers.
func New() *State {
	queues := map[queend.QueueID]*Queue{}
	return &State{
		Queues:         queues,
		Partitions:     PartitionTable{pages: map[queend.PartitionID]*partitionPage{}, queues: queues},
		Names:          map[QueueKey]*Queue{},
		Groups:         map[queend.GroupID]*Group{},
		Labels:         map[LabelKey]*Label{},
		DeadLetters:    map[queend.ID]*DeadLetter{},
		Objects:        ObjectTable{byNumber: newSortedMap[queend.FileID, *Object]()},
		Rows:           newTable(unpackRow),
		Timers:         newTable(unpackTimer),
		JobAnnotations: newTable(unpackAnnotation),
		Runs:           newTable(unpackRun),
		runIndex:       newRunIndex(),
		Suspended:      map[QueueKey]int64{},
		cancels:        map[queend.PartitionID]int{},
		superseded:     map[queend.PartitionID]int{},
		TimerBodies:    map[queend.PartitionID]int64{},
		delayed:        newFiringOrder(),
		named:          newFiringOrder(),
		timerJobs:      newTree(byJobHash),
		seed:           maphash.MakeSeed(),
		tracker:        dirtyTracker{epoch: firstEpoch},
		Observer:       noObserver{},
		FileObserver:   noObserver{},
	}
}

// Queue returns the queue with a name, or nil.
func (s *State) Queue(tenant queend.ID, name string) *Queue {
	return s.Names[QueueKey{tenant, name}]
}

// PartitionByUUID returns the partition with a public id or with the job of a handle, or nil. It does not find
// dead-letter partitions.
func (s *State) PartitionByUUID(id queend.ID) *Partition {
	for number := range s.publicIDs.all(s.hashID(id)) {
		if p := s.Partitions.Get(number); p.UUID == id {
			return p
		}
	}
	return s.partitionOfHandle(id)
}

// Partition returns the partition of a queue with a name, or nil.
func (s *State) Partition(q *Queue, name string) *Partition {
	for number := range q.ByName.all(s.hashName(name)) {
		if p := s.Partitions.Get(number); p.Name == name {
			return p
		}
	}
	return nil
}

// PartitionNamed is Partition for the name of a queue, which need not exist.
func (s *State) PartitionNamed(tenant queend.ID, queue, name string) *Partition {
	if q := s.Queue(tenant, queue); q != nil {
		return s.Partition(q, name)
	}
	return nil
}

func (s *State) hashID(id queend.ID) uint64  { return maphash.Bytes(s.seed, id[:]) }
func (s *State) hashName(name string) uint64 { return maphash.String(s.seed, name) }
