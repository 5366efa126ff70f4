package delivery

import (
	"math/bits"

	"queend"
	"queend/internal/state"
)

// The code in flow*.go decides which ready partition a group gets next if it has a flow policy or its queue has
// priorities: the most urgent goes first, the keys take turns, and a key at a limit is left out
// (docs/rules/flow-rules.md).
//
// Nothing here is logged, reads a clock or wakes a request. The Dispatcher tells a [Scheduler] which
// partitions are ready or leased, and passes the time in. The state lock guards everything.
//
//	flowscheduler.go   the turns, and what holds a key
//	flowgrant.go       what a pop holds of the limits between choosing a partition and claiming it
//	flowkey.go         a key, its lists of ready partitions, and the heaps of keys
//	flowbucket.go      token buckets
//	flowstatus.go      what operators see of a key
//	flowoutlook.go     what they see of a partition

const priorities = state.MaxPriority + 1

// Scheduler holds the ready partitions of one group by key.
//
// A key with a ready partition is in exactly one of three heaps, so a pop never visits a key that it cannot
// serve (FL27). Turns are in virtual time, as in fair queueing: the key with the earliest turn is served, and
// each message moves its turn back by one divided by its weight (FL17). Each priority has its own virtual time,
// so that urgent messages do not disturb the shares of the others.
type Scheduler struct {
	// OnRelease, if set, is called when a key with a ready partition is no longer held. It must not call back.
	OnRelease func(key string)

	flow      *state.Flow
	buckets   *Buckets
	separator string // the one by which keys were found
	parallel  bool   // the priorities of a pool share a key
	keyless   bool   // all partitions have the key ""

	keys  map[string]*key
	slots map[queend.PartitionID]*slot
	usage
	ready     int // partitions in the lists of all keys
	claimable int // the sum of key.claimable

	crowding holdEnd // of the group's time at its concurrency

	open  keyHeap // keys that any pop may serve
	full  keyHeap // keys at their concurrency, which only a pop without a lease may serve (FL21)
	timed keyHeap // keys that are paused or out of tokens, and idle keys until their bucket is full

	virtual  [priorities]float64 // the turn that was served last
	served   [priorities]int64   // when that was
	settled  [priorities]float64 // the latest turn whose messages have been delivered
	heaviest int64               // the highest weight that was seen under this policy
	arrivals uint64
}

// NewScheduler returns a scheduler that knows no partition yet.
func NewScheduler(f *state.Flow, buckets *Buckets) *Scheduler {
	return &Scheduler{
		flow: f, buckets: buckets, separator: f.Policy.KeySeparator, parallel: isParallel(f), keys: map[string]*key{},
		slots: map[queend.PartitionID]*slot{},
		open:  keyHeap{before: byTurn}, full: keyHeap{before: byTurn}, timed: keyHeap{before: byDue},
	}
}

// WithoutPolicy returns a scheduler that only follows priorities.
func WithoutPolicy() *Scheduler {
	s := NewScheduler(state.NewFlow(nil, "", &state.FlowPolicy{}), new(FullBuckets()))
	s.keyless = true
	return s
}

// HasPolicy reports whether the scheduler comes from NewScheduler.
func (s *Scheduler) HasPolicy() bool { return !s.keyless }

// KeyOf returns the key of a partition.
func (s *Scheduler) KeyOf(p *state.Partition) string {
	if s.keyless {
		return ""
	}
	name := p.Name
	if s.parallel {
		name, _ = state.BaseName(name)
	}
	return s.flow.Policy.KeyOf(name)
}

func isParallel(f *state.Flow) bool { return f.Queue != nil && f.Queue.Options.Parallel }

// HasSameKeys reports whether neither the policy nor the queue has changed which key a partition has.
func (s *Scheduler) HasSameKeys() bool {
	return s.separator == s.flow.Policy.KeySeparator && s.parallel == isParallel(s.flow)
}

// PolicyChanged reports whether the scheduler can go on under a changed policy, which it cannot with other
// keys. If so, the caller must pass every ready partition to Update again.
func (s *Scheduler) PolicyChanged() (usable bool) {
	s.heaviest = 0
	return s.HasSameKeys()
}

