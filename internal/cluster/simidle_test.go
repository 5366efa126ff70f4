package cluster

import (
	"context"
	"testing"
	"time"

	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestScriptedANewLeaderRemovesAnIdlePartitionAfterItsDedupWindowR94(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		item := produce.PushItem{Queue: "idle", Partition: "p", TxnID: []byte("a"), Payload: []byte("1")}
		push := func(want produce.PushStatus, at int) {
			var got []produce.PushResult
			s.do(func() {
				s.request("push", func(ctx context.Context, b *simBroker) (err error) {
					got, err = b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
					return err
				})
			})
			s.require(len(got) == 1 && got[0].Status == want && int(got[0].Offset) == at, "R94: the push has %+v", got)
		}
		s.do(func() {
			s.configure(item.Queue, state.Setting{Name: "partitionIdleSeconds", Int: 1},
				state.Setting{Name: "maxWaitTimeSeconds", Int: 1}, state.Setting{Name: "dedupWindowSeconds", Int: 60})
		})
		for round, restart := range []bool{false, true} {
			push(produce.PushQueued, round)
			s.replaceLeader(leader, restart)
			leader = s.awaitAgreement()
			s.runFor(10 * time.Second)
			push(produce.PushDuplicate, round)
			s.runFor(2 * time.Minute)
		}
		push(produce.PushQueued, 2)
	})
}
