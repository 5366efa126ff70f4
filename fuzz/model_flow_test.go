package fuzz

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"queend/internal/state"
)

// mFlow is the flow policy of a group on a queue (FL11-FL32). The model does not predict whose turn it is.
type mFlow struct {
	policy  state.FlowPolicy
	keys    map[string]mFlowKey
	group   mBucket
	buckets map[string]mBucket // of the keys that have used theirs
	unused  mBucket            // of all other keys
}

type mFlowKey struct {
	override    state.KeyLimits
	pausedUntil int64
}

// mBucket bounds the level of a token bucket at one time. The model's clock is a little behind the broker's,
// and it does not predict the tokens that a change of the rate leaves.
type mBucket struct {
	low, high float64
	at        int64
}

// noLimit is the number of tokens without a rate, and of places without a concurrency.
const noLimit = 1 << 30

func (m *model) emptyBucket() mBucket   { return mBucket{0, 0, m.now} }
func (m *model) fullBucket() mBucket    { return mBucket{noLimit, noLimit, m.now} }
func (m *model) unknownBucket() mBucket { return mBucket{0, noLimit, m.now} }

// gain bounds the tokens that a rate adds in a time.
func gain(rate state.FlowRate, d int64) (low, high float64) {
	if d == 0 {
		return 0, 0
	}
	perMicro := float64(rate.Messages) / float64(rate.PerSeconds*second)
	return float64(d-millisecond/2) * perMicro, float64(d+millisecond/2) * perMicro
}

// filled returns the bucket as it is at a later time.
func (b mBucket) filled(rate state.FlowRate, now int64) mBucket {
	if rate.Messages <= 0 {
		return mBucket{noLimit, noLimit, now}
	}
	low, high := gain(rate, now-b.at)
	return mBucket{min(b.low+low, float64(rate.Burst)), min(b.high+high, float64(rate.Burst)), now}
}

// whole bounds the whole tokens.
func (b mBucket) whole() (least, most int) { return int(b.low), int(math.Floor(b.high + 1e-6)) }

func (f *mFlow) keyOf(partition string) string {
	if f.policy.KeySeparator == "" {
		return partition
	}
	return strings.Split(partition, f.policy.KeySeparator)[0]
}

// limitsOf returns the limits of a key. Only values above 0 limit it.
func (f *mFlow) limitsOf(key string) state.KeyLimits {
	own, all := f.keys[key].override, f.policy.PerKey
	return state.KeyLimits{Concurrency: cmp.Or(own.Concurrency, all.Concurrency), Rate: cmp.Or(own.Rate, all.Rate)}
}

func (f *mFlow) groupBucket(now int64) mBucket { return f.group.filled(f.policy.Rate, now) }

func (f *mFlow) keyBucket(key string, now int64) mBucket {
	return cmp.Or(f.buckets[key], f.unused).filled(f.limitsOf(key).Rate, now)
}

// resetKeys gives every key of a policy the same bucket.
func (m *model) resetKeys(f *mFlow, b mBucket) {
	f.buckets, f.unused = map[string]mBucket{}, b
}

func (g *mGroup) flow() *mFlow { return g.q.flows[g.name] }

// setFlow creates or replaces a policy (FL25).
func (m *model) setFlow(q *mQueue, group string, policy state.FlowPolicy) {
	m.timestamp()
	f := q.flows[group]
	if f == nil {
		f = &mFlow{policy: policy, keys: map[string]mFlowKey{}, group: m.fullBucket()}
		m.resetKeys(f, m.fullBucket())
		q.flows[group] = f
	}
	if policy.Rate != f.policy.Rate {
		f.group = m.unknownBucket()
	}
	if policy.PerKey.Rate != f.policy.PerKey.Rate {
		m.resetKeys(f, m.unknownBucket())
	}
	if policy.KeySeparator != f.policy.KeySeparator && q.groups[group] != nil {
		m.resetKeys(f, m.emptyBucket())
	}
	f.policy = policy
}

// setFlowKey replaces the override and the pause of a key.
func (m *model) setFlowKey(f *mFlow, key string, k mFlowKey) {
	before := f.limitsOf(key).Rate
	f.keys[key] = k
	if f.limitsOf(key).Rate != before {
		f.buckets[key] = m.unknownBucket()
	}
}

