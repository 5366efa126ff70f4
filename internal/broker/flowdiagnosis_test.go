package broker

import (
	"fmt"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/inspect"
	"queend/internal/state"
)

func (r *rig) wantWorkable(want int) {
	r.Helper()
	assert.Equal(r.T, r.b.Inspect.Gauges()[0].Groups[0].Workable, want)
}

func (r *rig) wantGroupStatus(want string) {
	r.Helper()
	report, err := r.b.Inspect.Backlog(r.Context(),
		inspect.BacklogQuery{Tenant: state.DefaultTenant, Queue: new("q"), Limit: 1})
	r.must(err)
	assert.Equal(r.T, report.Queues[0].Status.String(), want)
}

func TestFL33_AKeyWithoutTokensIsHeldUntilTheNextOne(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 1, PerSeconds: 600}}})
	r.pushKey("a", 3)
	r.pop(1).ack("a=completed")
	next := r.now + 10*state.Minute
	r.pass(5 * state.Minute)
	r.wantStandings(inspect.GroupPartitionsQuery{State: "rate_limited"}, "a/1:1:rate_limited a/2:1:rate_limited")
	f := r.wantFindings("", "rate_limited:notice",
		`Key "a" is held by its rate of 1 message in 600 seconds for another 5 minutes`)
	assert.Assert(t, *f.Key == "a" && f.Messages == 2 && f.Until > next-state.Millisecond && f.Until < next+state.Millisecond, "%+v", f)
	r.wantGroupStatus("flowing")

	r.pass(5*state.Minute - state.Second)
	r.pop(1).limited()
	r.pass(2 * state.Second) // the messages are old, but the worker has had only a second to take one
	r.wantStandings(inspect.GroupPartitionsQuery{State: "ready"}, "a/1:1:ready a/2:1:ready")
	r.wantFindings("", "rate_limited:notice", `Key "a" was held by its rate of 1 message in 600 seconds a moment ago, and is free now. 2 messages`)
	r.wantGroupStatus("flowing")
	r.pass(2 * state.Minute)
	r.wantFindings("", "no_worker:problem", "")
}

func TestFL33_TheFindingSaysWhoseLimitHoldsAKey(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Concurrency: 2, PerKey: state.KeyLimits{Concurrency: 1}})
	r.pushKey("a", 2)
	r.register()
	r.pass(5 * state.Minute)
	r.pop(1).want("a")
	r.wantFindings("", "concurrency_limited:notice", `"a" is held by its concurrency of 1 until a lease ends. 1 message in 1 partition is`)
	r.wantGroupStatus("flowing")
	r.overrideKey("a", state.KeyLimits{Concurrency: state.Lifted})
	r.pop(1).want("a")
	r.pushKey("b", 1)
	r.pushKey("c", 1)
	r.wantFindings("", "concurrency_limited:notice", "the group's concurrency of 2 until a lease ends. 2 messages in 2 partitions are")
}

func TestFL33_ManyPausedKeysMakeOneFinding(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{})
	r.register()
	for i := range 50 {
		r.pauseKey(fmt.Sprint("k", i), 0)
		r.pushKey(fmt.Sprint("k", i), 1)
	}
	r.pass(state.Hour)
	f := r.wantFindings("", "key_paused:problem", `Key "k0" is paused until somebody resumes it. 50 messages`)
	assert.Assert(t, f.Until == 0 && !strings.Contains(f.Summary, "k1"))
}

func TestFL34_WorkablePartitionsFollowTheLimits(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{PerKey: state.KeyLimits{Concurrency: 3}})
	r.register()
	r.pushKey("a", 7)
	r.pushKey("b", 2)
	r.wantWorkable(5)
	r.pop(1).want("a")
	r.wantWorkable(5)
	r.pauseKey("a", 30)
	r.wantWorkable(3)
	r.pass(31 * state.Second)
	r.wantWorkable(5)
	r.setFlow(state.FlowPolicy{Concurrency: 4})
	r.wantWorkable(4)
	_, err := r.b.Admin.DeleteFlow(r.Context(), ofQueueMode)
	r.must(err)
	r.wantWorkable(9)
}

