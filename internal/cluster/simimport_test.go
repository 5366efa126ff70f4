package cluster

import (
	"context"
	"math"
	"slices"
	"testing"

	"queend"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestScriptedANewLeaderKnowsWhatWasImported(t *testing.T) {
	script(t, func(s *sim, first *simMember, _ []*simMember) {
		messages := []admin.ImportMessage{{}, {Done: []string{"g"}}, {OnlyGroup: "other"}, {}}
		for i, id := range []string{"first", "done", "reserved", "last"} {
			m := &messages[i]
			m.PushItem = produce.PushItem{Queue: "imported", TxnID: []byte(id), Payload: simPayload(id)}
			m.Offset, m.Time, m.Before = queend.Offset(i), 1, math.MaxInt64
		}
		var got []string
		pop := func(ctx context.Context, b *simBroker) error {
			res, err := b.replica.Consumer.Pop(ctx, consume.PopRequest{
				Tenant: state.DefaultTenant, Queue: "imported", Group: "g", Mode: "all", Batch: 10, AutoAck: true,
			})
			for i := 0; err == nil && i < len(res.Messages); i++ {
				got = append(got, string(res.Messages[i].TxnID))
			}
			return err
		}
		load := func(ctx context.Context, b *simBroker) error {
			in := admin.MessageImport{Tenant: state.DefaultTenant, Messages: messages}
			_, _, err := b.replica.Admin.ImportMessages(ctx, in)
			return err
		}
		s.do(func() {
			s.require(s.configure("imported", state.Setting{Name: "dedupWindowSeconds"}) == simDone, "no queue")
			s.mustRequest("register", pop)
			s.mustRequest("import", load)
		})
		s.replaceLeader(first, false)
		s.awaitAgreement()
		s.do(func() {
			for range 2 {
				s.mustRequest("pop", pop)
				s.mustRequest("repeat the import", load)
			}
		})
		s.check(slices.Equal(got, []string{"first", "last"}), "the group has received %v", got)
	})
}
