package delivery

import (
	"iter"
	"maps"

	"queend/internal/state"
)

// A group with a flow policy, or on a queue with priorities or jobs, keeps its ready partitions in a Scheduler
// instead of its ReadyQueue. This file gives it one, and takes it away again.

// Policy is the delivery state of a flow policy.
type Policy struct {
	Buckets      Buckets
	OverriddenAt int64             // when an override last changed under this leader, or 0
	applied      *state.FlowPolicy // the policy that Buckets follows
}

// OfFlow returns the delivery state of a flow policy.
func OfFlow(f *state.Flow) *Policy { return f.Local.(*Policy) }

// Flows yields every flow policy.
func (d *Dispatcher) Flows() iter.Seq[*state.Flow] { return maps.Keys(d.flows) }

// SchedulerOf returns the scheduler of a policy. If its group is not registered, that is an empty one.
func SchedulerOf(f *state.Flow) *Scheduler {
	if g := f.Queue.Groups[f.Group]; g != nil {
		return Of(g).scheduled.Scheduler
	}
	return NewScheduler(f, &OfFlow(f).Buckets)
}

// restoreFlows gives every policy empty buckets, and the groups that need one a scheduler without partitions.
func (d *Dispatcher) restoreFlows() {
	for _, q := range d.state.Queues {
		for _, f := range q.Flows {
			f.Local, d.flows[f] = &Policy{Buckets: EmptyBuckets(d.engine.Now()), applied: f.Policy}, true
		}
		for _, g := range q.Groups {
			reschedule(g)
		}
	}
}

// EmptyBuckets empties the buckets of a new leader, which cannot know what the last one has delivered (FL25).
// It has used none of them as a follower. The caller holds the lock.
func (d *Dispatcher) EmptyBuckets() {
	for f := range d.flows {
		OfFlow(f).Buckets = EmptyBuckets(d.engine.Now())
		if g := f.Queue.Groups[f.Group]; g != nil {
			d.sweepGroup(g) // sets the timer for its first token
		}
	}
}

// reschedule makes a group forget its ready partitions, and gives it a new scheduler if it needs one.
func reschedule(g *state.Group) { schedule(g, g.Queue.Flows[g.Name]) }

// schedule is reschedule under a policy, which may be nil.
func schedule(g *state.Group, f *state.Flow) {
	Of(g).Ready, Of(g).scheduled = ReadyQueue{}, nil
	switch {
	case f != nil:
		Of(g).scheduled = newScheduled(g, NewScheduler(f, &OfFlow(f).Buckets))
	case g.Queue.Options.Scheduled():
		Of(g).scheduled = newScheduled(g, WithoutPolicy())
	}
}

// followOptions gives a group the scheduler that the options of its queue need. The caller must sweep the group.
func (d *Dispatcher) followOptions(g *state.Group) {
	switch f, s := g.Queue.Flows[g.Name], Of(g).scheduled; {
	case f == nil && g.Queue.Options.Scheduled() != (s != nil):
		reschedule(g)
	case f != nil && !s.HasSameKeys():
		d.FlowChanged(f)
	}
}

// FlowChanged applies a new or replaced policy to the next claim (FL15).
func (d *Dispatcher) FlowChanged(f *state.Flow) {
	switch {
	case f.Local == nil:
		f.Local = &Policy{Buckets: FullBuckets(), applied: f.Policy}
	case !d.flows[f]: // its group was renamed, and must not get a second burst
		OfFlow(f).Buckets.ForgetKeys(f.Policy.Rate.OrNil(), d.engine.Now())
	}
	d.flows[f] = true
	now, buckets := d.engine.Now(), &OfFlow(f).Buckets
	buckets.PolicyChanged(OfFlow(f).applied, f.Policy, now)
	OfFlow(f).applied = f.Policy
	g := f.Queue.Groups[f.Group]
	if g == nil {
		return
	}
	if s := Of(g).scheduled; s == nil || !s.HasPolicy() || !s.PolicyChanged() {
		if s != nil && s.HasPolicy() {
			buckets.ForgetKeys(f.Policy.Rate.OrNil(), now)
		}
		schedule(g, f)
		for _, p := range d.maybeLeased(g) { // at once, because the concurrency must hold during the sweep
			Of(g).scheduled.Update(p, standingOf(p, g, Waiting, now), now)
		}
	}
	d.sweepGroup(g)
}

// FlowKeyChanged applies the override or the pause of a key.
func (d *Dispatcher) FlowKeyChanged(f *state.Flow, key string) {
	now := d.engine.Now()
	if g := f.Queue.Groups[f.Group]; g != nil {
		Of(g).scheduled.KeyChanged(key, now)
		d.offer(Of(g).scheduled, now)
	}
}

// FlowRemoved ends the keys and limits of a group.
func (d *Dispatcher) FlowRemoved(f *state.Flow) {
	delete(d.flows, f)
	if g := f.Queue.Groups[f.Group]; g != nil {
		schedule(g, nil)
		d.sweepGroup(g)
	}
}

// unschedule ends the scheduler of a group that is being removed. Its policy may stay.
func (d *Dispatcher) unschedule(g *state.Group) {
	if f := g.Queue.Flows[g.Name]; f != nil {
		OfFlow(f).Buckets.ForgetKeys(f.Policy.Rate.OrNil(), d.engine.Now())
	}
	Of(g).scheduled = nil
}