// deleteFlows follows the deletion of a group on a queue (FL14, FL25).
func (m *model) deleteFlows(q *mQueue, group string, metadata bool) {
	if f := q.flows[group]; metadata {
		delete(q.flows, group)
	} else if f != nil && q.groups[group] != nil {
		m.resetKeys(f, m.emptyBucket())
	}
}

// emptyBuckets follows a restart (FL25).
func (m *model) emptyBuckets() {
	for _, q := range m.queues {
		for _, f := range q.flows {
			f.group = m.emptyBucket()
			m.resetKeys(f, m.emptyBucket())
		}
	}
}

// changeBuckets replaces the two buckets that pay for the messages of a group-partition.
func (m *model) changeBuckets(l groupPartition, change func(mBucket, state.FlowRate) mBucket) {
	if f := l.g.flow(); f != nil {
		key := f.keyOf(l.p.name)
		f.group, f.buckets[key] = change(f.groupBucket(m.now), f.policy.Rate), change(f.keyBucket(key, m.now), f.limitsOf(key).Rate)
	}
}

// takeTokens pays for delivered messages (FL23).
func (m *model) takeTokens(l groupPartition, messages int) {
	m.changeBuckets(l, func(b mBucket, _ state.FlowRate) mBucket {
		return mBucket{max(b.low-float64(messages), 0), b.high - float64(messages), b.at}
	})
}

// refundTokens returns the tokens of a claim that is undone, less those gained since (FL23).
func (m *model) refundTokens(c claimed) {
	m.changeBuckets(c.groupPartition, func(b mBucket, rate state.FlowRate) mBucket {
		if rate.Messages <= 0 {
			return b
		}
		low, _ := gain(rate, m.now-c.at)
		_, high := gain(rate, m.now-c.at+1) // the broker's clock moves with each record
		b.low, b.high = b.low+max(float64(c.messages)-high, 0), b.high+max(float64(c.messages)-low, 0)
		return b
	})
}

// use is what one pop has taken from a partition: a token for each message, and with a lease a place.
type use struct {
	groupPartition
	messages int
}

// leased counts the partitions of some keys on which a group has a live lease.
func (m *model) leased(g *mGroup, counts func(key string) bool) (n int) {
	for _, p := range g.q.order {
		if p.cursors[g].live(m.clock()) && counts(g.flow().keyOf(p.name)) {
			n++
		}
	}
	return n
}

func anyKey(string) bool { return true }

// allowance bounds the messages that the limits let a pop claim from a group-partition, besides what it has
// taken already (FL20, FL21, FL24, FL31).
func (m *model) allowance(c *popCall, l groupPartition, taken []use) (least, most int) {
	least, most = m.flowAllowance(c, l, taken)
	if m.mayBeIsolated(l) {
		least = 0
	}
	return least, most
}

func (m *model) flowAllowance(c *popCall, l groupPartition, taken []use) (least, most int) {
	f := l.g.flow()
	if f == nil {
		return noLimit, noLimit
	}
	key := f.keyOf(l.p.name)
	if m.clock() < f.keys[key].pausedUntil {
		return 0, 0
	}
	under := func(concurrency int64, b mBucket, counts func(key string) bool) (least, most int) {
		leased := m.leased(l.g, counts)
		least, most = b.whole()
		for _, u := range taken {
			if u.g == l.g && u.p != l.p && counts(f.keyOf(u.p.name)) {
				leased, least, most = leased+1, least-u.messages, most-u.messages
			}
		}
		if !c.AutoAck && concurrency > 0 && int64(leased) >= concurrency {
			return 0, 0
		}
		return max(least, 0), max(most, 0)
	}
	groupLeast, groupMost := under(f.policy.Concurrency, f.groupBucket(m.now), anyKey)
	least, most = under(f.limitsOf(key).Concurrency, f.keyBucket(key, m.now), func(k string) bool { return k == key })
	return min(least, groupLeast), min(most, groupMost)
}

// unheld returns the group-partitions that no limit can keep from a pop.
func (m *model) unheld(c *popCall, gps []groupPartition) []groupPartition {
	return slices.DeleteFunc(slices.Clone(gps), func(l groupPartition) bool {
		least, _ := m.allowance(c, l, nil)
		return least == 0
	})
}
