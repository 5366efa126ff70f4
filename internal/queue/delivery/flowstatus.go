package delivery

import (
	"iter"
	"maps"

	"queend/internal/state"
)

// Limit is a reason why a ready partition cannot be claimed.
type Limit string

// The limits. If several apply, the first in this list is shown.
const (
	ByPause       Limit = "key_paused"
	ByRate        Limit = "rate_limited"
	ByConcurrency Limit = "concurrency_limited"
)

// KeyStatus describes one key at one moment.
type KeyStatus struct {
	Ready, Leased int   // partitions, except that each leased job counts
	Tokens        int   // meaningful only if the key has a rate
	HeldBy        Limit // of the key or of the group; "" if a pop could claim from it
	Until         int64 // when that ends by itself, or 0
}

// Keys yields the names of the active keys. As with any Go map, keys may come and go meanwhile.
func (s *Scheduler) Keys() iter.Seq[string] { return maps.Keys(s.keys) }

// Leased counts the jobs and ordered partitions with a live lease.
func (s *Scheduler) Leased() int { return int(s.leased) }

// ReadyOf yields the ready partitions of a key.
func (s *Scheduler) ReadyOf(name string) iter.Seq[*state.Partition] {
	return func(yield func(*state.Partition) bool) {
		if k := s.keys[name]; k != nil {
			s.eachOf(k, yield)
		}
	}
}

// Status returns the status of a key, which need not be active.
func (s *Scheduler) Status(name string, now int64) KeyStatus {
	k, rules := s.keys[name], s.flow.RulesOf(name)
	if k == nil {
		k = &key{}
	}
	status := KeyStatus{Ready: int(k.ready), Leased: int(k.leased), Tokens: s.buckets.tokens(&k.bucket, rules.Rate, now)}
	groupRate := s.flow.Policy.Rate.OrNil()
	switch groupTokens := s.buckets.GroupTokens(groupRate, now); {
	case now < rules.PausedUntil:
		status.HeldBy, status.Until = ByPause, rules.PausedUntil
	case min(status.Tokens, groupTokens) < 1:
		status.HeldBy = ByRate
		if status.Tokens < 1 {
			status.Until = s.buckets.when(&k.bucket, rules.Rate, 1, now)
		}
		if groupTokens < 1 {
			status.Until = max(status.Until, s.buckets.when(&s.buckets.group, groupRate, 1, now))
		}
	case min(k.places(rules.Concurrency), s.places(s.flow.Policy.Concurrency)) < 1:
		status.HeldBy = ByConcurrency
	}
	if status.Until == state.Never {
		status.Until = 0
	}
	return status
}

// OutrankedBy returns the highest priority that pops have served since a time, if a partition is ready with a
// lower one that they have not served. Otherwise it returns 0 (FL38).
func (s *Scheduler) OutrankedBy(p *state.Partition, since int64) uint8 {
	at := s.slotOf(p)
	if at.ready == nil || s.served[at.priority] >= since {
		return 0
	}
	for priority := uint8(state.MaxPriority); priority > at.priority; priority-- {
		if s.served[priority] >= since {
			return priority
		}
	}
	return 0
}
