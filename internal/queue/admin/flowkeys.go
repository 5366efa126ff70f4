package admin

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"runtime"
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

var errTooManyKeys = engine.Refuse(engine.CodeTooManyOverrides, "a flow policy may have 100000 keys with an override or a pause")

// keyStep is how many keys one hold of the lock lists or changes.
const keyStep = 4096

// FlowKey is one key of a flow policy at one moment. Its times are steady.
type FlowKey struct {
	Name string
	state.FlowKey
	delivery.KeyStatus // Ready counts jobs and ordered partitions
	HasRate            bool
	Unchanged          bool // the request that returns the key has had no effect
}

// FlowKey returns one key, whether or not it is active.
func (svc *Service) FlowKey(ctx context.Context, at FlowTarget, key string) (out FlowKey, err error) {
	err = svc.withFlow(ctx, at, func(f *state.Flow) error {
		svc.engine.CatchUp()
		out = svc.describeKey(f, key)
		return cmp.Or(checkKey(f, key), at.If.checkOverride(f, key))
	})
	return out, err
}

// OverrideKey replaces the override of a key. Zero values come from the policy, so the zero override removes it.
func (svc *Service) OverrideKey(ctx context.Context, at FlowTarget, key string, override state.KeyLimits) (FlowKey, error) {
	if err := completeOverride(&override); err != nil {
		return FlowKey{}, err
	}
	return svc.changeKey(ctx, at, key, func(k *state.FlowKey, _ int64) { k.Override = override })
}

// completeOverride is CompleteLimits for limits that may be lifted.
func completeOverride(override *state.KeyLimits) error {
	checked := *override
	if override.Concurrency == state.Lifted {
		checked.Concurrency = 0
	}
	if override.Rate == (state.FlowRate{Messages: state.Lifted}) {
		checked.Rate = state.FlowRate{}
	}
	if err := CompleteLimits("", &checked); err != nil {
		return err
	}
	override.Rate = cmp.Or(checked.Rate, override.Rate)
	return nil
}

// PauseKey stops the deliveries of a key for some seconds, or until ResumeKey if seconds is 0. It never shortens
// an earlier pause, because several workers may have been told to slow down (FL31).
func (svc *Service) PauseKey(ctx context.Context, at FlowTarget, key string, seconds int64) (FlowKey, error) {
	return svc.changeKey(ctx, at, key, func(k *state.FlowKey, now int64) {
		k.PausedUntil = max(k.PausedUntil, pauseEnd(now, seconds))
	})
}

// ResumeKey ends the pause of a key.
func (svc *Service) ResumeKey(ctx context.Context, at FlowTarget, key string) (FlowKey, error) {
	return svc.changeKey(ctx, at, key, func(k *state.FlowKey, _ int64) { k.PausedUntil = 0 })
}

func (svc *Service) changeKey(ctx context.Context, at FlowTarget, key string, change func(k *state.FlowKey, now int64)) (out FlowKey, err error) {
	err = svc.withFlow(ctx, at, func(f *state.Flow) error {
		if err := cmp.Or(checkKey(f, key), at.If.checkOverride(f, key)); err != nil {
			return err
		}
		before := svc.describeKey(f, key).FlowKey
		rec, next := svc.engine.Begin(), f.Key(key)
		change(&next, rec.Timestamp)
		if next != f.Key(key) {
			if f.Key(key) == (state.FlowKey{}) && f.KeyCount() >= state.MaxFlowKeys {
				return errTooManyKeys
			}
			if next.Override != f.Key(key).Override {
				delivery.OfFlow(f).OverriddenAt = rec.Timestamp
			}
			rec.Add(&state.FlowKeySet{FlowRef: f.Ref(), Key: key, FlowKey: next})
			svc.engine.Commit(rec)
		}
		out = svc.describeKey(f, key)
		out.Unchanged = out.FlowKey == before
		return nil
	})
	return out, err
}

// checkKey refuses a key that no partition can have. One that is stored from before a change of the separator
// can still be removed.
func checkKey(f *state.Flow, key string) error {
	if f.Policy.KeyOf(key) != key && f.Key(key) == (state.FlowKey{}) {
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("a key ends before the keySeparator %q, so it cannot contain it", f.Policy.KeySeparator))
	}
	return engine.CheckNames(f.Queue.Name, key, "")
}

