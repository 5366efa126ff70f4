// Package produce stores pushed messages.
//
// A [PushPlan] assigns offsets and ids and finds duplicates under the state lock, and writes the
// messages as events. Transactions and replays use it too. A large push is stored in parts. During
// push maintenance, pushes go to the spool, a hidden queue (spoolqueue.go), and are drained later
// (drain.go). An item with a delay is
// stored as a timer (delay.go), which package timer fires. On a parallel queue the plan
// chooses the partition (place.go), and finds duplicates in the whole pool (pool.go). Priorities and lifetimes are
// checked in messageoptions.go. In a job queue an item also meets the unfinished job with its id (earlier.go,
// replace.go). A send (send.go) finds duplicates across partitions.
//
// # Where to start
//
//   - How a push waits out maintenance: Service.spoolPush in spoolpush.go, and drain.run in drain.go.
//   - How a duplicate is decided: target.repeated in target.go within a request, and IDLookup.FindNew in
//     internal/store/lookup.go against stored messages.
//
// # Limits
//
//   - A large spooled push takes several records, which are not cut by partition, so a power cut before the response
//     can leave part of it.
package produce

import (
	"cmp"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/retention"
	"queend/internal/state"
	"queend/internal/store"
)

// Service stores pushed messages. It is safe for concurrent use.
type Service struct {
	engine  *engine.Engine
	state   *state.State
	store   *store.Store
	traffic *traffic.Recorder

	// Capacity limits the backlogs. Whoever commits a PushPlan must then call its MakeRoom.
	Capacity *retention.Capacity

	// DelayedItems counts the pushed items that became timers. The state lock guards it.
	DelayedItems uint64

	spare       sparePlan                    // the state lock guards it
	keyIndexes  map[queend.QueueID]*keyIndex // the state lock guards it
	forgetAfter string                       // where ForgetDeletions continues; the state lock guards it

	// spoolOrder is held from minting a push's ids until it is queued in the spool, so that ids
	// rise in spool order. It is taken before the state lock.
	spoolOrder  sync.Mutex
	lastSpooled int64 // the timestamp in the last spooled id

	DrainSignal chan struct{} // see WakeDrain
	draining    sync.Mutex    // held while the spool queue is drained
	failedSize  failedSize
}

func New(
	e *engine.Engine, st *store.Store, tr *traffic.Recorder, limits *retention.Capacity,
) *Service {
	return &Service{
		engine: e, state: e.State, store: st, traffic: tr, Capacity: limits,
		keyIndexes: map[queend.QueueID]*keyIndex{}, DrainSignal: make(chan struct{}, 1),
	}
}

// PushItem is one message to store. Its byte slices are not kept after the push.
type PushItem struct {
	Queue          string
	Partition      string    // "" is DefaultPartition
	TxnID          []byte    // empty: the message id is used
	TraceID        queend.ID // zero: none
	Headers        []byte    // a validated JSON object; nil: none
	Payload        []byte    // JSON, verbatim
	Delay          *Delay    // nil: none
	Options        MessageOptions
	Jobs           bool      // a queue that does not exist is created with the preset for jobs
	Replace        bool      // it is the newest version of the job with its TxnID (J11)
	id             queend.ID // the message id; zero: a new one is minted
	encrypted      bool      // Payload is already encrypted
	byClient       bool      // the client, not the broker, has encrypted Payload
	confidential   bool      // see MarkConfidential
	placed         bool      // see KeepPartition
	unchecked      bool      // it is no duplicate, whatever its TxnID
	fired, follows bool      // see MarkFired
}

// MarkEncrypted makes a push store an already encrypted payload unchanged. byBroker is false if a
// client encrypted it.
func MarkEncrypted(it *PushItem, byBroker bool) { it.encrypted, it.byClient = true, !byBroker }

// MarkConfidential says that an item was accepted for an encrypted queue. If the item creates that queue again,
// the queue is encrypted even without a row from NoteDeletion, which earlier versions did not write (T27).
func MarkConfidential(it *PushItem) { it.confidential = true }

// KeepPartition makes a push store an item in the partition that it names, even in a pool.
func KeepPartition(it *PushItem) { it.placed = true }

// SetID makes a push store an item under a message id that was promised earlier, or that the client has chosen.
func SetID(it *PushItem, id queend.ID) { it.id = id }

// MarkFired says that an item is the message of a timer. If that has state.TimerBody.Follows, the result is
// PushScheduled and nothing is stored for as long as it must wait.
func MarkFired(it *PushItem, follows bool) { it.fired, it.follows = true, follows }

// MarkWoken says that an item is a suspended job, which has held its id meanwhile and so is no duplicate (WF5).
func MarkWoken(it *PushItem) { it.unchecked = true }

// delayed reports whether the item may become a timer.
func (it PushItem) delayed() bool { return it.Delay != nil || it.Replace }

func (it *PushItem) delay() Delay { return *cmp.Or(it.Delay, &Delay{}) }

func (it PushItem) hasOptions() bool { return it.Options != MessageOptions{} }

// PushStatus is the outcome of one pushed item.
type PushStatus uint8

// The values of PushStatus.
const (
	_             PushStatus = iota
	PushQueued               // stored at Offset
	PushDuplicate            // not stored; ID and Offset are the original's, ID zero if that was removed
	PushBuffered             // spooled during push maintenance
	PushFailed               // not stored; Error says why
	PushScheduled            // stored as a timer, whose key is ID
)

// PushResult is the result of one item.
type PushResult struct {
	Status PushStatus
	ID     queend.ID
	TxnID  []byte
	Queue  string
	Offset queend.Offset // NoOffset when unknown
	Error  string

	DeliverAt int64  // with PushScheduled; in wall time
	Partition string // with PushQueued and PushDuplicate, if the broker has chosen it (P1)
}

func (r PushResult) failed() bool { return r.Status == PushFailed }
