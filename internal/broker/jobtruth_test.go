package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/inspect"
	"queend/internal/job"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestManyExpiredDeadLettersDoNotCountAsFailedJ9(t *testing.T) {
	r := newRig(t)
	r.settings("q", "onExpiry=deadLetter")
	r.push("a", "b")
	r.pop(2).ack("a=dlq b=dlq")
	r.pushWith(produce.MessageOptions{TTLSeconds: 1}, "p", series("old", 300)...)
	r.pass(2 * state.Second)
	r.pop(1000).want("")
	counts, err := r.b.Jobs.Count(r.Context(), scopeOfQ(""))
	r.must(err)
	assert.Equal(t, counts.Jobs[job.Failed], int64(2))
	assert.Equal(t, counts.Jobs[job.Expired], int64(300))
}

func TestAMessageNamesItsReplay(t *testing.T) {
	inBothDeliveries(t, func(r *rig, _ bool) {
		r.pop(2).ack("a=completed b=dlq")
		r.retryJob("b")
		query := inspect.MessagesQuery{Tenant: state.DefaultTenant, Queue: new("q"), Limit: 10}
		page, err := r.b.Query.Messages(r.Context(), query)
		r.must(err)
		replays := map[string]string{}
		for _, m := range page.Messages {
			replays[string(m.TxnID)] = m.ReplayedAs
		}
		assert.DeepEqual(r, replays, map[string]string{"a": "", "b": replays["b"], replays["b"]: ""})
	})
}
