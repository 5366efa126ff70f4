package cluster

import (
	"context"
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestScriptedEveryLeaderKnowsTheGroupOfTheWorkersJ12(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		const queue = "taken"
		call := func(name string, send func(context.Context, *simBroker) error) {
			s.do(func() { s.request(name, send) })
		}
		work := func(group, wantGroup, wantID string) (got *consume.PopResult) {
			req := consume.PopRequest{
				Tenant: state.DefaultTenant, Queue: queue, Group: group, Mode: "all", AsWorker: true, Batch: 1,
				LeaseSeconds: 3600,
			}
			call("pop", func(ctx context.Context, b *simBroker) (err error) {
				got, err = b.replica.Consumer.Pop(ctx, req)
				return err
			})
			s.require(got != nil && len(got.Messages) == 1, "J12: the worker of %q gets %+v", group, got)
			id := string(got.Messages[0].TxnID)
			s.require(got.Group == wantGroup && id == wantID, "J12: %q gets %s from %s", group, id, got.Group)
			return got
		}
		s.do(func() { s.configure(queue, state.ParallelDelivery) })
		var items []produce.PushItem
		for _, id := range []string{"a", "b", "c", "d"} {
			items = append(items, produce.PushItem{Queue: queue, TxnID: []byte(id), Payload: []byte("1")})
		}
		call("push", func(ctx context.Context, b *simBroker) error {
			_, err := b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
			return err
		})
		old := work("", state.QueueMode, "a")
		for i, group := range []string{"mailer", "", ""} {
			s.replaceLeader(leader, i != 1)
			leader = s.awaitAgreement()
			work(group, "mailer", string(items[i+1].TxnID))
		}
		var results []consume.AckResult
		ack := consume.AckItem{
			TxnID: []byte("a"), Partition: old.Messages[0].PartitionUUID.String(), Lease: old.LeaseID.String(),
			Signal: consume.Completed, DelayMS: -1,
		}
		call("ack", func(ctx context.Context, b *simBroker) (err error) {
			results, err = b.replica.Consumer.Ack(ctx, state.DefaultTenant, "", []consume.AckItem{ack})
			return err
		})
		s.require(len(results) == 1 && results[0].Success, "J12: the ack without a group has %+v", results)
	})
}
