package transport

import (
	"slices"
	"sync"
)

// budget hands out bytes of memory, first come, first served.
//
// Shares that grow could all hold a part of the budget and wait for each other. A
// budget with overdraft prevents that: the first share that does not fit may take
// what it needs until it is released, so one request can always finish. Memory is
// then bounded by the size of the budget plus the largest share.
type budget struct {
	Size      int64
	overdraft bool

	mu        sync.Mutex
	used      int64
	waiting   []*Share // that wait for more
	overdrawn *Share   // may exceed the size; nil when none does
}

// Share is the part of a budget that one request holds. Its fields are guarded by
// the budget's mutex.
type Share struct {
	Budget  *budget
	bytes   int64
	wanted  int64         // bytes in all, while it is in the line
	granted chan struct{} // closed when it has them
}

// Resize asks for so many bytes in all. The channel is closed once the share has them.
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

// Release gives everything back and leaves the line. It may be called more than once,
// and on a nil share.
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

// advance serves the line as far as the budget goes.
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
