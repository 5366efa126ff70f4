package produce

import (
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/spool"
	"queend/internal/store"
	"queend/internal/traffic"
)

// Service stores pushed messages.
type Service struct {
	*engine.Engine
	spool   *spool.Spool
	store   *store.Store
	traffic *traffic.Recorder

	spareTargets targetSet // the memory of the last plan, for the next; under the state lock

	// spoolOrder is held from minting the ids of a push until it is queued in the spool, so
	// that ids rise in the order of the spool. It is taken before the state lock.
	spoolOrder  sync.Mutex
	lastSpooled int64 // the time in the last of those ids
}

// New returns a Service.
func New(e *engine.Engine, sp *spool.Spool, st *store.Store, tr *traffic.Recorder) *Service {
	return &Service{Engine: e, spool: sp, store: st, traffic: tr}
}

// PushItem is one message to store. Its byte slices are read until Push
// returns and not kept.
type PushItem struct {
	Queue     string
	Partition string    // "" is DefaultPartition
	TxnID     []byte    // empty: the minted message id
	TraceID   queend.ID // zero: none
	Headers   []byte    // a JSON object, checked; nil: none
	Payload   []byte    // JSON, verbatim
	id        queend.ID // of the message; zero: minted
	encrypted bool      // Payload is encrypted already and is stored as it is
	byClient  bool      // with sealed: it was the client that encrypted it
}

// MarkEncrypted makes a push store the payload of an item as it is, because it is an
// envelope already. byBroker says that the broker made the envelope, and not a client.
func MarkEncrypted(it *PushItem, byBroker bool) { it.encrypted, it.byClient = true, !byBroker }

// PushStatus says what became of one pushed item.
type PushStatus uint8

// The statuses of a pushed item; zero is none of them.
const (
	_             PushStatus = iota
	PushQueued               // stored at Offset
	PushDuplicate            // nothing written; ID and Offset are the original's, zero ID when it is gone
	PushBuffered             // spooled by maintenance mode
	PushFailed               // stored nowhere; Error says why
)

// PushResult answers one item, in request order.
type PushResult struct {
	Status PushStatus
	ID     queend.ID
	TxnID  []byte
	Queue  string
	Offset queend.Offset // NoOffset when unknown
	Error  string
}

func (r PushResult) failed() bool { return r.Status == PushFailed }
