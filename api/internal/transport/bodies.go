package transport

import (
	"bytes"
	"sync"
	"time"
)

// Bodies bounds the memory of request bodies. A request is charged for the buffers it
// holds, which grow as its body arrives, until it is answered. One that does not fit
// waits, and in the end gets 429. Small bodies are free: the limit of connections
// bounds them. Large ones are counted apart from the others, so that they cannot keep
// those out.
type Bodies struct {
	MaxBytes    int           // bytes of a body, as sent and after inflating
	hold        time.Duration // how long a body waits for room
	ReadTimeout time.Duration // for a request head, and for each step of progress of a body

	Large budget
	Other budget
	Items budget        // of what bodies are made into
	stop  chan struct{} // closed when the server shuts down
	once  sync.Once
}

const (
	SmallBody = 64 << 10 // up to it a body is not counted
	LargeBody = 4 << 20  // above it a body counts as large

	LargeBodies = 3         // of the highest size that fit at a time; the overdraft is one more
	OtherBytes  = 128 << 20 // all others together

	itemBytes  = 1 << 10 // that an item takes while it is carried out, beyond its body
	itemsBytes = 1 << 30 // of all requests together
)

// NewBodies returns the budgets for bodies of up to most bytes. A memory limit other than 0
// lowers each budget to a fraction of it. A request larger than its budget is still served,
// but alone.
func NewBodies(limit int, memory int64, hold, readTimeout time.Duration) *Bodies {
	b := &Bodies{
		MaxBytes: limit, hold: hold, ReadTimeout: readTimeout, stop: make(chan struct{}),
		Large: budget{Size: int64(limit+1) * LargeBodies, overdraft: true}, // a buffer has one spare byte
		Other: budget{Size: OtherBytes, overdraft: true},
		Items: budget{Size: itemsBytes},
	}
	if memory > 0 {
		b.Large.Size = min(b.Large.Size, memory/16)
		b.Other.Size = min(b.Other.Size, memory/16)
		b.Items.Size = min(b.Items.Size, memory/8)
	}
	return b
}

// ReserveItems waits for room for the items of a body, which take many times what
// they take in it when they are small; false when there is none in time. There
// are at most as many as opening braces. The caller must release the share.
func (b *Bodies) ReserveItems(body []byte) (s *Share, ok bool) {
	if len(body) <= SmallBody {
		return nil, true
	}
	items := int64(bytes.Count(body, []byte("{")))
	s = &Share{Budget: &b.Items}
	return s, b.resize(s, min(items*itemBytes, b.Items.Size))
}

// resize waits until s has so many bytes; false when there was no room in time. The
// caller must release the share in either case.
func (b *Bodies) resize(s *Share, bytes int64) bool {
	granted := s.Resize(bytes)
	select {
	case <-granted:
		return true
	default:
	}
	hold := time.NewTimer(b.hold)
	defer hold.Stop()
	select {
	case <-granted:
		return true
	case <-hold.C:
	case <-b.stop:
	}
	return false
}

// Held returns the bytes that all requests are charged for; 0 when there are none.
func (b *Bodies) Held() int64 { return b.Large.held() + b.Other.held() + b.Items.held() }

// Close lets nobody wait any longer.
func (b *Bodies) Close() { b.once.Do(func() { close(b.stop) }) }
