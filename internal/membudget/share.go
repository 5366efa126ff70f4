package membudget

import "context"

// Share is the part of a budget that one request has. A nil share has no limit, as for background work.
type Share struct {
	budget   *Budget
	used     int64
	promised int64 // the total that Wait has secured for the next Try
	held     int64 // what the budget charges for these
	waited   bool
}

type contextKey struct{}

// With returns a context that carries a share.
func With(ctx context.Context, s *Share) context.Context {
	return context.WithValue(ctx, contextKey{}, s)
}

// From returns the share of a context. Either may be nil.
func From(ctx context.Context) *Share {
	if ctx == nil {
		return nil
	}
	s, _ := ctx.Value(contextKey{}).(*Share)
	return s
}

func (s *Share) change(do func()) {
	if s == nil {
		return
	}
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	do()
	s.budget.update(s)
}

// Try adds n bytes if that needs no wait, so it may be called under other locks.
func (s *Share) Try(n int64) bool {
	ok := true
	s.change(func() {
		ok = s.budget.allowsNow(s, s.used+n)
		if ok {
			s.used, s.promised = s.used+n, 0
		}
	})
	return ok
}

// Afford is Try for as many of the first items as it finds room for, which it returns.
func Afford[T any](s *Share, items []T, cost func([]T) int64) []T {
	for s != nil && len(items) > 0 && !s.Try(cost(items)) {
		items = items[:len(items)/2]
	}
	return items
}

// Wait returns when the next Try of up to n bytes will succeed.
func (s *Share) Wait(n int64) error {
	if s == nil {
		return nil
	}
	if w := s.budget.request(s, n); w != nil {
		return s.budget.await(w)
	}
	return nil
}

// Secure is Wait that gives up at once.
func (s *Share) Secure(n int64) bool {
	ok := true
	s.change(func() {
		ok = s.budget.allowsNow(s, s.used+n)
		if ok {
			s.promised = max(s.promised, s.used+n)
		}
	})
	return ok
}

// Take waits for n bytes, and adds them.
func (s *Share) Take(n int64) error {
	for !s.Try(n) {
		if err := s.Wait(n); err != nil {
			return err
		}
	}
	return nil
}

// Waited reports whether the request has had to wait.
func (s *Share) Waited() (waited bool) {
	s.change(func() { waited = s.waited })
	return waited
}

// Overdrawn reports whether the request has the overdraft. It must then wait for no request that may need memory.
func (s *Share) Overdrawn() (overdrawn bool) {
	s.change(func() { overdrawn = s.budget.overdrawn == s })
	return overdrawn
}

// Add adds memory that is in use already, or with a negative n returns some.
func (s *Share) Add(n int64) { s.change(func() { s.used = max(s.used+n, 0) }) }

// Restart returns all that the request uses, but keeps what it has waited for.
func (s *Share) Restart() { s.change(func() { s.used = 0 }) }

// Keep ends a request, of which only the n bytes of its response stay.
func (s *Share) Keep(n int64) { s.change(func() { s.used, s.promised, s.waited = n, 0, false }) }

// Release returns everything.
func (s *Share) Release() { s.Keep(0) }
