package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// FlowTarget names a group on a queue, for a request about its flow policy or its pause.
type FlowTarget struct {
	Tenant       queend.ID
	Queue, Group string
	If           *Condition // about the policy, or about the override in a request for one key

	// AsWorker makes the default group stand for the one that a worker without a group joins (J12). SetFlow and Pause
	// then create a missing queue, which is a job queue if Jobs is set.
	AsWorker, Jobs bool
	Chosen         *string // receives the name of the group, unless it is nil
}

// FlowStatus is a flow policy with its use at one moment.
type FlowStatus struct {
	Policy     *state.FlowPolicy // nil if there is none; it must not be changed
	Leased     int               // the jobs and ordered partitions with a live lease
	Tokens     int               // in the group's bucket, if the policy has a rate
	Registered bool              // the group exists on the queue
	HasGroups  bool              // the queue has an active group
	Unchanged  bool              // SetFlow has found this policy in place
}

// The ranges of a policy (FL12).
const (
	maxSeparatorBytes = 8
	maxFlowLimit      = 1_000_000
	maxRateSeconds    = 3600
	maxWeight         = 1000
)

// SetFlow replaces the flow policy of a group, which need not exist. Zero values get their defaults.
func (svc *Service) SetFlow(ctx context.Context, at FlowTarget, policy state.FlowPolicy) (FlowStatus, error) {
	err := cmp.Or(engine.CheckNames(at.Queue, "", at.Group), CompleteFlow(&policy))
	if err != nil {
		return FlowStatus{}, err
	}
	var status FlowStatus
	anyGroup := func(*state.Queue, string) error { return nil } // where a queue has room, so has its first policy
	err = svc.withNewQueue(ctx, at, anyGroup, func(q *state.Queue, group string) error {
		changed := at.If.checkFlow(q, group, svc.delivery.Started)
		if err := cmp.Or(changed, svc.engine.Memory.CheckNewFlow(q, group)); err != nil {
			return err
		}
		f := q.Flows[group]
		if err := svc.engine.Memory.CheckRoomFor("a flow policy", nil); err != nil && f == nil {
			return err
		}
		if err := svc.checkSeparator(f, &policy); err != nil {
			return err
		}
		unchanged := f != nil && *f.Policy == policy
		if !unchanged {
			rec := svc.engine.Begin()
			rec.Add(&state.FlowSet{FlowRef: state.FlowRef{Queue: q.ID, Group: group}, Policy: policy})
			svc.engine.Commit(rec)
		}
		status = svc.flowStatus(q, group)
		status.Unchanged = unchanged
		return nil
	})
	return status, err
}

// CompleteFlow checks the ranges of a policy, and fills in its defaults.
func CompleteFlow(policy *state.FlowPolicy) error {
	if len(policy.KeySeparator) > maxSeparatorBytes {
		return engine.Refuse(engine.CodeBadRequest, "keySeparator must have 1 to 8 bytes")
	}
	return cmp.Or(checkRange("concurrency", policy.Concurrency, maxFlowLimit), completeRate("rate", &policy.Rate),
		CompleteLimits("perKey.", &policy.PerKey))
}

// checkRange refuses a number that is neither 0, which stands for its default, nor within a range from 1.
func checkRange(name string, n, most int64) error {
	if n < 0 || n > most {
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("%s must be between 1 and %d", name, most))
	}
	return nil
}

// completeRate checks a rate, and fills in its defaults.
func completeRate(name string, r *state.FlowRate) error {
	err := cmp.Or(checkRange(name+".messages", r.Messages, maxFlowLimit),
		checkRange(name+".perSeconds", r.PerSeconds, maxRateSeconds), checkRange(name+".burst", r.Burst, maxFlowLimit))
	switch {
	case err != nil || *r == state.FlowRate{}:
		return err
	case r.Messages == 0:
		return engine.Refuse(engine.CodeBadRequest, name+".messages is required")
	}
	r.PerSeconds = max(r.PerSeconds, 1)
	r.Burst = cmp.Or(r.Burst, max(r.Messages/r.PerSeconds, 1))
	return nil
}

// CompleteLimits is completeRate for the limits of a key.
func CompleteLimits(prefix string, l *state.KeyLimits) error {
	return cmp.Or(checkRange(prefix+"concurrency", l.Concurrency, maxFlowLimit), completeRate(prefix+"rate", &l.Rate),
		checkRange(prefix+"weight", l.Weight, maxWeight))
}

// Flow returns the flow policy of a group.
func (svc *Service) Flow(ctx context.Context, at FlowTarget) (status FlowStatus, err error) {
	err = svc.withQueue(ctx, at, func(q *state.Queue, group string) error {
		status = svc.flowStatus(q, group)
		return at.If.checkFlow(q, group, svc.delivery.Started)
	})
	return status, err
}

