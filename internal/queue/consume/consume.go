package consume

import (
	"context"

	"queend"
	"queend/dedup"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// Service carries out pops, acks, leases and transactions. It is safe for concurrent use.
type Service struct {
	engine      *engine.Engine
	state       *state.State
	store       *store.Store
	traffic     *traffic.Recorder
	delivery    *delivery.Dispatcher
	producer    *produce.Service
	deadLetters *deadletter.Service

	Batches   *dedup.Cache[queend.ID, *leaseIDs]         // the transaction ids of leased batches, for their acks
	bookmarks *dedup.Cache[cursorKey, *segment.Bookmark] // where the last pop stopped reading a segment
	windows   *dedup.Cache[windowKey, *jobWindow]        // jobs that were read ahead
	jobReads  map[windowKey]*jobRead                     // the state lock guards it

	jobsAwaitingMemory map[cursorKey]int // the jobs that pops want which wait for memory; the state lock guards it

	errorForm func(string, *state.Options) string // storedError, kept here so that no ack allocates it

	// Memory that claims reuse; the state lock guards it.
	candidates    spares[candidate]
	claimedCursor state.CursorCopy

	Timeouts timeouts
	Sources  Sources

	leasesMoved int64 // the last timestamp before MoveLeases, or 0; the state lock guards it
}

func New(e *engine.Engine, st *store.Store, tr *traffic.Recorder, dl *delivery.Dispatcher, producer *produce.Service, deadLetters *deadletter.Service) *Service {
	svc := &Service{
		engine: e, state: e.State, store: st, traffic: tr, delivery: dl, producer: producer, deadLetters: deadLetters,
		Batches:   dedup.NewCache[queend.ID, *leaseIDs](int(engine.FitCache(&e.Config, batchIDBytes))),
		bookmarks: dedup.NewCache[cursorKey, *segment.Bookmark](int(engine.FitCache(&e.Config, bookmarkBytes))),
		windows:   dedup.NewCache[windowKey, *jobWindow](int(engine.FitCache(&e.Config, windowCacheBytes))),
		jobReads:  map[windowKey]*jobRead{},

		jobsAwaitingMemory: map[cursorKey]int{},
	}
	svc.errorForm = svc.storedError
	svc.Timeouts.init(e)
	dl.OnLeaseEnd = func(lease queend.ID) { svc.Batches.Drop(lease) }
	return svc
}

// CacheBytes returns how much the caches of pops and acks hold, and may hold.
func (svc *Service) CacheBytes() (held, bound int64) {
	held = int64(svc.Batches.Bytes() + svc.bookmarks.Bytes() + svc.windows.Bytes())
	return held, engine.FitCache(&svc.engine.Config, batchIDBytes+bookmarkBytes+windowCacheBytes)
}

// PopRequest asks for messages by discovery, from one partition (Pinned), or from a queue.
type PopRequest struct {
	Tenant       queend.ID
	Discovery    bool
	Namespace    string       // discovery only
	Task         string       // discovery only
	Scope        queend.Scope // discovery only
	ByPriority   bool         // discovery only (FL41)
	Queue        string
	Pinned       bool
	Partition    string // pinned only
	Group        string // "" is QueueMode
	Batch        int    // 0: not sent
	Partitions   int    // 0: not sent
	PerPartition int    // the most messages from one partition (FL8); 0: not sent
	Wait         bool
	TimeoutMS    int64 // with Wait; 0: DEFAULT_TIMEOUT
	AutoAck      bool
	LeaseSeconds int64  // 0: the queue's lease time
	Mode         string // subscriptionMode as sent
	From         string // subscriptionFrom as sent
	Where        string // a filter, as text or as a JSON list (G1); "": not sent
	Conflation   bool
	Autopilot    bool
	Jobs         bool // a queue that does not exist is created with the preset for jobs
	Concurrent   bool // the worker expects to run several messages at once
	AsWorker     bool // it is from a worker of our clients, which gives a job queue no second group by accident (J12)
	Caller       delivery.Caller
	Receive      *Receive // nil for an ordinary pop
	// Watch is called before the pop first parks: gone is closed when the client hangs up, and
	// stop ends the watch. StillThere is checked before a claim if the pop has waited for messages,
	// for a full batch, for a thaw or for another pop's read. Either may be nil.
	Watch      func() (gone <-chan struct{}, stop func())
	StillThere func() bool

	// Context, if set, has the values for a pop that never blocks, and so is given no other context.
	Context context.Context

	unnamed bool // AsWorker, and Group was "" before the pop has chosen one
}

// EmptyReason says why a pop has no messages (A8).
type EmptyReason string

// The values of EmptyReason.
const (
	EmptyNothing EmptyReason = "empty"
	EmptyTimeout EmptyReason = "timeout"
	EmptyPaused  EmptyReason = "paused"
	EmptyLimited EmptyReason = "limited"            // FL29
	emptyCrowded EmptyReason = "too_many_open_jobs" // P8
)

// Delivered is one message of a pop. Its slices must not be changed.
type Delivered struct {
	*segment.Message
	*DeliveredFrom
}

// DeliveredFrom is shared by the messages that a pop claimed from one ordered partition. Each job has its own.
type DeliveredFrom struct {
	Queue         string
	Partition     string
	PartitionUUID queend.ID
	Attempt       int
	// JobHandle is zero unless the message is a job. It works in place of PartitionUUID, and names this job alone.
	JobHandle queend.ID
	Journal   bool // the job has one for this group (WF1)

	marks   *state.Marks
	firstAt int64 // the time of a job's first delivery
}

func deliveredFrom(p *state.Partition) DeliveredFrom {
	return DeliveredFrom{Queue: p.Queue.Name, Partition: p.Name, PartitionUUID: p.UUID}
}

// AutopilotChoice holds the limits that autopilot chose (R78).
type AutopilotChoice struct {
	Partitions int
	Batch      int
}

// PopResult is the result of a pop.
type PopResult struct {
	LeaseID    queend.ID // zero with autoAck or when empty
	Group      string
	Messages   []Delivered
	Claimed    int // the number of partitions that the messages are from
	Empty      EmptyReason
	Conflation bool // conflation applies to this group
	Conflict   bool // conflation was requested, but the group has it off
	Autopilot  *AutopilotChoice

	// MaxRunSeconds is when the first messages of the lease time out, or 0 (A21).
	MaxRunSeconds int64

	// Serial means that messages wait behind the lease in the default partition of an ordered queue.
	Serial bool

	giveBack   []claimed
	attemptEnd int64 // the end of the lease if the pop can be repeated (SQ36), or else 0
}

// Signal is the status that an ack item reports.
type Signal uint8

// The signals. If several name one offset, the last in this list wins (R22).
const (
	_ Signal = iota
	Completed
	Retry
	Failed
	DLQ
)

// AckItem settles one message.
type AckItem struct {
	TxnID     []byte
	Partition string // public partition id as sent
	Lease     string // as sent; "": no lease
	Signal    Signal
	Error     string
	DelayMS   int64  // retry delay (A2); -1: not sent
	Refused   string // if set, the item is ignored and gets this error
	Result    []byte // JSON that is kept with a completed job (J4)

	// MaxFailures is the number of failures that end the message. If it is 0, the queue's retryLimit decides (R26).
	MaxFailures int64
}

// AckResult is the result of one ack item (S4).
type AckResult struct {
	Success       bool
	Error         string
	LeaseReleased bool
	DLQ           bool
	Noop          bool
	Dropped       bool
	Conflated     int64
}