func TestFL34_TokensAddWorkablePartitionsWithoutAnEvent(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 1, Burst: 4}}})
	r.register()
	r.pushKey("a", 9)
	r.reopen()
	for _, want := range []int{0, 1, 2, 3, 4, 4} {
		r.wantWorkable(want)
		r.pass(state.Second + state.Millisecond)
	}
}

func TestFL33_TheGroupsRateHoldsEveryKey(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{
		Rate: state.FlowRate{Messages: 1}, PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 50}},
	})
	r.pushKey("a", 1)
	r.pushKey("b", 2)
	r.pop(9).want("a").ack("a=completed")
	r.wantFindings("", "rate_limited:notice", `Delivery is held by the group's rate of 1 message a second for another`)
	r.wantWorkable(0)
	r.pass(2 * state.Second)
	r.wantFindings("", "rate_limited:notice", `the group's rate of 1 message a second a moment ago`)
	r.wantWorkable(1)
}

func TestFL33_OfTwoEmptyBucketsTheOneThatFillsLastIsNamed(t *testing.T) {
	fast, slow := state.FlowRate{Messages: 1}, state.FlowRate{Messages: 100, PerSeconds: 3600}
	for want, policy := range map[string]state.FlowPolicy{
		"Delivery is held by the group's rate of 100 messages": {Rate: slow, PerKey: state.KeyLimits{Rate: fast}},
		`Key "a" is held by its rate of 100 messages`:          {Rate: fast, PerKey: state.KeyLimits{Rate: slow}},
	} {
		t.Run(want, func(t *testing.T) {
			r := newFlowRig(t, policy)
			r.pushKey("a", 2)
			r.pushKey("b", 1)
			r.pop(1).want("a").ack("a=completed")
			assert.Assert(t, !strings.Contains(r.wantFindings("", "rate_limited:notice", "").Summary, "restart"))
			r.reopen()
			f := r.wantFindings("", "rate_limited:notice", want)
			assert.Assert(t, strings.Contains(f.Summary, "for another 36 seconds"), f.Summary)
			assert.Assert(t, strings.Contains(f.Summary, "after a restart"), f.Summary)
			byKey := policy.Rate == fast
			assert.Equal(t, f.Key != nil, byKey)
			assert.Equal(t, strings.Contains(f.Summary, "of this and other keys"), byKey)
		})
	}
}

func TestFL33_APlaceThatHasJustBecomeFreeDoesNotMeanThatWorkersAreBehind(t *testing.T) {
	for whose, policy := range map[string]state.FlowPolicy{"its": {PerKey: state.KeyLimits{Concurrency: 1}}, "the group's": {Concurrency: 1}} {
		t.Run(whose, func(t *testing.T) {
			r := newFlowRig(t, policy)
			r.pushKey("a", 3)
			r.register()
			r.pass(5 * state.Minute)
			job := r.pop(1).want("a")
			r.pass(20 * state.Second)
			job.ack("a=completed")
			r.wantFindings("", "concurrency_limited:notice", whose+" concurrency of 1")
			r.wantGroupStatus("flowing")
			r.pass(11 * state.Second)
			r.wantGroupStatus("no_worker")
			r.pass(state.Minute)
			r.register() // a pop that leaves the place free
			r.wantFindings("", "partition_not_polled:problem", "")
		})
	}
}

func TestFL33_TheWaitForAWorkerCountsFromTheEndOfAPause(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"by itself":        func(r *rig) { r.pass(2 * state.Second) },
		"before its timer": func(r *rig) { r.later(2 * state.Second) },
		"resumed": func(r *rig) {
			_, err := r.b.Admin.ResumeKey(r.Context(), ofQueueMode, "a")
			r.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFlowRig(t, state.FlowPolicy{})
			r.pushKey("a", 3)
			r.pauseKey("a", 300)
			r.pass(299 * state.Second)
			r.pop(1).limited()
			end(r)
			r.wantFindings("", "healthy:ok", "3 messages left")
			r.wantGroupStatus("flowing")
			r.pass(state.Minute + state.Second)
			r.pop(1).ack("a=completed")
			r.wantFindings("", "workers_behind:problem", "")
		})
	}
}
