package broker

import "queend"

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

// markEncrypted makes a push store the payload of an item as it is, because it is an
// envelope already. byBroker says that the broker made the envelope, and not a client.
func markEncrypted(it *PushItem, byBroker bool) { it.encrypted, it.byClient = true, !byBroker }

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
