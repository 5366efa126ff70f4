package consume

import (
	"queend"
	"queend/dedup"
	"queend/internal/deadletter"
	"queend/internal/delivery"
	"queend/internal/engine"
	"queend/internal/produce"
	"queend/internal/store"
	"queend/internal/traffic"
	"queend/segment"
)

// Service carries out pops, acks, leases and transactions.
type Service struct {
	*engine.Engine
	store       *store.Store
	traffic     *traffic.Recorder
	delivery    *delivery.Dispatcher
	producer    *produce.Service
	deadLetters *deadletter.Service

	Batches   *dedup.Cache[cursorKey, *batchIDs]         // the ids of leased batches, for their acks
	bookmarks *dedup.Cache[cursorKey, *segment.Bookmark] // where the last pop stopped reading a segment
}

// New returns a Service.
func New(e *engine.Engine, st *store.Store, tr *traffic.Recorder, dl *delivery.Dispatcher, producer *produce.Service, deadLetters *deadletter.Service) *Service {
	return &Service{
		Engine: e, store: st, traffic: tr, delivery: dl, producer: producer, deadLetters: deadLetters,
		Batches:   dedup.NewCache[cursorKey, *batchIDs](batchIDBytes),
		bookmarks: dedup.NewCache[cursorKey, *segment.Bookmark](bookmarkBytes),
	}
}

// PopRequest asks for messages. Exactly one of the three routes is meant:
// Discovery, a pinned partition (Pinned), or a queue.
type PopRequest struct {
	Tenant       queend.ID
	Discovery    bool
	Namespace    string // discovery only
	Task         string // discovery only
	Queue        string
	Pinned       bool
	Partition    string // pinned only
	Group        string // "" is QueueMode
	Batch        int    // 0: not sent
	Partitions   int    // 0: not sent
	Wait         bool
	TimeoutMS    int64 // with Wait; 0: DEFAULT_TIMEOUT
	AutoAck      bool
	LeaseSeconds int64  // 0: the queue's lease time
	Mode         string // subscriptionMode as sent
	From         string // subscriptionFrom as sent
	Conflation   bool
	Autopilot    bool
	// Watch is called before the pop is parked for the first time: gone is
	// closed when the client hangs up, stop ends the watch. StillThere is
	// asked before a pop that was parked claims. Either may be nil.
	Watch      func() (gone <-chan struct{}, stop func())
	StillThere func() bool
}

// EmptyReason says why a pop has no messages (A8).
type EmptyReason string

// The reasons of an empty pop.
const (
	EmptyNothing EmptyReason = "empty"
	EmptyTimeout EmptyReason = "timeout"
	EmptyPaused  EmptyReason = "paused"
)

// Delivered is one message of a pop. Its slices must not be changed.
type Delivered struct {
	*segment.Message
	*DeliveredFrom
}

// DeliveredFrom is what messages that a pop took together have in common.
type DeliveredFrom struct {
	Queue         string
	Partition     string
	PartitionUUID queend.ID
	Attempt       int
}

// AutopilotChoice is what autopilot resolved (R78).
type AutopilotChoice struct {
	Partitions int
	Batch      int
	WaitMS     int64
}

// PopResult is the answer of a pop.
type PopResult struct {
	LeaseID    queend.ID // zero with autoAck or when empty
	Group      string
	Messages   []Delivered
	Claimed    int // partitions
	Empty      EmptyReason
	Conflation bool // conflation applies to this group
	Conflict   bool // asked for, but stored as off
	Autopilot  *AutopilotChoice
	giveBack   []claimed
}

// Signal is what an ack item asks for.
type Signal uint8

// The signals in rising precedence at one offset (R22).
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
	Lease     string // as sent; "" is lease-less
	Signal    Signal
	Error     string
	DelayMS   int64  // A2, -1: not sent
	Refused   string // if not "", the item counts for nothing and this is its answer
}

// AckResult answers one item, in request order (docs/rules.md, S4).
type AckResult struct {
	Success       bool
	Error         string // "" is none
	LeaseReleased bool
	DLQ           bool
	Noop          bool
	Dropped       bool
	Conflated     int64
}
