package fuzz

import (
	"fmt"
	"maps"
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

// flowRef names the flow policy of a group on a queue.
type flowRef struct{ Queue, Group string }

func (r flowRef) target() admin.FlowTarget {
	return admin.FlowTarget{Tenant: state.DefaultTenant, Queue: r.Queue, Group: r.Group}
}

// flowOp sets a policy, or deletes it if that is nil.
type flowOp struct {
	At     flowRef
	Policy *state.FlowPolicy
}

func (o flowOp) run(h *harness) (err error) {
	existed := false
	if o.Policy == nil {
		existed, err = h.b.Admin.DeleteFlow(h.ctx, o.At.target())
	} else {
		_, err = h.b.Admin.SetFlow(h.ctx, o.At.target(), *o.Policy)
	}
	switch q := h.m.queues[o.At.Queue]; {
	case q == nil:
		return wantRefusal("flow", err, engine.CodeNotFound)
	case o.Policy != nil:
		if h.m.refusesSeparator(q.flows[o.At.Group], *o.Policy) {
			return wantRefusal("flow", err, engine.CodeConflict)
		}
		h.m.setFlow(q, o.At.Group, *o.Policy)
	case existed != (q.flows[o.At.Group] != nil):
		return fmt.Errorf("delete flow: existed %v (error: %w)", existed, err)
	default:
		delete(q.flows, o.At.Group)
	}
	return err
}

// refusesSeparator follows FL12. f may be nil.
func (m *model) refusesSeparator(f *mFlow, policy state.FlowPolicy) bool {
	if f == nil || f.policy.KeySeparator == policy.KeySeparator {
		return false
	}
	next := mFlow{policy: policy}
	for key := range f.keys {
		applies := m.storedKey(f, key) != (mFlowKey{}) && f.keyOf(key) == key
		keepsPartitions := f.policy.KeySeparator == "" && next.keyOf(key) == key
		if applies && !keepsPartitions {
			return true
		}
	}
	return false
}

// keyOp replaces the override of a key. Without one it pauses the key, or resumes it if Seconds is negative.
type keyOp struct {
	At       flowRef
	Key      string
	Override *state.KeyLimits
	Seconds  int64
}

func (o keyOp) run(h *harness) error {
	q := h.m.queues[o.At.Queue]
	var f *mFlow
	if q != nil {
		f = q.flows[o.At.Group]
	}
	foreign := f != nil && f.keyOf(o.Key) != o.Key // no partition has this key
	if foreign && f.keys[o.Key] != (mFlowKey{}) && h.m.storedKey(f, o.Key) == (mFlowKey{}) {
		return nil // that is allowed until the broker has forgotten the key's pause
	}
	switch err := o.send(h); {
	case q == nil:
		return wantRefusal("key", err, engine.CodeNotFound)
	case f == nil:
		return wantRefusal("key", err, engine.CodeNoFlowPolicy)
	case foreign && f.keys[o.Key] == (mFlowKey{}):
		return wantRefusal("key", err, engine.CodeBadRequest)
	case err != nil:
		return fmt.Errorf("key: %w", err)
	}
	k, now := f.keys[o.Key], h.m.timestamp()
	switch {
	case o.Override != nil:
		k.override = *o.Override
	case o.Seconds < 0:
		k.pausedUntil = 0
	case o.Seconds == 0:
		k.pausedUntil = state.Never
	default:
		k.pausedUntil = max(k.pausedUntil, now+o.Seconds*second) // FL31
	}
	h.m.setFlowKey(f, o.Key, k)
	return nil
}

func (o keyOp) send(h *harness) (err error) {
	switch {
	case o.Override != nil:
		_, err = h.b.Admin.OverrideKey(h.ctx, o.At.target(), o.Key, *o.Override)
	case o.Seconds < 0:
		_, err = h.b.Admin.ResumeKey(h.ctx, o.At.target(), o.Key)
	default:
		_, err = h.b.Admin.PauseKey(h.ctx, o.At.target(), o.Key, o.Seconds)
	}
	return err
}

// storedKey returns the settings of a key without a pause that has ended.
func (m *model) storedKey(f *mFlow, key string) mFlowKey {
	k := f.keys[key]
	if k.pausedUntil <= m.clock() {
		k.pausedUntil = 0
	}
	return k
}

// verifyFlows compares the policies of a queue, with their keys, leases and tokens.
func (h *harness) verifyFlows(q *mQueue) error {
	for _, group := range groupNames[1:] {
		at := flowRef{q.name, orText(group, state.QueueMode)}
		got, err := h.b.Admin.Flow(h.ctx, at.target())
		if f := q.flows[at.Group]; err == nil && f != nil {
			err = h.verifyFlow(at, f, got)
		} else if got.Policy != nil {
			err = fmt.Errorf("%+v, want none", *got.Policy)
		}
		if err != nil {
			return fmt.Errorf("policy of %q: %w", at.Group, err)
		}
	}
	return nil
}

func (h *harness) verifyFlow(at flowRef, f *mFlow, got admin.FlowStatus) error {
	if got.Policy == nil || *got.Policy != f.policy {
		return fmt.Errorf("%+v, want %+v", got.Policy, f.policy)
	}
	verifyUse := func(leased, tokens int, b mBucket, counts func(string) bool) error {
		want := 0
		if g := h.m.group(at.Queue, at.Group); g != nil {
			want = h.m.leased(g, counts)
		}
		if least, most := b.whole(); leased != want || most < noLimit && (tokens < least || tokens > most) {
			return fmt.Errorf("%d leased and %d tokens, want %d and %d to %d", leased, tokens, want, least, most)
		}
		return nil
	}
	keys, _, err := h.b.Admin.FlowKeys(h.ctx, at.target(), nil, 1000)
	if err == nil {
		err = verifyUse(got.Leased, got.Tokens, f.groupBucket(h.m.now), anyKey)
	}
	if err != nil {
		return err
	}
	unlisted := maps.Clone(f.keys)
	for _, k := range keys {
		want := h.m.storedKey(f, k.Name)
		if k.Override != want.override || max(k.PausedUntil-want.pausedUntil, want.pausedUntil-k.PausedUntil) > millisecond {
			return fmt.Errorf("key %+v, want %+v", k, want)
		}
		if err := verifyUse(k.Leased, k.Tokens, f.keyBucket(k.Name, h.m.now), func(key string) bool { return key == k.Name }); err != nil {
			return fmt.Errorf("key %q: %w", k.Name, err)
		}
		delete(unlisted, k.Name)
	}
	for key := range unlisted {
		if want := h.m.storedKey(f, key); want != (mFlowKey{}) {
			return fmt.Errorf("key %q is not listed, want %+v", key, want)
		}
	}
	return nil
}

// flowPartNames are the partitions of a sequence with flow policies, and flowKeyNames their keys under any separator.
var (
	flowPartNames = []string{"a/1", "a/2", "a/3", "b/1", "b", ""}
	flowKeyNames  = []string{"a", "a", "a", "b", "b", "a/1", state.DefaultPartition}
)

// flows lists the policies that exist.
func (g *gen) flows() (all []flowRef) {
	for _, name := range g.h.m.names() {
		for _, group := range slices.Sorted(maps.Keys(g.h.m.queues[name].flows)) {
			all = append(all, flowRef{name, group})
		}
	}
	return all
}

// flow makes a command that changes a policy or a key.
func (g *gen) flow() op {
	at, all := flowRef{pick(g.Rand, g.queues...), g.group()}, g.flows()
	n := g.IntN(20)
	if len(all) == 0 && n > 0 || n >= 14 {
		return flowOp{at, g.policy(at)}
	}
	if n > 0 { // otherwise there may be no policy
		at = pick(g.Rand, all...)
	}
	switch key := pick(g.Rand, flowKeyNames...); {
	case g.oneIn(12):
		return flowOp{At: at}
	case g.oneIn(2):
		return keyOp{At: at, Key: key, Seconds: pick(g.Rand, int64(-1), -1, 0, 2, 10, 60)}
	default:
		override := state.KeyLimits{Concurrency: pick(g.Rand, int64(0), 0, state.Lifted, 1, 2), Weight: pick(g.Rand, int64(0), 0, 3)}
		override.Rate = pick(g.Rand, state.FlowRate{}, state.FlowRate{Messages: state.Lifted}, g.rate())
		return keyOp{At: at, Key: key, Override: &override}
	}
}

// policy makes a new policy, or changes one field of an existing one, so that the buckets stay known.
func (g *gen) policy(at flowRef) *state.FlowPolicy {
	var p state.FlowPolicy
	changes := []func(){
		func() { p.KeySeparator = pick(g.Rand, "/", "/", "/", "", "/1") },
		func() { p.Concurrency = pick(g.Rand, int64(0), 0, 1, 2, 3) },
		func() { p.Rate = pick(g.Rand, state.FlowRate{}, g.rate()) },
		func() { p.PerKey.Concurrency = pick(g.Rand, int64(0), 1, 2) },
		func() { p.PerKey.Rate = pick(g.Rand, state.FlowRate{}, g.rate()) },
		func() { p.PerKey.Weight = pick(g.Rand, int64(0), 2) },
	}
	if q := g.h.m.queues[at.Queue]; q != nil && q.flows[at.Group] != nil {
		p, changes = q.flows[at.Group].policy, []func(){pick(g.Rand, changes...)}
	}
	for _, change := range changes {
		change()
	}
	return &p
}

func (g *gen) rate() state.FlowRate {
	return state.FlowRate{Messages: pick(g.Rand, int64(1), 2), PerSeconds: pick(g.Rand, int64(1), 5, 60), Burst: pick(g.Rand, int64(1), 2, 3, 6)}
}