func (svc *Service) describeKey(f *state.Flow, name string) FlowKey {
	now := svc.engine.Now()
	k := FlowKey{
		Name: name, FlowKey: f.Key(name), KeyStatus: delivery.SchedulerOf(f).Status(name, now),
		HasRate: f.RulesOf(name).Rate != nil,
	}
	if k.PausedUntil <= now {
		k.PausedUntil = 0
	}
	if f.Queue.Options.Parallel {
		svc.countReadyJobs(f, &k, now)
	}
	return k
}

// countReadyJobs counts each ready job of a key in place of its partition, in up to keyStep partitions.
func (svc *Service) countReadyJobs(f *state.Flow, k *FlowKey, now int64) {
	g, left := f.Queue.Groups[f.Group], keyStep
	for p := range delivery.SchedulerOf(f).ReadyOf(k.Name) {
		if pos, _ := delivery.PositionOf(nil, g, p); pos.Cursor.Parallel(p) {
			early, _ := svc.delivery.EarlyJobs(nil, pos, g, p, now)
			k.Ready += int(pos.CountJobs(g, p, now).Ready-early) - 1
		}
		left--
		if left == 0 {
			return
		}
	}
}

// FlowKeys returns the first keys after a name, which may be nil, that are active or have an override or a pause.
// Like other listings, it is no snapshot.
func (svc *Service) FlowKeys(ctx context.Context, at FlowTarget, after *string, limit int) (keys []FlowKey, more bool, err error) {
	first := ""
	if after != nil {
		first = *after + "\x00"
	}
	err = svc.withFlow(ctx, at, func(f *state.Flow) error {
		svc.engine.CatchUp()
		names := svc.firstNames(f.KeysFrom(first, limit+1), delivery.SchedulerOf(f).Keys(), first, limit+1)
		counted := 0
		for _, name := range names[:min(len(names), limit)] {
			if f.Queue.Flows[f.Group] != f {
				return nil // it was deleted meanwhile
			}
			k := svc.describeKey(f, name)
			keys, counted = append(keys, k), counted+k.Ready
			if counted >= keyStep {
				counted = 0
				svc.engine.Unlocked(runtime.Gosched)
			}
		}
		more = len(names) > limit
		return nil
	})
	return keys, more, err
}

// firstNames adds to names those of more from first on, and returns the lowest n. The caller holds the lock, which
// is released in between.
func (svc *Service) firstNames(names []string, more iter.Seq[string], first string, n int) []string {
	reduce := func() {
		slices.Sort(names)
		names = slices.Compact(names)
		names = names[:min(len(names), n)]
	}
	visited := 0
	for name := range more {
		if name >= first {
			names = append(names, name)
		}
		if visited++; visited%keyStep == 0 {
			svc.engine.Unlocked(reduce)
		}
	}
	svc.engine.Unlocked(reduce)
	return names
}

// ForgetEndedPauses removes up to keyStep ended pauses of each policy, which only frees memory (FL32).
func (svc *Service) ForgetEndedPauses() {
	if !svc.engine.Plans() {
		return
	}
	var due []*state.Flow
	svc.engine.LockedFor(engine.TaskSweep, func() {
		now := svc.engine.Now()
		due = svc.flowsWhere(func(f *state.Flow) bool { return len(f.EndedPauses(now, 1)) > 0 })
	})
	for _, f := range due {
		svc.engine.LockedFor(engine.TaskSweep, func() { svc.forgetEndedPauses(f) })
	}
}

func (svc *Service) forgetEndedPauses(f *state.Flow) {
	if f.Queue.Flows[f.Group] != f {
		return
	}
	rec := svc.engine.Begin()
	for _, name := range f.EndedPauses(rec.Timestamp, keyStep) {
		rec.Add(&state.FlowKeySet{FlowRef: f.Ref(), Key: name, FlowKey: state.FlowKey{Override: f.Key(name).Override}})
	}
	svc.engine.Commit(rec)
}

// withFlow is withQueue for a request that needs a policy.
func (svc *Service) withFlow(ctx context.Context, at FlowTarget, do func(*state.Flow) error) error {
	return svc.withQueue(ctx, at, func(q *state.Queue, group string) error {
		if q.Flows[group] == nil {
			return noFlowPolicy(q, group)
		}
		return do(q.Flows[group])
	})
}

func noFlowPolicy(q *state.Queue, group string) error {
	return engine.Refuse(engine.CodeNoFlowPolicy, fmt.Sprintf("group %.200q has no flow policy on queue %q", group, q.Name))
}
