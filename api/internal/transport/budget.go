package transport

import (
	"slices"
	"sync"
)

// budget grants bytes of memory in FIFO order.
//
// Growing shares could deadlock, each holding part of the budget and waiting for more. With
// overdraft, the first share that does not fit may exceed the size until it is released, so one
// request can always finish. Memory is then bounded by the size plus the largest share.
type budget struct {
	Size      int64
	overdraft bool

	mu        sync.Mutex
	used      int64
	waiting   []*Share // in order of arrival
	overdrawn *Share   // may exceed the size; nil when none does
}

// Share is the part of a budget that one request holds. Its fields are guarded by
// the budget's mutex.
type Share struct {
	Budget  *budget
	bytes   int64
	wanted  int64         // requested total, while it waits
	granted chan struct{} // closed when the request is granted
}

// Resize requests a new total. The returned channel is closed once it is granted.
func (s *Share) Resize(bytes int64) <-chan struct{} {
	b := s.Budget
	b.mu.Lock()
	defer b.mu.Unlock()
	s.wanted, s.granted = bytes, make(chan struct{})
	if bytes <= s.bytes || b.overdrawn == s {
		b.grant(s)
	} else {
		b.waiting = append(b.waiting, s)
	}
	b.advance()
	return s.granted
}

// Release returns the share's bytes and cancels its request. It may be called more than once, and
// on a nil share.
func (s *Share) Release() {
	if s == nil {
		return
	}
	b := s.Budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.waiting, s); i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
	}
	if b.overdrawn == s {
		b.overdrawn = nil
	}
	b.used -= s.bytes
	s.bytes = 0
	b.advance()
}

// advance grants waiting requests in order until one does not fit.
func (b *budget) advance() {
	for len(b.waiting) > 0 {
		s := b.waiting[0]
		if b.used+s.wanted-s.bytes > b.Size {
			if !b.overdraft || b.overdrawn != nil {
				return
			}
			b.overdrawn = s
		}
		b.waiting = slices.Delete(b.waiting, 0, 1)
		b.grant(s)
	}
}

func (b *budget) grant(s *Share) {
	b.used += s.wanted - s.bytes
	s.bytes = s.wanted
	close(s.granted)
}

// held returns the bytes of all shares together.
func (b *budget) held() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}