// KeyChanged applies a new override or pause.
func (s *Scheduler) KeyChanged(name string, now int64) {
	k := s.keys[name]
	if k == nil {
		return
	}
	if !k.ownRate && k.bucket.rate != nil { // it may not have followed the last change of the policy yet
		s.buckets.add(&k.bucket, s.flow.Policy.PerKey.Rate.OrNil(), 0, now)
	}
	k.bucket.convert(s.flow.RulesOf(name).Rate, now)
	s.place(k, now)
}

// KeyStanding is what the scheduler is told about a partition.
type KeyStanding struct {
	Ready    bool
	Priority uint8 // with Ready
	MorePops uint8 // with Ready: how many pops beyond the first its jobs could serve
	Leased   int32 // its jobs with a live lease, or 1 if it is ordered and has one
}

// Update notes the standing of a partition.
func (s *Scheduler) Update(p *state.Partition, is KeyStanding, now int64) {
	at, idle := s.slots[p.ID], !is.Ready && is.Leased == 0
	if at == nil && idle {
		return
	}
	if at == nil {
		at = &slot{key: s.activate(p)}
		s.slots[p.ID] = at
	}
	k, change := at.key, is.Leased-at.leased
	at.leased, k.leased, s.leased = is.Leased, k.leased+change, s.leased+change
	if at.ready != nil {
		k.morePops += int32(is.MorePops) - int32(at.morePops)
	}
	at.morePops = is.MorePops
	if at.ready != nil && (!is.Ready || at.priority != is.Priority) {
		s.dequeue(at)
	}
	if at.ready == nil && is.Ready {
		s.enqueue(at, p, is.Priority)
	}
	s.freeIfIdle(p, at)
	s.place(k, now)
}

// SetLeased is Update for Standing.Leased alone.
func (s *Scheduler) SetLeased(p *state.Partition, leased int32, now int64) {
	was := s.slotOf(p)
	s.Update(p, KeyStanding{Ready: was.ready != nil, Priority: was.priority, MorePops: was.morePops, Leased: leased},
		now)
}

func (s *Scheduler) slotOf(p *state.Partition) slot {
	if at := s.slots[p.ID]; at != nil {
		return *at
	}
	return slot{}
}

func (s *Scheduler) freeIfIdle(p *state.Partition, at *slot) {
	if at.ready == nil && at.leased == 0 {
		delete(s.slots, p.ID)
	}
}

// activate returns the key of a partition, which the caller must place.
func (s *Scheduler) activate(p *state.Partition) *key {
	name := s.KeyOf(p)
	k := s.keys[name]
	if k == nil {
		k = &key{name: name}
		s.keys[name] = k
	}
	return k
}

// place puts a key into the heap in which it belongs now, or forgets it.
func (s *Scheduler) place(k *key, now int64) {
	rules := s.flow.RulesOf(k.name)
	s.heaviest, k.ownRate = max(s.heaviest, rules.Weight), rules.Rate != s.flow.Policy.PerKey.Rate.OrNil()
	tokens, places := s.buckets.tokens(&k.bucket, rules.Rate, now)-int(k.reserved), k.places(rules.Concurrency)
	s.claimable -= int(k.claimable)
	k.claimable = 0
	was, reranked := k.heap, s.rank(k)
	switch {
	case k.ready == 0 && k.usage != usage{}:
		k.moveTo(nil)
	case k.ready == 0:
		s.retire(k, rules.Rate, now)
	case now < rules.PausedUntil:
		k.due = rules.PausedUntil
		k.moveTo(&s.timed)
	case tokens < 1:
		k.due = max(s.buckets.when(&k.bucket, rules.Rate, int(k.reserved)+1, now), now+1)
		k.moveTo(&s.timed)
	case places < 1:
		k.moveTo(&s.full)
	default:
		if was != &s.open || reranked {
			s.join(k)
		}
		k.claimable = int32(min(int(k.ready+k.morePops), tokens, places))
		s.claimable += int(k.claimable)
		k.moveTo(&s.open)
	}
	k.pause.note(now < rules.PausedUntil, rules.PausedUntil, now)
	k.crowding.note(k.ready > 0 && places < 1, state.Never, now)
	s.crowding.note(s.ready > 0 && s.places(s.flow.Policy.Concurrency) < 1, state.Never, now)
	if released := k.heap == &s.open || k.heap == &s.full && was != &s.open; released && k.heap != was && s.OnRelease != nil {
		s.OnRelease(k.name)
	}
}

