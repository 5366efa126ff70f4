package cluster

import (
	"context"
	"testing"
	"time"

	"queend/internal/broker"
)

func TestScriptedANewLeaderRemovesAnIdlePartitionAfterItsDedupWindowR94(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		item := broker.PushItem{Queue: "idle", Partition: "p", TxnID: []byte("a"), Payload: []byte("1")}
		push := func(want broker.PushStatus, at int) {
			var got []broker.PushResult
			s.do(func() {
				s.request("push", func(ctx context.Context, b *simBroker) (err error) {
					got, err = b.replica.Push(ctx, broker.DefaultTenant, nil, []broker.PushItem{item})
					return err
				})
			})
			s.require(len(got) == 1 && got[0].Status == want && int(got[0].Offset) == at, "R94: the push has %+v", got)
		}
		s.do(func() {
			s.configure(item.Queue, broker.Setting{Name: "partitionIdleSeconds", Int: 1},
				broker.Setting{Name: "maxWaitTimeSeconds", Int: 1}, broker.Setting{Name: "dedupWindowSeconds", Int: 60})
		})
		for round, restart := range []bool{false, true} {
			push(broker.PushQueued, round)
			s.replaceLeader(leader, restart)
			leader = s.awaitAgreement()
			s.runFor(10 * time.Second)
			push(broker.PushDuplicate, round)
			s.runFor(2 * time.Minute)
		}
		push(broker.PushQueued, 2)
	})
}
