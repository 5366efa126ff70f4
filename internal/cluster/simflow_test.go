package cluster

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/limits"
)

// simLimited is a group whose policy never changes, so that all its claims can be checked. Its bursts are more than
// the buckets gain during an election.
var (
	simLimited = admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "limited"}
	simPolicy  = state.FlowPolicy{
		KeySeparator: "/", Concurrency: 3, Rate: state.FlowRate{Messages: 2, PerSeconds: 1, Burst: 10},
		PerKey: state.KeyLimits{Concurrency: 2, Rate: state.FlowRate{Messages: 3, PerSeconds: 2, Burst: 7}},
	}
	simLimitedPartitions = []string{"a/1", "a/2", "a/3", "b/1", "b/2"}
)

func (s *sim) createLimitedQueue() {
	s.check(s.configure(simLimited.Queue) == simDone, "%s cannot be created", simLimited.Queue)
	s.mustRequest("set a policy", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Admin.SetFlow(ctx, simLimited, simPolicy)
		return err
	})
}

// checkLimits checks the claims of that group in true time (FL20, FL24).
func (s *sim) checkLimits() {
	of := func(concurrency int64, r state.FlowRate) limits.Limits {
		fastest := float64(r.Messages) / float64(r.PerSeconds) * (1 + simMaxDrift)
		return limits.Limits{Concurrency: int(concurrency), Burst: int(r.Burst), PerSecond: fastest}
	}
	err := cmp.Or(of(simPolicy.Concurrency, simPolicy.Rate).Check(s.claims),
		of(simPolicy.PerKey.Concurrency, simPolicy.PerKey.Rate).CheckEachKey(s.claims))
	s.check(err == nil, "%v", err)
}

// popLimited pushes a job to each partition of that queue, and pops. It returns the messages and their index in
// s.claims, or nil.
func (s *sim) popLimited(send simSender, batch int, seconds int64) (_ *consume.PopResult, index int) {
	var jobs []produce.PushItem
	for _, name := range simLimitedPartitions {
		jobs = append(jobs, produce.PushItem{Queue: simLimited.Queue, Partition: name, Payload: []byte("1")})
	}
	var res *consume.PopResult
	var claim limits.Claim
	outcome := send("pop under limits", func(ctx context.Context, b *simBroker) (err error) {
		if _, err = b.replica.Producer.Push(ctx, nil, simLimited.Tenant, nil, jobs); err == nil {
			claim.Asked, claim.Until = s.now, b.process.leaseEnd(seconds)
			res, err = b.replica.Consumer.Pop(ctx, consume.PopRequest{Tenant: simLimited.Tenant, Queue: simLimited.Queue, Batch: batch, LeaseSeconds: seconds})
		}
		return err
	})
	if outcome == simDone && res.Empty == consume.EmptyLimited {
		s.reach("pops that a limit held")
	}
	if outcome != simDone || len(res.Messages) == 0 {
		return nil, 0
	}
	claim.Key, _, _ = strings.Cut(res.Messages[0].Partition, simPolicy.KeySeparator)
	claim.Messages, claim.Got = len(res.Messages), s.now
	s.claims = append(s.claims, claim)
	s.reach("claims under limits")
	return res, len(s.claims) - 1
}

// workUnderLimits is a worker of that group, which completes its batch or lets its lease expire.
func (s *sim) workUnderLimits() {
	res, claim := s.popLimited(s.request, 1+s.random.IntN(6), simPick(s, []int64{1, 2, 4}))
	if res == nil || s.chance(0.3) {
		return
	}
	s.sleep(s.between(0, time.Second))
	s.claims[claim].Until = min(s.claims[claim].Until, s.now)
	s.request("ack under limits", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Consumer.Ack(ctx, simLimited.Tenant, "", simAckItems(res, res.Messages, consume.Completed))
		return err
	})
}

// changeSidePolicy changes a flow policy on a side queue, with whose group or queue it is deleted. What becomes of
// it shows in the digests.
func (s *sim) changeSidePolicy() {
	at := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: simPick(s, simSideQueues), Group: simPick(s, simGroups)}
	kind, key, n := s.random.IntN(10), simPick(s, simOrders).name, s.random.Int64N(3)
	s.request("change a policy", func(ctx context.Context, b *simBroker) (err error) {
		switch {
		case kind < 4:
			_, err = b.replica.Admin.SetFlow(ctx, at, state.FlowPolicy{Concurrency: n, PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: n}}})
		case kind < 6:
			_, err = b.replica.Admin.OverrideKey(ctx, at, key, state.KeyLimits{Weight: n})
		case kind < 9:
			if _, err = b.replica.Admin.PauseKey(ctx, at, key, n); err == nil {
				s.reach("keys paused")
			}
		default:
			_, err = b.replica.Admin.DeleteFlow(ctx, at)
		}
		if refusal, ok := errors.AsType[*engine.Refusal](err); ok && (refusal.Code == engine.CodeNotFound || refusal.Code == engine.CodeNoFlowPolicy) {
			return b.replica.Confirm(ctx)
		}
		return err
	})
}

// The first leader grants as many leases as it may, and they outlast the election.
func TestScriptedANewLeaderKeepsToTheLimitsFL20FL24(t *testing.T) {
	script(t, func(s *sim, first *simMember, _ []*simMember) {
		s.do(s.createLimitedQueue)
		popAll := func(b *simBroker) {
			s.do(func() {
				for range 10 {
					s.popLimited(s.to(b), 3, simMaxLease)
				}
			})
		}
		popAll(first.serving())
		s.require(len(s.claims) == int(simPolicy.Concurrency), "the first leader has granted %d leases", len(s.claims))
		next := s.depose(first).serving()
		s.do(func() {
			s.requestTo(next, "read the policy", func(ctx context.Context, b *simBroker) error {
				status, err := b.replica.Admin.Flow(ctx, simLimited)
				s.check(err == nil && status.Tokens == 0, "FL25: the new leader has %d tokens (error: %v)", status.Tokens, err)
				return err
			})
		})
		s.runFor(time.Second)
		s.require(s.now < s.claims[0].Until, "the election took longer than the leases")
		popAll(next) // checkLimits finds it if that gets any
		s.runFor(2 * simMaxLease * time.Second)
		popAll(next)
		s.check(len(s.claims) == 2*int(simPolicy.Concurrency), "FL21: %d leases were granted in all", len(s.claims))
	})
}
