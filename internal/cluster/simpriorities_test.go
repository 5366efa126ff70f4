package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"queend"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/segment"
)

// simUrgent is a queue with priorities, which files its expired messages.
const simUrgent = "urgent"

var simUrgentPartitions = []string{"u0", "u1", "u2"}

// simOptions is what the clients of that queue were told.
type simOptions struct {
	delivered, completed map[string]bool // by transaction id
	newest               int64           // the latest timestamp of a delivered message, which no broker's clock is behind
}

func (s *sim) createUrgentQueue() {
	s.priorities = simOptions{delivered: map[string]bool{}, completed: map[string]bool{}}
	outcome := s.configure(simUrgent, state.Setting{Name: "priorities", Bool: true}, state.Setting{Name: "onExpiry", Text: "deadLetter"})
	s.check(outcome == simDone, "%s cannot be created", simUrgent)
}

// simOptionsPrefix begins the transaction id of a message with these options.
func simOptionsPrefix(t produce.MessageOptions) string {
	return fmt.Sprintf("%d/%d/", t.Priority, t.TTLSeconds)
}

func (s *sim) pushWithOptions(partition string, options produce.MessageOptions) simOutcome {
	s.serial++
	item := produce.PushItem{
		Queue: simUrgent, Partition: partition, TxnID: fmt.Append(nil, simOptionsPrefix(options), s.serial), Payload: []byte("1"), Options: options,
	}
	return s.request("push with terms", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
		return err
	})
}

func (s *sim) checkOptions(m *segment.Message) {
	options := produce.MessageOptions{Priority: int32(m.Priority), TTLSeconds: int32(m.TTLSeconds)}
	s.check(strings.HasPrefix(string(m.TxnID), simOptionsPrefix(options)), "FL40: %s has the terms %+v", m.TxnID,
		options)
}

// completeUrgent pops one partition of that queue and acks it. It returns the messages, if it has got any.
func (s *sim) completeUrgent(send simSender) []consume.Delivered {
	var res *consume.PopResult
	asked := s.priorities.newest
	outcome := send("pop by priority", func(ctx context.Context, b *simBroker) (err error) {
		res, err = b.replica.Consumer.Pop(ctx, consume.PopRequest{Tenant: state.DefaultTenant, Queue: simUrgent, Batch: 3, LeaseSeconds: 2})
		return err
	})
	if outcome != simDone || len(res.Messages) == 0 {
		return nil
	}
	for _, m := range res.Messages {
		s.checkOptions(m.Message)
		s.check(state.Expiry(m.Message) > asked, "FL43: %s is delivered after its expiry", m.TxnID)
		s.priorities.newest = max(s.priorities.newest, m.Time)
		s.priorities.delivered[string(m.TxnID)] = true
	}
	var results []consume.AckResult
	outcome = send("ack by priority", func(ctx context.Context, b *simBroker) (err error) {
		results, err = b.replica.Consumer.Ack(ctx, state.DefaultTenant, "",
			simAckItems(res, res.Messages, consume.Completed))
		return err
	})
	for i, m := range res.Messages {
		if outcome == simDone && results[i].Success {
			s.priorities.completed[string(m.TxnID)] = true
		}
	}
	return res.Messages
}

// usePriorities pushes more often than it pops, so that messages expire.
func (s *sim) usePriorities() {
	if s.chance(0.25) {
		s.completeUrgent(s.request)
		return
	}
	s.pushWithOptions(simPick(s, simUrgentPartitions), produce.MessageOptions{Priority: simPick(s, []int32{0, 0, 3, 9}), TTLSeconds: s.random.Int32N(3)})
}

// auditPriorities checks that the group has passed only messages that it has acked, and expired ones, each of which is
// a dead letter once (FL44, FL45).
func (s *sim) auditPriorities() {
	if s.priorities.delivered == nil {
		return
	}
	filed, tenant := map[string]int{}, state.DefaultTenant
	s.mustRequest("list expired messages", func(ctx context.Context, b *simBroker) error {
		page, err := b.replica.DeadLetters.DeadLetters(ctx, deadletter.DeadLetterQuery{Tenant: tenant, Queue: new(simUrgent), ErrorContains: "expired", Limit: 1000})
		for _, l := range page.Letters {
			filed[string(l.TxnID)]++
			s.reach("messages expired")
		}
		return err
	})
	for _, name := range simUrgentPartitions {
		s.mustRequest("read messages with terms", func(ctx context.Context, b *simBroker) error {
			at := []inspect.StoredPosition{{Queue: simUrgent, Partition: name}}
			if err := b.replica.Query.ReadPositions(ctx, tenant, state.QueueMode, at); err != nil {
				return err
			}
			got, err := b.replica.Query.Fetch(ctx, inspect.FetchRequest{Tenant: tenant, Entries: []inspect.FetchEntry{{Queue: simUrgent, Partition: name, MaxBytes: 1 << 20}}})
			for i := 0; err == nil && i < len(got[0].Records); i++ {
				s.checkFate(&got[0].Records[i], at[0].Offset, filed)
			}
			return err
		})
	}
}

// checkFate checks one message, given where its group stands.
func (s *sim) checkFate(m *segment.Message, next queend.Offset, filed map[string]int) {
	s.checkOptions(m)
	delivered, completed := s.priorities.delivered[string(m.TxnID)], s.priorities.completed[string(m.TxnID)]
	n, possible := filed[string(m.TxnID)], false
	switch {
	case m.Offset >= next:
		possible = n == 0 && !completed
	case n == 0:
		possible = delivered
	default:
		possible = n == 1 && m.TTLSeconds > 0 && !completed
	}
	s.check(possible, "FL45: %s at %d was filed %d times; delivered: %t, completed: %t, the group is at %d", m.TxnID, m.Offset, n, delivered, completed, next)
}

// The new leader knows the options from following the log, and after the restart from a checkpoint.
func TestScriptedANewLeaderKeepsToTheTermsFL37FL43(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			script(t, func(s *sim, first *simMember, _ []*simMember) {
				s.do(func() {
					s.createUrgentQueue()
					s.completeUrgent(s.request) // registers the group
					for i, options := range []produce.MessageOptions{{TTLSeconds: 1}, {}, {}, {}, {Priority: 3, TTLSeconds: 3600}, {Priority: 9}} {
						s.check(s.pushWithOptions(simUrgentPartitions[i%3], options) == simDone, "a push has failed")
					}
				})
				s.replaceLeader(first, restart)
				next := s.awaitAgreement()
				s.do(func() {
					var order []string
					for range simUrgentPartitions {
						for _, m := range s.completeUrgent(s.to(next.serving())) {
							order = append(order, fmt.Sprint(m.Partition, ":", m.Offset))
						}
					}
					s.check(strings.Join(order, " ") == "u2:0 u2:1 u1:0 u1:1 u0:1", "FL37, FL43: the new leader has delivered %v", order)
					s.auditPriorities()
				})
			})
		})
	}
}
