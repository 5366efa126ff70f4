package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/service/consume"
)

// popAsMember pops as the event loop of a cluster's member does: it tries once, and leaves a pop that must wait to a
// goroutine.
func (r *rig) popAsMember(req PopRequest) (res *PopResult, handedOver bool) {
	r.Helper()
	poll, err := r.b.consumer.BeginPoll(new(req), func() {})
	r.must(err)
	poll.Once()
	res, _, err = r.b.consumer.PollInBatch(new(consume.Batch), poll)
	handedOver = err == ErrMustWait
	if handedOver {
		res, err = r.b.Pop(r.Context(), req)
	}
	r.must(err)
	return res, handedOver
}

// A partition that lost its place with each such pop would wait for as long as the next one has a backlog.
func TestAPopThatIsHandedOverLeavesEveryTurnAsItWas(t *testing.T) {
	t.Parallel()
	discover := func(_ *rig, q *PopRequest) { q.Discovery, q.Namespace = true, "n" }
	for name, prepare := range map[string]func(*rig, *PopRequest){
		"plain":      func(*rig, *PopRequest) {},
		"priorities": func(r *rig, _ *PopRequest) { r.options(func(o *Options) { o.Priorities = true }) },
		"jobs":       func(r *rig, _ *PopRequest) { r.options(func(o *Options) { o.Parallel = true }) },
		"policy":     func(r *rig, _ *PopRequest) { r.setFlow(FlowPolicy{Rate: FlowRate{Messages: 99, PerSeconds: 1}}) },
		"discovery":  discover,
		"by priority": func(r *rig, q *PopRequest) {
			discover(r, q)
			q.ByPriority = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			req := PopRequest{Tenant: DefaultTenant, Queue: "q", Batch: 1, Partitions: 1, Mode: "all", AutoAck: true}
			r.options(func(*Options) {})
			prepare(r, &req)
			for _, part := range []string{"a", "b"} {
				queue := "q"
				if req.Discovery {
					queue = "n." + part
				}
				r.pushTo(queue, part, series(part, 6)...)
			}
			r.reopen() // so that a pop needs the disk
			r.pass(Second)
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
