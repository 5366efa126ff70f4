package admin

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// A transaction id does not identify an exported message: a producer may have used it again, and the dedup window may
// have passed. Its offset and time in the source do. The copy that an import stores has a hash of those in its message
// id, so a later import recognizes it for as long as the partition has its id:
//
//	0                          8                            10            16
//	| as in any other message | variant, index in request | fingerprint |
//
// These ids rise within a partition, as all others do.
const fingerprintAt = 10

// MaxImportedMessages is the most messages in one request.
const MaxImportedMessages = 1000

// maxNamesakes bounds the messages with its transaction id that one hold of the lock compares with an exported message.
const maxNamesakes = 64

func (m *ImportMessage) identified() bool { return m.Offset >= 0 && m.Time != 0 && len(m.TxnID) > 0 }

func (m *ImportMessage) fingerprint() []byte {
	sum := sha256.Sum256(fmt.Append(nil, m.Offset, m.Time, m.OnlyGroup))
	return sum[:len(queend.ID{})-fingerprintAt]
}

func (m *ImportMessage) isCopy(id queend.ID) bool {
	return bytes.Equal(id[fingerprintAt:], m.fingerprint())
}

// copyID returns the id of the message with an index in its request. minted is a new message id.
func (m *ImportMessage) copyID(minted queend.ID, index int) queend.ID {
	binary.BigEndian.PutUint16(minted[8:], 0x8000|uint16(index))
	copy(minted[fingerprintAt:], m.fingerprint())
	return minted
}

// isOriginalIn reports whether the message was exported from this very partition, or from a restore of it.
func (m *ImportMessage) isOriginalIn(lookup *store.IDLookup, p *state.Partition, clock *state.Clock) (yes, ready bool) {
	pushed := clock.Steady(m.Time)
	if m.Offset >= p.End || pushed < p.Created {
		return false, true
	}
	// Unlike a lookup of its timestamp, this also works for a message that has been removed.
	since, ready := lookup.Find(p, m.TxnID, pushed, m.Offset, m.Offset)
	later, laterReady := lookup.Find(p, m.TxnID, pushed+1, m.Offset, m.Offset)
	return since.Found && !later.Found, ready && laterReady
}

// copyIn finds the copy that an earlier import has stored. If it is not ready, the next call goes on with the search.
func (m *ImportMessage) copyIn(lookup *store.IDLookup, p *state.Partition) (found store.Match, ready bool) {
	if m.Repeated {
		m.searched = max(m.searched, m.After)
	}
	end := min(m.Before, p.End)
	for i := 0; i < maxNamesakes && m.searched < end; i++ {
		found, ready = lookup.Find(p, m.TxnID, state.BeforeAll, m.searched, end-1)
		if !ready || !found.Found || m.isCopy(found.ID) {
			return found, ready
		}
		m.searched = found.Offset + 1
	}
	return store.Match{}, m.searched >= end
}
