//go:build linux

package crash

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/fusedisk"
)

// priorityQueue has priorities, and files its expired messages.
const priorityQueue = "terms"

// withOptions returns a message whose transaction id says its priority and its lifetime.
func withOptions(queue, part, name string, priority, ttlSeconds int) item {
	return item{queue, part, fmt.Sprintf("terms-%d-%d-%s", priority, ttlSeconds, name)}
}

// optionsOf returns the options that a transaction id says, if it is from withOptions.
func optionsOf(txn string) (t produce.MessageOptions) {
	if _, err := fmt.Sscanf(txn, "terms-%d-%d-", &t.Priority, &t.TTLSeconds); err != nil {
		return produce.MessageOptions{}
	}
	return t
}

// TestPowerCutWhileMessagesHaveTerms has a script of its own, in which a spooled message is the first that has
// options.
func TestPowerCutWhileMessagesHaveTerms(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	for i, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { cutEverywhere(t, m, mode.sync, writerOf(i), useOptions) })
	}
}

// useOptions leaves priorities in a checkpoint, in the log after it and in both, and passes expired messages that are
// on disk and in memory.
func useOptions(s *session) {
	s.do(call{Op: "spool", On: true})
	s.do(call{Op: "push", Items: []item{withOptions(spooledQueue, "p", "spooled", 0, distant)}})
	s.do(call{Op: "spool", On: false})
	s.do(call{Op: "drain"})
	s.do(call{Op: "configure", Queue: priorityQueue})
	s.do(call{Op: "push", Items: []item{
		withOptions(priorityQueue, "late", "a", 0, 1), withOptions(priorityQueue, "late", "b", 1, 1), withOptions(priorityQueue, "raised", "c", 2, 0),
		withOptions(priorityQueue, "middle", "d", 5, distant), {priorityQueue, "top", "e"}, withOptions(priorityQueue, "top", "f", 9, 0),
	}})
	s.checkpoint()
	s.do(call{Op: "push", Items: []item{
		withOptions(priorityQueue, "late", "g", 0, 1), {priorityQueue, "late", "h"}, withOptions(priorityQueue,
			"raised", "i", 7, 0),
	}})
	s.advance(2)
	if got := s.do(call{Op: "pass-expired"}).N; got != 3 {
		s.t.Errorf("the pop begins at offset %d, want 3", got)
	}
	s.checkpoint()
	s.do(call{Op: "close"})
}

// passExpired pops the partition with the expired messages, and reports the offset at which it begins.
func (r *rig) passExpired(ctx context.Context, out *reply) error {
	res, err := r.b.Consumer.Pop(ctx, consume.PopRequest{Tenant: state.DefaultTenant, Queue: priorityQueue, Pinned: true, Partition: "late", LeaseSeconds: 10})
	if err == nil && len(res.Messages) > 0 {
		out.N = int64(res.Messages[0].Offset)
	}
	return err
}

// checkMessageOptions checks that each message has kept its options.
func (c *checker) checkMessageOptions() {
	for p, s := range c.stored {
		for _, m := range s.at {
			got := produce.MessageOptions{Priority: int32(m.Priority), TTLSeconds: int32(m.TTLSeconds)}
			if got != optionsOf(string(m.TxnID)) {
				c.fail("%v: %s has the terms %+v", p, m.TxnID, got)
			}
		}
	}
}

// checkUrgentAndExpired empties priorityQueue. The most urgent partition must come first (FL37, FL39), and each message
// must either be delivered or, if it has expired, be a dead letter once (FL43, FL45).
func (c *checker) checkUrgentAndExpired() {
	var want, got []string
	priorities := map[string]uint8{}
	for p, s := range c.stored {
		for _, m := range s.at {
			switch {
			case p.queue != priorityQueue:
			case m.TTLSeconds == 1:
				want = append(want, "expired "+string(m.TxnID))
			default:
				want, priorities[p.part] = append(want, string(m.TxnID)), max(priorities[p.part], m.Priority)
			}
		}
	}
	if len(want) == 0 {
		return
	}
	ctx, queue := context.Background(), priorityQueue
	for before := uint8(state.MaxPriority); ; {
		res, err := c.r.b.Consumer.Pop(ctx,
			consume.PopRequest{Tenant: state.DefaultTenant, Queue: queue, AutoAck: true})
		if !c.must("pop", err) || len(res.Messages) == 0 {
			break
		}
		for _, m := range res.Messages {
			if got = append(got, string(m.TxnID)); priorities[m.Partition] > before {
				c.fail("%s with priority %d is served after one with %d", m.Partition, priorities[m.Partition], before)
			}
			before = priorities[m.Partition]
		}
	}
	page, err := c.r.b.DeadLetters.DeadLetters(ctx,
		deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: &queue, Limit: 100})
	c.must("letters", err)
	for _, l := range page.Letters {
		got = append(got, l.Error+" "+string(l.TxnID))
	}
	slices.Sort(want)
	if slices.Sort(got); !slices.Equal(got, want) {
		c.fail("%s has given %q, want %q", queue, got, want)
	}
}