// FlowGroups returns the first groups after a name that have a policy on a queue, whether or not they exist.
func (svc *Service) FlowGroups(ctx context.Context, tenant queend.ID, queue, after string, limit int) (groups []string, more bool, err error) {
	err = svc.withQueue(ctx, FlowTarget{Tenant: tenant, Queue: queue}, func(q *state.Queue, _ string) error {
		groups = svc.firstNames(nil, maps.Keys(q.Flows), after+"\x00", limit+1)
		return nil
	})
	return groups[:min(len(groups), limit)], len(groups) > limit, err
}

func (svc *Service) flowStatus(q *state.Queue, group string) FlowStatus {
	status := FlowStatus{Registered: q.Groups[group] != nil, HasGroups: q.HasActiveGroup()}
	if f := q.Flows[group]; f != nil {
		svc.engine.CatchUp()
		status.Policy, status.Leased = f.Policy, delivery.SchedulerOf(f).Leased()
		if rate := f.Policy.Rate.OrNil(); rate != nil {
			status.Tokens = delivery.OfFlow(f).Buckets.GroupTokens(rate, svc.engine.Now())
		}
	}
	return status
}

// DeleteFlow removes the flow policy of a group with its overrides and pauses, and reports whether it had one.
func (svc *Service) DeleteFlow(ctx context.Context, at FlowTarget) (existed bool, err error) {
	err = svc.withQueue(ctx, at, func(q *state.Queue, group string) error {
		if err := at.If.checkFlow(q, group, svc.delivery.Started); err != nil {
			return err
		}
		if existed = q.Flows[group] != nil; existed {
			rec := svc.engine.Begin()
			rec.Add(&state.FlowGone{FlowRef: q.Flows[group].Ref()})
			svc.engine.Commit(rec)
		}
		return nil
	})
	return existed, err
}

// planDeleteFlows removes the policies of a group, on one queue or on all in the scope of ctx, and reports
// whether it had any.
func (svc *Service) planDeleteFlows(ctx context.Context, rec *state.Record, tenant queend.ID, group string, queue *string) bool {
	flows := svc.flowsWhere(func(f *state.Flow) bool {
		q := f.Queue
		return f.Group == group && q.Tenant == tenant && (queue == nil || q.Name == *queue) && engine.ScopeOf(ctx).Allows(q.Name)
	})
	for _, f := range flows {
		rec.Add(&state.FlowGone{FlowRef: f.Ref()})
	}
	return len(flows) > 0
}

// flowsWhere returns the policies that pass a test, in a fixed order. The caller holds the lock.
func (svc *Service) flowsWhere(keep func(*state.Flow) bool) (flows []*state.Flow) {
	for f := range svc.delivery.Flows() {
		if keep(f) {
			flows = append(flows, f)
		}
	}
	slices.SortFunc(flows, func(a, b *state.Flow) int {
		return cmp.Or(state.CompareQueues(a.Queue, b.Queue), cmp.Compare(a.Group, b.Group))
	})
	return flows
}

// withQueue calls do under the lock, and returns when all that it has seen or committed is durable.
func (svc *Service) withQueue(ctx context.Context, at FlowTarget, do groupFunc) error {
	return svc.withNewQueue(ctx, at, nil, do)
}

type groupFunc func(q *state.Queue, group string) error

// withNewQueue is withQueue for a request with which a worker creates a missing queue, as its pop would, unless accept
// is nil. That sees the queue before it exists, and must refuse all that do would. A request with a condition creates
// none, because it could then be refused.
func (svc *Service) withNewQueue(ctx context.Context, at FlowTarget, accept, do groupFunc) (err error) {
	call := func(f groupFunc, q *state.Queue) (err error) {
		group := state.OrQueueMode(at.Group)
		if at.AsWorker && group == state.QueueMode {
			if group, err = svc.engine.UnnamedGroup(q); err != nil {
				return err
			}
		}
		if at.Chosen != nil {
			*at.Chosen = group
		}
		return f(q, group)
	}
	isConditional := at.If != nil && at.If.Holds != nil
	svc.engine.Locked(func() {
		if accept != nil && at.AsWorker && !isConditional {
			check := func(q *state.Queue) error { return call(accept, q) }
			err = svc.engine.EnsureQueue(at.Tenant, at.Queue, at.Jobs, check)
		}
		q, missing := svc.findQueue(at.Tenant, at.Queue)
		err = cmp.Or(err, missing)
		if err == nil {
			err = call(do, q)
		}
	})
	if err != nil {
		return err
	}
	return svc.engine.AwaitAll(ctx)
}
