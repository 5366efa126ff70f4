package delivery

import (
	"cmp"

	"queend/internal/state"
)

// Grant holds tokens and a place for a pop that has chosen a partition, which may have to read from disk before
// it can claim. The tokens stay in their buckets until the claim. Taken earlier, they would be replaced during
// the read, and more than a burst could be delivered at once (FL24). The zero value holds nothing.
type Grant struct {
	scheduler *Scheduler
	key       *key
	usage
	before standing // of the key, when the partition was chosen
}

// standing is the place of a key among the others.
type standing struct {
	priority   uint8
	deliveries uint32
	turn       float64 // without the messages that grants hold
	arrival    uint64
	from, to   float64 // the virtual time before and after the choice; to is 0 unless the key was chosen in turn
}

// Held reports whether the grant holds anything.
func (g *Grant) Held() bool { return g.key != nil }

// Allowance returns how many messages of a partition a pop may claim now. What its grant holds counts as free,
// and is the most that it gets.
func (s *Scheduler) Allowance(p *state.Partition, own *Grant, leases bool, now int64) int {
	most, held := unlimited, usage{}
	if own != nil && own.scheduler == s {
		most, held = int(own.reserved), own.usage
	}
	k := s.slotOf(p).key
	if k == nil {
		name := s.KeyOf(p)
		k = cmp.Or(s.keys[name], &key{name: name})
	}
	rules := s.flow.RulesOf(k.name)
	places := min(k.places(rules.Concurrency), s.places(s.flow.Policy.Concurrency))
	if now < rules.PausedUntil || leases && places < 1-int(held.promised) {
		return 0
	}
	if leases && p.HoldsJobs() { // each job takes a place (P7)
		most = min(most, places+int(held.promised))
	}
	tokens := min(s.buckets.tokens(&k.bucket, rules.Rate, now)-int(k.reserved), s.groupTokens(now))
	return max(min(tokens, most-int(held.reserved))+int(held.reserved), 0)
}

// Reserve takes a partition out of the ready ones, and makes a grant hold n messages of it, which may be none.
// inTurn says that Next has returned the partition.
func (s *Scheduler) Reserve(g *Grant, p *state.Partition, n int, leases, inTurn bool, now int64) {
	if g.scheduler == s && int(g.reserved) == n {
		return
	}
	if g.scheduler != s {
		g.End(0, now)
	}
	k := s.take(p)
	if n > 0 && !g.Held() {
		k.turn = max(k.turn, s.virtual[k.priority])
		g.before = standing{
			priority: k.priority, deliveries: k.deliveries, turn: k.turn - s.share(k, int(k.reserved)), arrival: k.arrival,
			from: s.virtual[k.priority],
		}
		s.arrivals++
		k.arrival = s.arrivals
		if inTurn {
			g.before.to, s.virtual[k.priority], s.served[k.priority] = k.turn, k.turn, now
		}
	}
	want := usage{reserved: int32(n)}
	if leases && p.HoldsJobs() {
		want.promised = int32(n)
	} else if n > 0 && leases {
		want.promised = 1
	}
	s.charge(k, n-int(g.reserved))
	s.hold(g, k, want)
	s.place(k, now)
}

// take removes a partition from the ready ones, and returns its key, which the caller must place.
func (s *Scheduler) take(p *state.Partition) *key {
	at := s.slots[p.ID]
	if at == nil {
		return s.activate(p)
	}
	if at.ready != nil {
		s.dequeue(at)
		s.freeIfIdle(p, at)
	}
	return at.key
}

// charge moves the turn of a key by a number of messages.
func (s *Scheduler) charge(k *key, messages int) {
	k.turn += s.share(k, messages)
}

// share returns the virtual time that a number of messages cost a key.
func (s *Scheduler) share(k *key, messages int) float64 {
	return float64(messages) / float64(s.flow.RulesOf(k.name).Weight)
}

// hold replaces what a grant holds.
func (s *Scheduler) hold(g *Grant, k *key, want usage) {
	for _, u := range [...]*usage{&k.usage, &s.usage} {
		u.promised += want.promised - g.promised
		u.reserved += want.reserved - g.reserved
	}
	if *g = (Grant{s, k, want, g.before}); want.reserved == 0 {
		*g = Grant{}
	}
}

