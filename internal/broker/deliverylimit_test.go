package broker

import (
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

// limitRig has the messages a and b, and a delivery limit of 2.
func limitRig(t *testing.T) *rig {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxDeliveries, o.RetryLimit = 2, 100 })
	r.push("a", "b")
	return r
}

func (r *rig) wantDeadLetters(want string) {
	r.Helper()
	if got := r.deadLetters(); got != want {
		r.Fatalf("dead letters %q, want %q", got, want)
	}
}

func TestA3_AnAcknowledgedDeliveryDoesNotCount(t *testing.T) {
	for name, answer := range map[string]func(p *popped){
		"retry":            func(p *popped) { p.ack("a=retry") },
		"failed":           func(p *popped) { p.ack("a=failed") },
		"with a delay":     func(p *popped) { p.ack("a=retry~50") },
		"without a lease":  func(p *popped) { p.r.leaseless("", "a=retry") },
		"after the expiry": func(p *popped) { p.r.pass(2 * state.Minute); p.r.leaseless("", "a=failed") },
		"before a restart": func(p *popped) { p.ack("a=retry"); p.r.reopen() },
		"in a transaction": func(p *popped) {
			item := ackCallOf(p.r.T, p.Messages[0].PartitionUUID, p.LeaseID.String(), "a=retry")[0]
			_, err := p.r.b.Consumer.Transaction(p.r.Context(), state.DefaultTenant, nil, []consume.TxnOp{{Ack: &item}},
				nil, consume.Riders{})
			p.r.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := limitRig(t)
			for attempt := 1; attempt <= 5; attempt++ {
				answer(r.pop(1).want("a").attempt(attempt))
				r.pass(state.Second)
			}
			r.wantDeadLetters("")
		})
	}
}

func TestA3_AnAckOfALaterMessageAnswersTheWholeBatch(t *testing.T) {
	r := limitRig(t)
	r.pop(2).want("a b").ack("b=retry")
	r.pop(2).want("a")
	r.pass(state.Hour)
	r.pop(2).want("a").attempt(3)
}

func TestA3_AConflatingGroupMayRetryWithoutLimit(t *testing.T) {
	r := limitRig(t)
	for range 5 {
		p := &popped{r, r.popReq(func(q *consume.PopRequest) { q.Group, q.Conflation = "latest", true })}
		p.want("b").ack("b=retry")
	}
	r.wantDeadLetters("")
}

func TestA3_DeliveriesWithoutAnAckAddUpBetweenRetries(t *testing.T) {
	r := limitRig(t)
	_, err := r.b.Consumer.Release(t.Context(), state.DefaultTenant, r.pop(1).LeaseID.String())
	r.must(err)
	r.pop(1).want("a").ack("a=retry")
	r.leaseless("", "a=retry") // a repetition takes back nothing more
	r.pop(1).want("a").attempt(3)
	r.pass(state.Hour)
	r.pop(1).want("b")
	r.wantDeadLetters("a:delivery limit reached")
}
