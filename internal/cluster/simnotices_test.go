package cluster

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// failNext pops the next job of a queue and gives it up.
func (s *sim) failNext(queue string) {
	s.mustCall("give up", func(ctx context.Context, b *simBroker) error {
		req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: queue, Batch: 1, LeaseSeconds: 3600}
		got, err := b.replica.Consumer.Pop(ctx, req)
		if err != nil {
			return err
		}
		m := &got.Messages[0]
		item := consume.AckItem{
			TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: got.LeaseID.String(), Signal: consume.DLQ,
			DelayMS: -1,
		}
		return errorOf(b.replica.Consumer.Ack(ctx, state.DefaultTenant, "", []consume.AckItem{item}))
	})
}

// wantNotices consumes a queue of notices, and compares the ids of their jobs.
func (s *sim) wantNotices(queue, want string) {
	var got *consume.PopResult
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: queue, Batch: 10, AutoAck: true}
	s.mustCall("pop", func(ctx context.Context, b *simBroker) (err error) {
		got, err = b.replica.Consumer.Pop(ctx, req)
		return err
	})
	var ids string
	for i := range got.Messages {
		var notice struct{ ID string }
		payload := got.Messages[i].Payload
		s.require(json.Unmarshal(payload, &notice) == nil, "J13: a notice is %s", payload)
		ids += notice.ID
	}
	s.require(ids == want, "J13: the notices are about %q, want %q", ids, want)
}

func TestScriptedANoticeArrivesOnceWhicheverLeaderFiresItJ13(t *testing.T) {
	const queue, notices = "failing", "notices"
	withNewLeaders(t, func(s *sim, changeLeader func()) {
		s.do(func() { s.configure(notices, state.Setting{Name: "maxMessages", Int: 1}) })
		s.do(func() { s.configure(queue, state.ParallelDelivery, state.Setting{Name: "onFailure", Text: notices}) })
		s.pushVersion(queue, "a", "1", false, produce.PushQueued)
		s.pushVersion(queue, "b", "2", false, produce.PushQueued)
		s.failNext(queue)
		s.runFor(5 * time.Second)
		s.failNext(queue) // its notice is a timer until the queue has room
		changeLeader()
		s.wantNotices(notices, "a")
		s.runFor(90 * time.Second)
		changeLeader()
		s.wantNotices(notices, "b")
		s.runFor(90 * time.Second)
		s.wantNotices(notices, "")
		s.wantStates(queue, "a=failed b=failed")
	})
}
