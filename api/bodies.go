package api

import (
	"bytes"
	"sync"
	"time"
)

// bodies bounds the memory of request bodies. A request is charged for the buffers it
// holds, which grow as its body arrives, until it is answered. One that does not fit
// waits, and in the end gets 429. Small bodies are free: the limit of connections
// bounds them. Large ones are counted apart from the others, so that they cannot keep
// those out.
type bodies struct {
	maxBytes    int           // bytes of a body, as sent and after inflating
	hold        time.Duration // how long a body waits for room
	readTimeout time.Duration // for a request head, and for each step of progress of a body

	large budget
	other budget
	items budget        // of what bodies are made into
	stop  chan struct{} // closed when the server shuts down
	once  sync.Once
}

const (
	smallBody = 64 << 10 // up to it a body is not counted
	largeBody = 4 << 20  // above it a body counts as large

	largeBodies = 3         // of the highest size that fit at a time; the overdraft is one more
	otherBytes  = 128 << 20 // all others together

	itemBytes  = 1 << 10 // that an item takes while it is carried out, beyond its body
	itemsBytes = 1 << 30 // of all requests together
)

// newBodies returns the budgets for bodies of up to most bytes. A memory limit other than 0
// lowers each budget to a fraction of it. A request larger than its budget is still served,
// but alone.
func newBodies(limit int, memory int64, hold, readTimeout time.Duration) *bodies {
	b := &bodies{
		maxBytes: limit, hold: hold, readTimeout: readTimeout, stop: make(chan struct{}),
		large: budget{size: int64(limit+1) * largeBodies, overdraft: true}, // a buffer has one spare byte
		other: budget{size: otherBytes, overdraft: true},
		items: budget{size: itemsBytes},
	}
	if memory > 0 {
		b.large.size = min(b.large.size, memory/16)
		b.other.size = min(b.other.size, memory/16)
		b.items.size = min(b.items.size, memory/8)
	}
	return b
}

// reserveItems waits for room for the items of a body, which take many times what
// they take in it when they are small; false when there is none in time. There
// are at most as many as opening braces. The caller must release the share.
func (b *bodies) reserveItems(body []byte) (s *share, ok bool) {
	if len(body) <= smallBody {
		return nil, true
	}
	items := int64(bytes.Count(body, []byte("{")))
	s = &share{budget: &b.items}
	return s, b.resize(s, min(items*itemBytes, b.items.size))
}

// resize waits until s has so many bytes; false when there was no room in time. The
// caller must release the share in either case.
func (b *bodies) resize(s *share, bytes int64) bool {
	granted := s.resize(bytes)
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

// held returns the bytes that all requests are charged for; 0 when there are none.
func (b *bodies) held() int64 { return b.large.held() + b.other.held() + b.items.held() }

// close lets nobody wait any longer.
func (b *bodies) close() { b.once.Do(func() { close(b.stop) }) }
