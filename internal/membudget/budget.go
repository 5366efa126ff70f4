// Package membudget bounds the memory that all reads and responses in progress take together.
//
// Each connection has a [Share], which its request carries in a context. The request is charged as it learns the
// sizes of what it reads, and until its response is written. Three rules keep every request moving:
//
//   - The first bytes of a share are free, so clients that do not read their responses cannot stop small requests.
//   - Large shares leave a quarter of the budget to the others.
//   - One share at a time may exceed the budget. Growing shares would otherwise wait for each other, and a response
//     that is larger than the budget could never be sent.
package membudget

import (
	"slices"
	"sync"
	"time"
)

const (
	freeBytes  = 64 << 10 // of each share; the limit of connections bounds their sum
	largeBytes = 4 << 20
)

// Budget is the memory of all shares.
type Budget struct {
	size    int64
	hold    time.Duration
	refusal error
	stop    <-chan struct{}

	mu           sync.Mutex // guards the shares too
	held         int64      // by all shares
	overdrawn    *Share     // the one that does not count against size, or nil
	small, large []*waiter  // in the order of their arrival
}

type waiter struct {
	share   *Share
	total   int64
	granted chan struct{}
}

// New returns a budget of size bytes. A wait for it fails with refusal after hold, or when stop is closed.
func New(size int64, hold time.Duration, refusal error, stop <-chan struct{}) *Budget {
	return &Budget{size: size, hold: hold, refusal: refusal, stop: stop}
}

// NewShare returns an empty share.
func (b *Budget) NewShare() *Share { return &Share{budget: b} }

// Held returns the bytes that all shares are charged for.
func (b *Budget) Held() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.held
}

func charge(total int64) int64 { return max(total-freeBytes, 0) }

func (b *Budget) queueFor(total int64) *[]*waiter {
	if total > largeBytes {
		return &b.large
	}
	return &b.small
}

// fits reports whether a share can have a total without the overdraft.
func (b *Budget) fits(s *Share, total int64) bool {
	others, limit := b.held-s.held, b.size
	if b.overdrawn != nil && b.overdrawn != s {
		others -= b.overdrawn.held
	}
	if total > largeBytes {
		limit -= limit / 4
	}
	return charge(total) == 0 || others+charge(total) <= limit
}

// allows reports whether a share may grow to a total, and gives it the overdraft if it needs that.
func (b *Budget) allows(s *Share, total int64) bool {
	if b.fits(s, total) {
		return true
	}
	if b.overdrawn == nil {
		b.overdrawn = s
	}
	return b.overdrawn == s
}

// allowsNow is allows for a share that must not overtake those that wait.
func (b *Budget) allowsNow(s *Share, total int64) bool {
	if charge(total) <= s.held || b.overdrawn == s {
		return true
	}
	return len(*b.queueFor(total)) == 0 && b.allows(s, total)
}

// update charges a share after its numbers have changed, and passes on what it no longer needs.
func (b *Budget) update(s *Share) {
	total := max(s.used, s.promised)
	change := charge(total) - s.held
	s.held, b.held = s.held+change, b.held+change
	if change >= 0 {
		return
	}
	if b.overdrawn == s && b.fits(s, total) {
		b.overdrawn = nil
	}
	b.admit()
}

// admit grants what the first waiters want. The large ones go first, because they may hold much already.
func (b *Budget) admit() {
	for _, queue := range []*[]*waiter{&b.large, &b.small} {
		for len(*queue) > 0 && b.allows((*queue)[0].share, (*queue)[0].total) {
			w := (*queue)[0]
			*queue = (*queue)[1:]
			b.promise(w.share, w.total)
			close(w.granted)
		}
	}
}

func (b *Budget) promise(s *Share, total int64) {
	s.promised = max(s.promised, total)
	b.update(s)
}

// request promises a share n more bytes, or returns its place among those that wait.
func (b *Budget) request(s *Share, n int64) *waiter {
	b.mu.Lock()
	defer b.mu.Unlock()
	total := s.used + n
	if b.allowsNow(s, total) {
		b.promise(s, total)
		return nil
	}
	w, queue := &waiter{s, total, make(chan struct{})}, b.queueFor(total)
	*queue, s.waited = append(*queue, w), true
	return w
}

func (b *Budget) await(w *waiter) error {
	hold := time.NewTimer(b.hold)
	defer hold.Stop()
	select {
	case <-w.granted:
		return nil
	case <-hold.C:
	case <-b.stop:
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	queue := b.queueFor(w.total)
	*queue = slices.DeleteFunc(*queue, func(other *waiter) bool { return other == w })
	b.admit()
	return b.refusal
}