// End takes the tokens of the messages that were delivered, and frees the rest. A lease must have been passed to
// Update before, or its place would be free in between.
func (g *Grant) End(delivered int, now int64) {
	s, k := g.scheduler, g.key
	if s == nil {
		return
	}
	if delivered > 0 {
		s.buckets.add(&k.bucket, s.flow.RulesOf(k.name).Rate, -float64(delivered), now)
		s.buckets.add(&s.buckets.group, s.flow.Policy.Rate.OrNil(), -float64(delivered), now)
		k.deliveries++
		priority := g.before.priority
		s.settled[priority] = max(s.settled[priority], g.before.to)
		s.virtual[priority] = max(s.virtual[priority], g.before.to)
	}
	s.charge(k, delivered-int(g.reserved))
	s.hold(g, k, usage{})
	s.place(k, now)
}

// Overbooked reports whether the key of the grant is at a limit, of which the grant holds more than n messages need.
func (g *Grant) Overbooked(n int, now int64) bool {
	if int(g.reserved) <= n {
		return false
	}
	s, k := g.scheduler, g.key
	rules := s.flow.RulesOf(k.name)
	lacksTokens := s.buckets.tokens(&k.bucket, rules.Rate, now) <= int(k.reserved)
	lacksPlaces := int(g.promised) > n && k.places(rules.Concurrency) < 1
	return lacksTokens || lacksPlaces
}

// Follows reports whether a turn is that of another key of the grant's group, at a higher priority.
func (g *Grant) Follows(t Turn) bool {
	return g.scheduler == t.scheduler && g.before.priority < t.priority && g.key.name != t.key
}

// Turn is what a key gets back if a pop has no room for its partition. The zero value is that of no key.
type Turn struct {
	scheduler *Scheduler
	key       string
	spent     bool // another pop has delivered from the key since the choice
	standing
}

// Turn returns the turn that the key of the grant would have without it.
func (g *Grant) Turn() Turn {
	if !g.Held() {
		return Turn{}
	}
	s, k := g.scheduler, g.key
	t := Turn{s, k.name, k.deliveries != g.before.deliveries, g.before}
	t.turn += s.share(k, int(k.reserved-g.reserved))
	return t
}

// Restore gives a key its turn back after a pop has returned a partition unclaimed. If the grant held its last ready
// partition, token or place, the key has joined again behind the others, and could do so after every pop (FL16).
// The virtual time goes back too, or the next pop would raise all keys to it and erase their shares (FL17). It does
// not go back before a delivery, which would give credit to the keys that have waited (FL18).
func (t Turn) Restore(now int64) {
	s := t.scheduler
	s.virtual[t.priority] = max(min(s.virtual[t.priority], t.from), s.settled[t.priority])
	if k := s.keys[t.key]; k != nil && k.priority == t.priority && !t.spent {
		k.turn, k.arrival = t.turn, min(k.arrival, t.arrival)
		s.place(k, now)
	}
}

// PutFirst moves a partition to the front of its key's list, if it is ready with that priority.
func (s *Scheduler) PutFirst(p *state.Partition, priority uint8) {
	if s.Has(p) && s.PriorityOf(p) == priority {
		at := s.slots[p.ID]
		s.dequeue(at)
		s.enqueue(at, p, priority)
		*at.key.first(priority) = at
	}
}

// PutAfter moves a ready partition directly behind another, and reports whether they share a list.
func (s *Scheduler) PutAfter(p, other *state.Partition) bool {
	priority := s.PriorityOf(p)
	if !s.Has(p) || !s.Has(other) || s.PriorityOf(other) != priority || s.KeyOf(other) != s.KeyOf(p) {
		return false
	}
	if p != other {
		at := s.slots[p.ID]
		s.dequeue(at)
		head := at.key.first(priority)
		first := *head
		*head = s.slots[other.ID].next // enqueue inserts before the first
		s.enqueue(at, p, priority)
		*head = first
	}
	return true
}

// Refund returns the tokens of a claim that is undone (FL23).
func (s *Scheduler) Refund(p *state.Partition, messages int, claimed, now int64) {
	k := s.activate(p)
	s.buckets.refund(&k.bucket, s.flow.RulesOf(k.name).Rate, messages, claimed, now)
	s.buckets.refund(&s.buckets.group, s.flow.Policy.Rate.OrNil(), messages, claimed, now)
	s.place(k, now)
}
