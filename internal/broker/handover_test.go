package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// pollOnce makes the single attempt of a member's event loop.
func (r *rig) pollOnce(req consume.PopRequest) (*consume.PopResult, error) {
	r.Helper()
	poll, err := r.b.Consumer.BeginPoll(&req, func() {})
	r.must(err)
	poll.Once()
	res, _, err := r.b.Consumer.PollInBatch(new(consume.Batch), poll)
	return res, err
}

// popAsMember pops as the event loop of a cluster's member does: it tries once, and leaves a pop that must wait to a
// goroutine.
func (r *rig) popAsMember(req consume.PopRequest) (res *consume.PopResult, handedOver bool) {
	r.Helper()
	res, err := r.pollOnce(req)
	handedOver = err == engine.ErrMustWait
	if handedOver {
		res, err = r.b.Consumer.Pop(r.Context(), req)
	}
	r.must(err)
	return res, handedOver
}

// A partition that lost its place with each such pop would wait for as long as the next one has a backlog.
func TestAPopThatIsHandedOverLeavesEveryTurnAsItWas(t *testing.T) {
	t.Parallel()
	policy := state.FlowPolicy{Rate: state.FlowRate{Messages: 99, PerSeconds: 1}}
	discover := func(_ *rig, q *consume.PopRequest) { q.Discovery, q.Namespace = true, "n" }
	for name, prepare := range map[string]func(*rig, *consume.PopRequest){
		"plain":      func(*rig, *consume.PopRequest) {},
		"priorities": func(r *rig, _ *consume.PopRequest) { r.options(func(o *state.Options) { o.Priorities = true }) },
		"jobs":       func(r *rig, _ *consume.PopRequest) { r.options(func(o *state.Options) { o.Parallel = true }) },
		"policy":     func(r *rig, _ *consume.PopRequest) { r.setFlow(policy) },
		"discovery":  discover,
		"by priority": func(r *rig, q *consume.PopRequest) {
			discover(r, q)
			q.ByPriority = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			req := consume.PopRequest{
				Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Partitions: 1, Mode: "all", AutoAck: true,
			}
			r.options(func(*state.Options) {})
			prepare(r, &req)
			for _, part := range []string{"a", "b"} {
				queue := "q"
				if req.Discovery {
					queue = "n." + part
				}
				r.pushTo(queue, part+"/~", series(part, 6)...) // a flow key, and in a parallel queue a pool
			}
			r.reopen() // so that a pop needs the disk
			r.pass(state.Second)
			order, handovers := "", 0
			for range 6 {
				res, handedOver := r.popAsMember(req)
				assert.Equal(t, len(res.Messages), 1)
				order += string(res.Messages[0].TxnID[:1])
				if handedOver {
					handovers++
				}
			}
			assert.Assert(t, handovers > 1, "%d pops were handed over", handovers)
			assert.Assert(t, order == "ababab" || order == "bababa", order)
		})
	}
}

func TestAPinnedPopThatIsHandedOverMovesNoPartitionForward(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, part := range []string{"a", "b", "c"} {
		r.pushTo("q", part, part+"1", part+"2")
	}
	r.reopen()
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Mode: "all", AutoAck: true}
	req.Pinned, req.Partition = true, "c"
	_, handedOver := r.popAsMember(req)
	assert.Assert(t, handedOver)
	assert.Equal(t, r.drainOneByOne(1), "a1")
}
