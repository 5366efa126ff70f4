package delivery

import (
	"math"

	"queend/internal/state"
)

// unlimited stands for the tokens of a bucket without a rate, and the places without a concurrency.
const unlimited = math.MaxInt32

// Buckets is what a policy keeps of its token buckets, whether or not its group is registered. Buckets are
// not logged, so a broker that cannot know their levels takes them to be empty (FL25).
type Buckets struct {
	group     bucket
	emptyAt   int64 // when the buckets that were never used began to fill
	changedAt int64 // when the policy's rate for keys last changed
}

// FullBuckets returns the buckets of a new policy.
func FullBuckets() Buckets { return Buckets{emptyAt: -state.Never} }

// EmptyBuckets returns buckets that begin to fill now.
func EmptyBuckets(now int64) Buckets { return Buckets{emptyAt: now} }

// ForgetKeys notes that the buckets of the keys are lost. They begin to fill now.
func (all *Buckets) ForgetKeys(rate *state.FlowRate, now int64) {
	all.add(&all.group, rate, 0, now)
	all.emptyAt = now
}

// PolicyChanged applies the rates of a policy from now on. The buckets of keys follow when they are next used.
func (all *Buckets) PolicyChanged(old, policy *state.FlowPolicy, now int64) {
	all.add(&all.group, old.Rate.OrNil(), 0, now) // it may never have been used
	all.group.convert(policy.Rate.OrNil(), now)
	if old.PerKey.Rate != policy.PerKey.Rate {
		all.changedAt = now
	}
}

// GroupTokens returns the whole tokens in the group's bucket.
func (all *Buckets) GroupTokens(rate *state.FlowRate, now int64) int {
	return all.tokens(&all.group, rate, now)
}

// bucket is the level of a token bucket at the time of its last use. The zero value was never used. The
// functions below take the rate that applies now, which is nil if there is no limit.
type bucket struct {
	rate  *state.FlowRate // the rate that applied then
	level float64
	at    int64
}

// rounding keeps a sum of fractions from falling just short of a whole token.
const rounding = 1e-9

// gain returns the tokens that a rate adds in a time.
func gain(rate *state.FlowRate, microseconds int64) float64 {
	return float64(max(microseconds, 0)) * float64(rate.Messages) / float64(rate.PerSeconds*state.Second)
}

func (b bucket) levelAt(now int64) float64 {
	return min(b.level+gain(b.rate, now-b.at), float64(b.rate.Burst))
}

// convert gives a bucket another rate from now on.
func (b *bucket) convert(rate *state.FlowRate, now int64) {
	if b.rate != nil && rate != nil {
		*b = bucket{rate, b.levelAt(now), now}
	}
}

// level returns the tokens of a bucket. After a change of its rate it keeps them, up to the new burst.
func (all *Buckets) level(b *bucket, rate *state.FlowRate, now int64) float64 {
	switch b.rate {
	case rate:
		return b.levelAt(now)
	case nil:
		return bucket{rate, 0, all.emptyAt}.levelAt(now)
	}
	changed := max(b.at, all.changedAt)
	return bucket{rate, b.levelAt(changed), changed}.levelAt(now)
}

// tokens returns the whole tokens of a bucket.
func (all *Buckets) tokens(b *bucket, rate *state.FlowRate, now int64) int {
	if rate == nil {
		return unlimited
	}
	return int(all.level(b, rate, now) + rounding)
}

// when returns the time at which a bucket has n tokens, which is state.Never if that exceeds its burst.
func (all *Buckets) when(b *bucket, rate *state.FlowRate, n int, now int64) int64 {
	if int64(n) > rate.Burst {
		return state.Never
	}
	missing := max(float64(n)-all.level(b, rate, now)-rounding/2, 0)
	return now + int64(math.Ceil(missing/gain(rate, 1)))
}

// add adds tokens to a bucket, or takes them if n is negative.
func (all *Buckets) add(b *bucket, rate *state.FlowRate, n float64, now int64) {
	if rate != nil {
		*b = bucket{rate, all.level(b, rate, now) + n, now}
	}
}

// refund returns n tokens that were taken at an earlier time. What the bucket has gained since then is
// deducted, because it might have been full otherwise (FL23).
func (all *Buckets) refund(b *bucket, rate *state.FlowRate, n int, taken, now int64) {
	if rate != nil {
		all.add(b, rate, max(float64(n)-gain(rate, now-taken), 0), now)
	}
}
