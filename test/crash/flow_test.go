//go:build linux

package crash

import (
	"context"
	"errors"
	"maps"
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// limited is the flow policy that the calls in this file change.
var limited = admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "limited", Group: "g"}

// useFlow is the part of the script with a flow policy. One checkpoint has the policy with its keys, and the next
// has its deletion together with a new policy of the same name.
func (s *session) useFlow() {
	s.do(call{Op: "configure", Queue: limited.Queue})
	s.do(call{Op: "flow", N: 3})
	s.do(call{Op: "override", N: 7})
	s.do(call{Op: "pause-key", On: true})
	s.do(call{Op: "flow", N: 2})
	s.checkpoint()
	s.do(call{Op: "flow"})
	s.do(call{Op: "flow", N: 1})
	s.do(call{Op: "pause-key", On: true})
	s.checkpoint()
	s.do(call{Op: "pause-key"})
	s.do(call{Op: "override", N: 9})
	s.do(call{Op: "lease"})
}

// flow sets the policy with the concurrency N or deletes it if that is 0, gives a key the weight N, pauses or resumes
// another key, or takes a lease that outlasts the test.
func (r *rig) flow(ctx context.Context, c *call) (err error) {
	switch {
	case c.Op == "flow" && c.N == 0:
		_, err = r.b.Admin.DeleteFlow(ctx, limited)
	case c.Op == "flow":
		_, err = r.b.Admin.SetFlow(ctx, limited, state.FlowPolicy{Concurrency: c.N, Rate: state.FlowRate{Messages: 1, PerSeconds: 3600, Burst: 5}})
	case c.Op == "override":
		_, err = r.b.Admin.OverrideKey(ctx, limited, "heavy", state.KeyLimits{Weight: c.N})
	case c.Op == "pause-key" && c.On:
		_, err = r.b.Admin.PauseKey(ctx, limited, "paused", distant)
	case c.Op == "pause-key":
		_, err = r.b.Admin.ResumeKey(ctx, limited, "paused")
	default:
		if _, err = r.b.Producer.Push(ctx, nil, limited.Tenant, nil,
			pushItems([]item{{limited.Queue, "p", "leased"}})); err == nil {
			_, err = r.b.Consumer.Pop(ctx, consume.PopRequest{Tenant: limited.Tenant, Queue: limited.Queue, Group: limited.Group, Mode: "all", LeaseSeconds: distant})
		}
	}
	return err
}

// flowState is what an image holds of those calls. It is zero if there is no policy.
type flowState struct {
	concurrency, weight int64
	paused              bool
	leased              int
}

// after returns the state after a call.
func (f flowState) after(c *call) flowState {
	switch {
	case c.Op == "flow" && c.N == 0:
		return flowState{}
	case c.Op == "flow":
		f.concurrency = c.N
	case f.concurrency == 0:
	case c.Op == "override":
		f.weight = c.N
	case c.Op == "pause-key":
		f.paused = c.On
	case c.Op == "lease":
		f.leased = 1
	}
	return f
}

// possibleFlows returns the states that a history allows.
func (h *history) possibleFlows() map[flowState]bool {
	possible := map[flowState]bool{{}: true}
	for _, e := range h.events {
		if e.Refused != "" {
			continue
		}
		before := slices.Collect(maps.Keys(possible))
		if e.done != never {
			clear(possible)
		}
		for _, f := range before {
			possible[f.after(&e.call)] = true
		}
	}
	return possible
}

// checkFlow checks the policy with its keys and its lease (FL14, FL20), and that its bucket is empty (FL25).
func (c *checker) checkFlow() {
	ctx, got := context.Background(), flowState{}
	status, err := c.r.b.Admin.Flow(ctx, limited)
	if refusal, ok := errors.AsType[*engine.Refusal](err); !ok || refusal.Code != engine.CodeNotFound {
		c.must("flow", err)
	}
	if status.Policy != nil {
		got = flowState{concurrency: status.Policy.Concurrency, leased: status.Leased}
		keys, _, err := c.r.b.Admin.FlowKeys(ctx, limited, nil, 10)
		c.must("flow keys", err)
		for _, k := range keys {
			got.weight, got.paused = got.weight+k.Override.Weight, got.paused || k.PausedUntil != 0
		}
		if status.Tokens != 0 {
			c.fail("a flow policy starts with %d tokens", status.Tokens)
		}
	}
	if possible := c.certain.possibleFlows(); !possible[got] {
		c.fail("the flow policy is %+v, possible: %+v", got, slices.Collect(maps.Keys(possible)))
	}
}
