package state

import (
	"cmp"
	"strings"
)

// Flow is the flow policy of one group on one queue, with the settings of single keys. It names its
// group, because setting a policy does not register it (FL13). Events replace Policy and the settings of
// keys, and never modify them.
type Flow struct {
	Queue  *Queue
	Group  string
	Policy *FlowPolicy
	Local  any // the buckets; not logged

	keys   sortedMap[string, *FlowKey] // copy-on-write, so that a checkpoint can read it in steps
	pauses tree[keyPause]              // the stored pauses, in the order in which they end
	epoch  uint32                      // see dirtyTracker
}

// keyPause is the pause of one key.
type keyPause struct {
	until int64
	key   string
}

// NewFlow returns a flow without settings for single keys.
func NewFlow(q *Queue, group string, policy *FlowPolicy) *Flow {
	endsFirst := func(a, b keyPause) bool { return a.until < b.until || a.until == b.until && a.key < b.key }
	return &Flow{Queue: q, Group: group, Policy: policy, keys: newSortedMap[string, *FlowKey](), pauses: newTree(endsFirst)}
}

// FlowPolicy limits the deliveries of a group, and shares them among keys. Zero means no limit.
type FlowPolicy struct {
	KeySeparator string    `dump:"keySeparator"`
	Concurrency  int64     `dump:"concurrency"` // partitions with a live lease
	Rate         FlowRate  `dump:"rate"`
	PerKey       KeyLimits `dump:"perKey"`
}

// FlowRate describes a token bucket that gains Messages tokens in PerSeconds, and holds up to Burst.
type FlowRate struct {
	Messages   int64 `dump:"messages"`
	PerSeconds int64 `dump:"perSeconds"`
	Burst      int64 `dump:"burst"`
}

// OrNil returns nil if the rate is no limit.
func (r *FlowRate) OrNil() *FlowRate {
	if r.Messages <= 0 {
		return nil
	}
	return r
}

// KeyLimits are the limits and the share of one key. In an override, zero stands for the policy's value.
type KeyLimits struct {
	Concurrency int64    `dump:"concurrency"`
	Rate        FlowRate `dump:"rate"`
	Weight      int64    `dump:"weight"`
}

// Lifted, as the Concurrency or the Rate.Messages of an override, frees a key from that limit of the policy.
const Lifted = -1

// FlowKey is what is stored about one key. A key with the zero value is not stored.
type FlowKey struct {
	Override    KeyLimits `dump:"override"`
	PausedUntil int64     `dump:"pausedUntil"` // like a lease, a pause ends by a comparison with the clock
}

// KeyOf returns the key of a partition with a name (FL11).
func (p *FlowPolicy) KeyOf(partition string) string {
	if p.KeySeparator != "" {
		partition, _, _ = strings.Cut(partition, p.KeySeparator)
	}
	return partition
}

// KeyOutlasts reports whether a change of the separator leaves a key all partitions that it may have (FL12). A key that
// contains the old separator, as earlier versions allowed, has none to lose.
func KeyOutlasts(key, old, next string) bool {
	if old == "" {
		return next == "" || !strings.Contains(key, next)
	}
	return old == next || strings.Contains(key, old)
}

// KeyRules is what applies to one key, given the policy and the key's own settings.
type KeyRules struct {
	Concurrency int64     // 0: no limit
	Rate        *FlowRate // nil: no limit
	Weight      int64     // at least 1
	PausedUntil int64
}

// RulesOf returns what applies to a key.
func (f *Flow) RulesOf(key string) KeyRules {
	all := &f.Policy.PerKey
	rules := KeyRules{Concurrency: all.Concurrency, Rate: all.Rate.OrNil(), Weight: max(all.Weight, 1)}
	if own, found := f.keys.Get(key); found {
		rules.Concurrency = max(cmp.Or(own.Override.Concurrency, rules.Concurrency), 0)
		rules.Weight, rules.PausedUntil = cmp.Or(own.Override.Weight, rules.Weight), own.PausedUntil
		if own.Override.Rate.Messages != 0 {
			rules.Rate = own.Override.Rate.OrNil()
		}
	}
	return rules
}

// Key returns what is stored about a key, or the zero value.
func (f *Flow) Key(key string) FlowKey {
	if own, found := f.keys.Get(key); found {
		return *own
	}
	return FlowKey{}
}

// KeyCount returns the number of keys about which something is stored.
func (f *Flow) KeyCount() int { return f.keys.Len() }

// KeysFrom returns up to n of those keys in order, beginning at a name.
func (f *Flow) KeysFrom(first string, n int) (keys []string) {
	f.keys.Ascend(first, func(key string, _ *FlowKey) bool {
		if len(keys) == n {
			return false
		}
		keys = append(keys, key)
		return true
	})
	return keys
}

// EndedPauses returns up to n keys whose pause has ended and is still stored. It visits no other key.
func (f *Flow) EndedPauses(now int64, n int) (keys []string) {
	for pause := range f.pauses.Scan {
		if pause.until > now || len(keys) == n {
			break
		}
		keys = append(keys, pause.key)
	}
	return keys
}

// setKey replaces what is stored about a key.
func (f *Flow) setKey(key string, k FlowKey) {
	f.pauses.Delete(keyPause{f.Key(key).PausedUntil, key})
	if k.PausedUntil != 0 {
		f.pauses.Set(keyPause{k.PausedUntil, key})
	}
	if k == (FlowKey{}) {
		f.keys.Delete(key)
	} else {
		f.keys.Set(key, &k)
	}
}

// Ref returns the name of the flow in events.
func (f *Flow) Ref() FlowRef { return FlowRef{f.Queue.ID, f.Group} }

// MaxFlowKeys bounds the keys of one policy that have an override or a pause (FL12).
const MaxFlowKeys = 100_000
