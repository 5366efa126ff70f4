package engine

import (
	"sync"
	"time"

	"golang.org/x/time/rate"

	"queend"
)

// Rate limits the calls of a tenant. The zero value is no limit.
type Rate struct {
	PerSecond int
	Burst     int // 0: twice PerSecond
}

// RateKind is a kind of call that has a Rate of its own.
type RateKind uint8

const (
	RateRead      RateKind = iota // Config.KVReadRate
	RateWrite                     // Config.KVWriteRate, which counts locks and timers too
	RateTxnWrite                  // Config.KVTxnWriteRate
	rateEphemeral                 // Config.Ephemeral.Rate
)

// Rates has a token bucket for each tenant and kind of call. Its lock is never held while another one
// is taken.
type Rates struct {
	engine *Engine

	mu      sync.Mutex
	buckets map[bucketKey]*rate.Limiter
	pruneAt int // the number of buckets at which the full ones are forgotten
}

type bucketKey struct {
	tenant queend.ID
	kind   RateKind
}

// Limited reports whether Allow has a limit. No call may then be repeated after ErrMustWait, as it would count twice.
func (r *Rates) Limited() bool {
	c := &r.engine.Config
	return c.KVReadRate.PerSecond+c.KVWriteRate.PerSecond+c.KVTxnWriteRate.PerSecond > 0
}

// Allow counts a call, and returns a *Rejection if the tenant is over its rate.
func (r *Rates) Allow(tenant queend.ID, kind RateKind) error {
	limit := [...]Rate{r.engine.Config.KVReadRate, r.engine.Config.KVWriteRate, r.engine.Config.KVTxnWriteRate}[kind]
	if limit.PerSecond == 0 || r.take(bucketKey{tenant, kind}, limit, time.UnixMicro(r.engine.Config.Now()), 1) {
		return nil
	}
	return Reject(CodeRateLimited, string(CodeRateLimited), "the tenant may make %d such calls a second", limit.PerSecond)
}

// AllowEphemeral counts the messages of a push to an ephemeral queue, unless the tenant is over its rate. A push of
// more than the burst needs a full bucket.
func (r *Rates) AllowEphemeral(tenant queend.ID, messages int) bool {
	limit := r.engine.Config.Ephemeral.Rate
	return limit.PerSecond == 0 || r.take(bucketKey{tenant, rateEphemeral}, limit, time.UnixMicro(r.engine.Config.Now()), messages)
}

func (r *Rates) take(key bucketKey, limit Rate, now time.Time, n int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	bucket := r.buckets[key]
	if bucket == nil {
		if len(r.buckets) >= r.pruneAt {
			r.prune(now)
		}
		orDefault(&limit.Burst, 2*limit.PerSecond)
		bucket = rate.NewLimiter(rate.Limit(limit.PerSecond), limit.Burst)
		r.buckets[key] = bucket
	}
	return bucket.AllowN(now, min(n, bucket.Burst()))
}

// prune forgets the buckets that are full, because a new one behaves the same.
func (r *Rates) prune(now time.Time) {
	kept := map[bucketKey]*rate.Limiter{}
	for key, bucket := range r.buckets {
		if bucket.TokensAt(now) < float64(bucket.Burst()) {
			kept[key] = bucket
		}
	}
	r.buckets, r.pruneAt = kept, 2*len(kept)+1024
}
