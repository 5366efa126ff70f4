package cluster

import (
	"context"
	"time"

	"queend/internal/kv"
	"queend/internal/state"
)

// simPermit is a permit of the only lock, as its holder knows it.
type simPermit struct {
	token       int64
	from, until time.Duration // the holder relies on it in [from, until), in true time
}

// checkPermits checks that the lock never had two holders, and that a later one had a higher token.
func (s *sim) checkPermits() {
	for i, a := range s.permits {
		for _, b := range s.permits[:i] {
			s.check(min(a.until, b.until)-max(a.from, b.from) < simRounding,
				"CL15: two permits overlap: from %v to %v, and from %v to %v", b.from, b.until, a.from, a.until)
			s.check(a.token != b.token && (a.token > b.token || a.from >= a.until), "a permit has the token %d after %d", a.token, b.token)
		}
	}
}

// lock sends an operation on the lock. until is when a lifetime that it has started is over.
func (s *sim) lock(send simSender, op kv.LockOp) (token int64, until time.Duration, ok bool) {
	op.Name, op.Limit = "lock", 1
	var results []kv.LockResult
	outcome := send(string(op.Kind), func(ctx context.Context, b *simBroker) (err error) {
		until = b.process.leaseEnd(op.TTLSeconds)
		results, err = b.replica.Locks.Run(ctx, state.DefaultTenant, []kv.LockOp{op})
		return err
	})
	if outcome != simDone || !results[0].OK {
		return 0, 0, false
	}
	return results[0].Token, until, true
}

// acquire returns a permit, or nil.
func (s *sim) acquire(send simSender, seconds int64) *simPermit {
	token, until, ok := s.lock(send, kv.LockOp{Kind: kv.LockAcquire, TTLSeconds: seconds})
	if !ok {
		return nil
	}
	p := &simPermit{token, s.now, until}
	s.permits = append(s.permits, p)
	s.reach("permits")
	return p
}

// useLock is a client that acquires the lock, may renew it, and releases it or lets it expire.
func (s *sim) useLock() {
	seconds := simPick(s, []int64{1, 2, 4})
	p := s.acquire(s.request, seconds)
	if p == nil {
		return
	}
	token := p.token
	for s.sleep(s.between(0, time.Second)); s.chance(0.4); s.sleep(s.between(0, time.Second)) {
		renewed, until, ok := s.lock(s.request, kv.LockOp{Kind: kv.LockRenew, Token: token, TTLSeconds: seconds})
		if !ok {
			return
		}
		token, p.until = renewed, until
		s.reach("permits renewed")
	}
	if s.chance(0.5) {
		p.until = min(p.until, s.now)
		s.lock(s.request, kv.LockOp{Kind: kv.LockRelease, Token: token})
	}
}
