package delivery

import "queend/internal/state"

// Outlook is what the limits mean for one partition, for the diagnosis and the gauges.
type Outlook struct {
	Key     string
	HeldBy  Limit
	Until   int64 // when the hold ends by itself, or 0
	ByGroup bool  // the limit that holds it, or else that of Freed, is the group's
	Unused  bool  // the bucket that holds it was not emptied by deliveries, but began empty (FL25)

	// Share is the part of the key's ready partitions that its own limits allow now. A walk over the
	// partitions can add these up, and needs no memory for each key.
	Share float64
	// Room is how many more jobs those limits allow now.
	Room int
	// Freed is when a limit last stopped holding the key, or 0. For a rate, that is when a bucket that its last
	// use had emptied gained a token again.
	Freed     int64
	FreedFrom Limit // that limit, or "" if it has been removed
}

// holdEnd is when a limit stops or has last stopped holding ready partitions, or 0 if it has held none.
type holdEnd int64

// note records whether the limit holds any now, and if so until when.
func (end *holdEnd) note(holds bool, until, now int64) {
	if !holds {
		until = min(int64(*end), now)
	}
	*end = holdEnd(until)
}

// noteFreed makes a limit the one that has freed the key, unless another has done so later.
func (o *Outlook) noteFreed(at int64, from Limit, byGroup bool) {
	if at > o.Freed {
		o.Freed, o.FreedFrom, o.ByGroup = at, from, byGroup
	}
}

// crowdedBy returns the limit to name for a concurrency, which may have been removed since it held a key.
func crowdedBy(concurrency int64) Limit {
	if concurrency == 0 {
		return ""
	}
	return ByConcurrency
}

// Outlook returns the outlook of a partition.
func (s *Scheduler) Outlook(p *state.Partition, now int64) Outlook {
	name := s.KeyOf(p)
	k, rules, status := s.keys[name], s.flow.RulesOf(name), s.Status(name, now)
	if k == nil {
		k = &key{}
	}
	places, ready := k.places(rules.Concurrency), max(status.Ready, 1)
	o := Outlook{
		Key: name, HeldBy: status.HeldBy, Until: status.Until,
		Share: float64(max(min(ready, status.Tokens, places), 0)) / float64(ready),
		Room:  max(min(status.Tokens, places), 0),
	}
	policy := s.flow.Policy
	o.noteFreed(s.buckets.freed(&k.bucket, rules.Rate), ByRate, false)
	o.noteFreed(s.buckets.freed(&s.buckets.group, policy.Rate.OrNil()), ByRate, true)
	o.noteFreed(min(int64(k.crowding), now), crowdedBy(rules.Concurrency), false)
	o.noteFreed(min(int64(s.crowding), now), crowdedBy(policy.Concurrency), true)
	o.noteFreed(min(int64(k.pause), now), ByPause, false)
	switch status.HeldBy {
	case ByRate:
		// If both buckets are empty, the one that gains a token last holds the key.
		o.ByGroup = status.Tokens > 0 || status.Until > s.buckets.when(&k.bucket, rules.Rate, 1, now)
		o.Unused = o.ByGroup && s.buckets.group.rate == nil || !o.ByGroup && k.bucket.rate == nil
	case ByConcurrency:
		o.ByGroup = places > 0
	}
	return o
}

// freed returns when a bucket gains or has gained its first token, or 0 if its last use has left it one.
func (all *Buckets) freed(b *bucket, rate *state.FlowRate) int64 {
	if rate == nil || b.rate == nil || b.level+rounding >= 1 {
		return 0
	}
	return all.when(b, rate, 1, b.at)
}

// GroupRoom returns how many more partitions the limits of the whole group allow now.
func (s *Scheduler) GroupRoom(now int64) int {
	return max(min(s.groupTokens(now), s.places(s.flow.Policy.Concurrency)), 0)
}
