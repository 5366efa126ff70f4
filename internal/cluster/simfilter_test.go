package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// simSorted is a queue whose group simFiltered has one of simFilters. The payload of a message is its kind: both
// filters match 0, one matches 1, and none matches 2.
const simSorted, simFiltered = "sorted", "some"

var simFilters = []string{"data = 0", "data in (0, 1) and headers.none !exists"}

func (s *sim) createFilteredGroup() {
	s.filtered = map[string]bool{}
	s.check(s.configure(simSorted) == simDone, "%s cannot be created", simSorted)
	s.mustRequest("register a filtered group", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Consumer.Pop(ctx, consume.PopRequest{Tenant: state.DefaultTenant, Queue: simSorted, Group: simFiltered, Mode: "all", Where: simFilters[0]})
		return err
	})
}

func (s *sim) pushKinds(kinds ...int) simOutcome {
	var items []produce.PushItem
	for _, kind := range kinds {
		s.serial++
		items = append(items, produce.PushItem{Queue: simSorted, Partition: "p", TxnID: fmt.Append(nil, s.serial), Payload: fmt.Append(nil, kind)})
	}
	return s.request("push for a filter", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
		return err
	})
}

func (s *sim) setFilter(text string) simOutcome {
	return s.request("set a filter", func(ctx context.Context, b *simBroker) error {
		target := admin.FilterTarget{Tenant: state.DefaultTenant, Queue: simSorted, Group: simFiltered}
		return b.replica.Admin.SetFilter(ctx, target, text)
	})
}

// completeMatches pops a batch and acks its first messages. It returns the offsets of the batch.
func (s *sim) completeMatches(send simSender, acked int) (offsets []string) {
	var res *consume.PopResult
	outcome := send("filtered pop", func(ctx context.Context, b *simBroker) (err error) {
		res, err = b.replica.Consumer.Pop(ctx, consume.PopRequest{Tenant: state.DefaultTenant, Queue: simSorted, Group: simFiltered, Batch: 3, LeaseSeconds: 1})
		return err
	})
	if outcome != simDone || len(res.Messages) == 0 {
		return nil
	}
	for _, m := range res.Messages {
		s.check(string(m.Payload) != "2", "G6: %s is delivered, although no filter matches it", m.TxnID)
		s.filtered[string(m.TxnID)], offsets = true, append(offsets, fmt.Sprint(m.Offset))
	}
	send("filtered ack", func(ctx context.Context, b *simBroker) error {
		_, err := b.replica.Consumer.Ack(ctx, state.DefaultTenant, simFiltered, simAckItems(res, res.Messages[:min(acked, len(res.Messages))], consume.Completed))
		return err
	})
	return offsets
}

func (s *sim) useFilter() {
	switch {
	case s.chance(0.1):
		s.setFilter(simPick(s, simFilters))
	case s.chance(0.5):
		s.completeMatches(s.request, simPick(s, []int{1, 3, 3}))
	default:
		s.pushKinds(s.random.IntN(3), s.random.IntN(3), s.random.IntN(3))
	}
}

// auditFilter checks that the group has passed no message that both filters match without a delivery (G7).
func (s *sim) auditFilter() {
	if s.filtered == nil {
		return
	}
	s.mustRequest("read filtered messages", func(ctx context.Context, b *simBroker) error {
		at := []inspect.StoredPosition{{Queue: simSorted, Partition: "p"}}
		if err := b.replica.Query.ReadPositions(ctx, state.DefaultTenant, simFiltered, at); err != nil {
			return err
		}
		got, err := b.replica.Query.Fetch(ctx, inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: simSorted, Partition: "p", MaxBytes: 1 << 20}}})
		for i := 0; err == nil && i < len(got[0].Records); i++ {
			if m := &got[0].Records[i]; m.Offset < at[0].Offset && !s.filtered[string(m.TxnID)] {
				s.check(string(m.Payload) != "0", "G7: %s matches, but was passed", m.TxnID)
				s.reach("messages filtered out")
			}
		}
		return err
	})
}

// The new leader knows the filter and what it has passed from following the log, and after the restart from a checkpoint.
func TestScriptedANewLeaderKeepsToTheFilterG4G10(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			script(t, func(s *sim, first *simMember, _ []*simMember) {
				s.do(func() {
					s.createFilteredGroup()
					s.check(s.pushKinds(0, 0, 1) == simDone, "a push has failed")
					s.completeMatches(s.request, 1)
					s.check(s.setFilter(simFilters[1]) == simDone && s.pushKinds(2, 1) == simDone, "a request has failed")
				})
				s.replaceLeader(first, restart)
				next := s.awaitAgreement()
				s.do(func() {
					got := strings.Join(s.completeMatches(s.to(next.serving()), 3), " ")
					s.check(got == "1 4", "G4, G10: the new leader has delivered the offsets %q", got)
					s.auditFilter()
				})
			})
		})
	}
}