// rank gives a key the priority of its most urgent ready partition, and reports whether that is a change. What it
// has received beyond its share goes with it into the other virtual time.
func (s *Scheduler) rank(k *key) (changed bool) {
	highest := uint8(bits.Len16(k.lists) - 1)
	if k.lists == 0 || highest == k.priority {
		return false
	}
	k.turn, k.priority = s.virtual[highest]+max(k.turn-s.virtual[k.priority], 0), highest
	return true
}

// join gives a key that can be served again its turn, without credit for the time before (FL18). That turn is
// the smallest step after the present one, so it comes before the second turn of any other key. Without the
// step, a stream of new keys would stop the virtual time, and starve the keys that have a backlog.
func (s *Scheduler) join(k *key) {
	s.arrivals++
	k.turn, k.arrival = max(k.turn, s.virtual[k.priority]+1/float64(s.heaviest)), s.arrivals
}

// retire forgets an idle key once its bucket is full. The time for that is rounded up, so that many keys share
// one timer.
func (s *Scheduler) retire(k *key, rate *state.FlowRate, now int64) {
	if rate != nil && k.bucket.rate != nil {
		if full := s.buckets.when(&k.bucket, rate, int(rate.Burst), now); full > now {
			k.due = full - full%state.Second + state.Second
			k.moveTo(&s.timed)
			return
		}
	}
	k.moveTo(nil)
	delete(s.keys, k.name)
}

// advanceKeys is the most keys that one call of Advance places.
const advanceKeys = 4096

// Advance places the keys whose time has come.
func (s *Scheduler) Advance(now int64) {
	for n := 0; n < advanceKeys && s.timed.Len() > 0 && s.timed.top().due <= now; n++ {
		s.place(s.timed.top(), now)
	}
}

// Due returns when the passing of time next changes what can be served, or state.Never.
func (s *Scheduler) Due(now int64) int64 {
	due := state.Never
	if k := s.timed.top(); k != nil {
		due = k.due
	}
	if s.open.Len()+s.full.Len() > 0 && s.groupTokens(now) < 1 {
		due = min(due, s.buckets.when(&s.buckets.group, &s.flow.Policy.Rate, int(s.reserved)+1, now))
	}
	return due
}

func (s *Scheduler) groupTokens(now int64) int {
	return s.buckets.GroupTokens(s.flow.Policy.Rate.OrNil(), now) - int(s.reserved)
}

// Next returns the ready partition whose turn it is, or nil if all are held. It stays ready until Reserve or
// Update is called for it. leases says whether the pop takes a lease.
func (s *Scheduler) Next(leases bool, now int64) *state.Partition {
	k := s.open.top()
	if other := s.full.top(); !leases && other != nil && (k == nil || byTurn(other, k)) {
		k = other
	}
	if k == nil || s.groupTokens(now) < 1 || leases && s.places(s.flow.Policy.Concurrency) < 1 {
		return nil
	}
	return (*k.first(k.priority)).ready
}

// Claimable returns how many pops with a lease could claim a ready partition now. It does not count the tokens
// that keys have gained since they were last placed.
func (s *Scheduler) Claimable(now int64) int {
	return max(min(s.claimable, s.groupTokens(now), s.places(s.flow.Policy.Concurrency)), 0)
}

// OpenKeys counts the keys that any pop may serve.
func (s *Scheduler) OpenKeys() int { return s.open.Len() }

// Len counts the ready partitions, held ones included.
func (s *Scheduler) Len() int { return s.ready }

// Has reports whether a partition is ready, even if it is held.
func (s *Scheduler) Has(p *state.Partition) bool { return s.slotOf(p).ready != nil }

// PriorityOf returns the priority by which a ready partition is served.
func (s *Scheduler) PriorityOf(p *state.Partition) uint8 { return s.slotOf(p).priority }

// Each passes the ready partitions of the keys that are not held to yield, until it returns false.
func (s *Scheduler) Each(yield func(*state.Partition) bool) {
	for _, k := range s.open.keys {
		if !s.eachOf(k, yield) {
			return
		}
	}
}
