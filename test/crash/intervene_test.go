//go:build linux

package crash

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// intervene carries out a pause (or a resume, without On), a skip of the message of one ack, or a
// purge.
func (r *rig) intervene(ctx context.Context, c *call) (err error) {
	tenant := state.DefaultTenant
	switch {
	case c.Op == "pause" && c.On:
		_, err = r.b.Admin.Pause(ctx, admin.FlowTarget{Tenant: tenant, Queue: c.Queue, Group: c.Group}, 0)
	case c.Op == "pause":
		_, err = r.b.Admin.Resume(ctx, admin.FlowTarget{Tenant: tenant, Queue: c.Queue, Group: c.Group})
	case c.Op == "skip":
		a := c.Acks[0]
		_, err = r.b.Admin.Skip(ctx, admin.SkipRequest{
			Tenant: tenant, Queue: a.Queue, Group: c.Group, Partition: a.Part, Offset: new(queend.Offset(a.Offset)), DeadLetter: true,
		})
	case c.Op == "purge":
		req := admin.PurgeRequest{Tenant: tenant, Queue: c.Queue}
		if c.Name != "" {
			req.Partition = &c.Name
		}
		_, err = r.b.Admin.Purge(ctx, req)
	default:
		err = fmt.Errorf("unknown call %q", c.Op)
	}
	return err
}

// intervene is the part of the script in which an operator pauses or resumes, skips and purges.
func (s *session) intervene(txn string, pause bool) {
	s.do(call{Op: "pop", Queue: pausedQueue, Group: "g", Batch: 1})
	s.do(call{Op: "pause", Queue: pausedQueue, Group: "g", On: pause})

	s.do(call{Op: "push", Items: []item{{"stuck", "p", txn}}})
	if got := s.do(call{Op: "pop", Queue: "stuck", Group: "g", Batch: 1}); len(got.Messages) > 0 {
		s.do(call{Op: "skip", Group: "g", Acks: acks(got, consume.DLQ)})
	}
	if got := s.do(call{Op: "push", Items: []item{{retainedQueue, "p", txn}}}); len(got.Pushed) > 0 {
		s.do(call{Op: "purge", Queue: retainedQueue, N: got.Pushed[0].Offset + 1})
	}
}

// checkInterventions checks pauses, purges and replays to one group.
func (c *checker) checkInterventions() {
	if s := c.stored[partitionKey{retainedQueue, "p"}]; c.purged > 0 && s.start < c.purged {
		c.fail("%s begins at %d and was purged up to %d", retainedQueue, s.start, c.purged)
	}
	target := admin.FlowTarget{Tenant: state.DefaultTenant, Queue: pausedQueue, Group: "g"}
	paused, err := c.r.b.Admin.Resume(context.Background(), target)
	if refusal := (*engine.Refusal)(nil); err != nil && (!errors.As(err, &refusal) || refusal.Code != engine.CodeNotFound) {
		c.fail("resume: %v", err)
	}
	if !slices.Contains(c.paused, paused) {
		c.fail("the group is paused: %v, possible: %v", paused, c.paused)
	}
	strangers := map[string][]message{}
	for _, e := range c.replays {
		it, txn := e.Items[0], replayed+e.Of
		again := slices.ContainsFunc(c.replays, func(other *event) bool { return other.Of == e.Of && !other.On })
		if _, stored := c.stored[partitionKey{it.Queue, it.Part}].byID[txn]; !stored || again {
			continue
		}
		if strangers[it.Queue] == nil {
			strangers[it.Queue] = c.popAll(it.Queue, "stranger")
		}
		if slices.ContainsFunc(strangers[it.Queue], func(m message) bool { return m.Txn == txn }) {
			c.fail("%s was replayed to one group and reaches another", txn)
		}
	}
}

// popAll consumes a queue as a group.
func (c *checker) popAll(queue, group string) (all []message) {
	for {
		got := c.call(call{Op: "pop", Queue: queue, Group: group, Batch: 1 << 20, Auto: true}).Messages
		if len(got) == 0 {
			return all
		}
		all = append(all, got...)
	}
}
