package broker

import (
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func txnPush(queue, part, id string) consume.TxnOp {
	return consume.TxnOp{Push: &produce.PushItem{
		Queue: queue, Partition: part, TxnID: []byte(id), Payload: []byte("1"),
	}}
}

// txnAcks makes operations of ack items of queue mode.
func (r *rig) txnAcks(lease, call string) []consume.TxnOp {
	r.Helper()
	var ops []consume.TxnOp
	for _, it := range ackCallOf(r.T, r.part("p").UUID, lease, call) {
		ops = append(ops, consume.TxnOp{Ack: &it})
	}
	return ops
}

func (r *rig) transact(ops []consume.TxnOp, leases ...string) consume.TxnOutcome {
	r.Helper()
	out, err := r.b.Consumer.Transaction(r.Context(), state.DefaultTenant, nil, ops, leases, consume.Riders{})
	r.must(err)
	if out.ID.IsZero() || out.Success != (out.Reason == "") || !out.Success && len(out.Results) != 0 {
		r.Fatalf("outcome %+v", out)
	}
	return out
}

// F15: half of a transaction over several queues survived.
func TestR110_ATransactionIsAllOrNothing(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	p := r.pop(10)
	ops := append(r.txnAcks(p.LeaseID.String(), "a=completed b=dlq"), txnPush("out", "x", "1"), txnPush("out", "y", "1"), txnPush("out", "x", "1"))
	out := r.transact(ops)
	if !out.Success || len(out.Results) != 5 {
		t.Fatalf("%+v", out)
	}
	if res := out.Results; !res[0].Success || res[0].DLQ || !res[1].DLQ || !res[2].Push || res[2].MessageID.IsZero() || res[2].Queue != "out" ||
		res[3].Duplicate || !res[4].Duplicate || res[4].MessageID != res[2].MessageID {
		t.Fatalf("%+v", res)
	}
	r.reopen()
	if got := r.deadLetters(); got != "b:"+retriesExhausted {
		t.Fatalf("dead letters %q", got)
	}
	if res := r.popReq(func(q *consume.PopRequest) { q.Queue = "out" }); len(res.Messages) != 2 {
		t.Fatalf("popped %d", len(res.Messages))
	}
}

func TestR112_AcksOfOneCursorSettleTogether(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	p := r.pop(10)
	ops := r.txnAcks(p.LeaseID.String(), "c=completed")
	ops = append(ops, txnPush("out", "x", "1"))
	ops = append(ops, r.txnAcks("", "b=failed a=failed")...)
	if out := r.transact(ops); !out.Success {
		t.Fatalf("%+v", out)
	}
	p = r.pop(10).want("a b c").attempt(2)
	r.said(p.ack("a=dlq"), "dlq")
	if l := r.page().Letters[0]; l.RetryCount != 1 {
		t.Errorf("charged %d times", l.RetryCount)
	}
}
