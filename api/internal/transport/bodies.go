package transport

import (
	"bytes"
	"sync"
	"time"
)

// Bodies bounds the memory of request bodies. A request is charged for its buffers, which grow as
// the body arrives, until it has its response. A request that does not fit waits, and gets 429 if
// the wait times out. Small bodies are not charged, since the connection limit bounds them. Large
// bodies have their own budget, so that they cannot starve the others.
type Bodies struct {
	MaxBytes    int           // of one body, both as sent and after decompression
	Hold        time.Duration // how long a request may wait for memory
	ReadTimeout time.Duration // for a request head, and for each step of progress of a body

	Large budget
	Other budget
	Items budget        // for the items that bodies are decoded into
	stop  chan struct{} // closed when the server shuts down
	once  sync.Once
}

const (
	SmallBody = 64 << 10 // bodies up to this size are not charged
	LargeBody = 4 << 20  // bodies above this size use the budget Large

	LargeBodies = 3         // bodies of MaxBytes that fit in Large; the overdraft is one more
	OtherBytes  = 128 << 20 // size of the budget Other

	itemBytes  = 1 << 10 // memory of one item while it is processed, beyond its bytes in the body
	fewItems   = 2048    // up to this many are not charged, since a small body of JSON can have as many
	itemsBytes = 1 << 30 // size of the budget Items
)

// NewBodies returns the budgets for bodies of up to limit bytes. A memory limit other than 0 lowers
// each budget to a fraction of it. A request larger than its budget is still served, but alone.
func NewBodies(limit int, memory int64, hold, readTimeout time.Duration) *Bodies {
	b := &Bodies{
		MaxBytes: limit, Hold: hold, ReadTimeout: readTimeout, stop: make(chan struct{}),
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

// ReserveItems reserves memory for the decoded items of a body, which can be many times its size.
// The number of opening braces bounds their count. ok is false if the wait timed out. The caller
// must release the share in either case.
func (b *Bodies) ReserveItems(body []byte) (s *Share, ok bool) {
	if len(body) <= SmallBody {
		return nil, true
	}
	return b.reserveItems(bytes.Count(body, []byte("{")))
}

// ReserveCounted is ReserveItems for a known number of items.
func (b *Bodies) ReserveCounted(items int) (s *Share, ok bool) {
	if items <= fewItems {
		return nil, true
	}
	return b.reserveItems(items)
}

func (b *Bodies) reserveItems(items int) (s *Share, ok bool) {
	s = &Share{Budget: &b.Items}
	return s, b.resize(s, min(int64(items)*itemBytes, b.Items.Size))
}

// resize waits until s holds the given total, and returns false on timeout or shutdown. The caller
// must release the share in either case.
func (b *Bodies) resize(s *Share, bytes int64) bool {
	granted := s.Resize(bytes)
	select {
	case <-granted:
		return true
	default:
	}
	hold := time.NewTimer(b.Hold)
	defer hold.Stop()
	select {
	case <-granted:
		return true
	case <-hold.C:
	case <-b.stop:
	}
	return false
}

// Held returns the bytes that all requests together are charged for.
func (b *Bodies) Held() int64 { return b.Large.held() + b.Other.held() + b.Items.held() }

// Close ends all current and future waits for memory.
func (b *Bodies) Close() { b.once.Do(func() { close(b.stop) }) }
