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

// rates has a token bucket for each tenant and kind of call. Its lock is never held while another one
// is taken.
type rates struct {
	mu      sync.Mutex
	buckets map[bucketKey]*rate.Limiter
	pruneAt int // the number of buckets at which the full ones are forgotten
}

type bucketKey struct {
	tenant queend.ID
	kind   RateKind
}

// Allow counts a call, and returns a *Rejection if the tenant is over its rate.
func (e *Engine) Allow(tenant queend.ID, kind RateKind) error {
	limit := [...]Rate{e.Config.KVReadRate, e.Config.KVWriteRate, e.Config.KVTxnWriteRate}[kind]
	if limit.PerSecond == 0 || e.rates.take(bucketKey{tenant, kind}, limit, time.UnixMicro(e.Config.Now()), 1) {
		return nil
	}
	return Reject(CodeRateLimited, string(CodeRateLimited), "the tenant may make %d such calls a second", limit.PerSecond)
}

// AllowEphemeral counts the messages of a push to an ephemeral queue, unless the tenant is over its rate. A push of
// more than the burst needs a full bucket.
func (e *Engine) AllowEphemeral(tenant queend.ID, messages int) bool {
	limit := e.Config.Ephemeral.Rate
	return limit.PerSecond == 0 || e.rates.take(bucketKey{tenant, rateEphemeral}, limit, time.UnixMicro(e.Config.Now()), messages)
}

func (r *rates) take(key bucketKey, limit Rate, now time.Time, n int) bool {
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
func (r *rates) prune(now time.Time) {
	kept := map[bucketKey]*rate.Limiter{}
	for key, bucket := range r.buckets {
		if bucket.TokensAt(now) < float64(bucket.Burst()) {
			kept[key] = bucket
		}
	}
	r.buckets, r.pruneAt = kept, 2*len(kept)+1024
}
