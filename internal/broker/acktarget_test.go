package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

func TestAnAckOfAReusedIDCompletesTheFirstPendingMessageWithIt(t *testing.T) {
	forSeeds(t, 20, func(r *rig, random *rand.Rand) {
		singly := random.IntN(3) > 0
		r.options(func(o *state.Options) { o.DedupWindowSeconds, o.LeaseTime, o.AckIndividually = 0, 1, singly })
		var pending []queend.Offset
		for off := range queend.Offset(20) {
			r.push(fmt.Sprint(random.IntN(3)))
			pending = append(pending, off)
		}
		if random.IntN(2) == 0 {
			r.flushed()
		}
		for len(pending) > 0 {
			p := r.pop(6)
			batch := slices.Clone(p.Messages)
			same := slices.EqualFunc(batch, pending[:min(6, len(pending))],
				func(m consume.Delivered, off queend.Offset) bool {
					return m.Offset == off
				})
			assert.Assert(r, same, "%v are pending, but the batch is %+v", pending, batch)
			for acks := 0; acks < 3 && len(batch) > 0; acks++ {
				id := string(batch[random.IntN(len(batch))].TxnID)
				r.said(p.ack(id+"=completed"), "ok")
				from, last := 0, slices.IndexFunc(batch, func(m consume.Delivered) bool {
					return string(m.TxnID) == id
				})
				if singly {
					from = last
				}
				batch, pending = slices.Delete(batch, from, last+1), slices.Delete(pending, from, last+1)
			}
			r.pass(2 * state.Second)
		}
		r.pop(1).want("")
	})
}

func TestR31_TheHolderOfALeaseCanCompleteARemovedMessageButNotFileIt(t *testing.T) {
	for _, singly := range []bool{false, true} {
		r := newRig(t)
		r.options(func(o *state.Options) { o.MaxWaitTimeSeconds, o.LeaseTime, o.AckIndividually = 5000, 9000, singly })
		r.push("a")
		r.flushed()
		r.later(4000 * state.Second)
		r.push("b")
		p := r.pop(2).want("a b")
		r.pass(4000 * state.Second) // beyond the ack window too
		r.must(r.b.Maintain())
		r.reopen() // forgets the cached ids of the batch
		r.said(p.ack("a=dlq b=dlq")[:1], "rejected")
		assert.Equal(t, r.deadLetters(), "")
		r.said(p.ack("a=completed b=dlq:bad"), "ok dlq")
		assert.Equal(t, r.deadLetters(), "b:bad")
	}
}

func TestAnAckWithAndWithoutALeaseKeepsAllItsDeadLetters(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	p := r.pop(2)
	id := r.part("p").UUID
	items := append(ackCallOf(t, id, p.LeaseID.String(), "a=dlq:bad"), ackCallOf(t, id, "", "b=completed")...)
	r.said(r.ackItems(p.Group, items), "dlq ok")
	assert.Equal(t, r.deadLetters(), "a:bad")
}

func TestAReceiptCompletesNothingInAnotherQueue(t *testing.T) {
	r := newRig(t)
	r.pushTo("other", "p", "a")
	receive := func(p *consume.PopRequest) {
		p.Queue, p.Batch, p.LeaseSeconds, p.Receive = "other", 1, 1, &consume.Receive{}
	}
	(&popped{r, r.popReq(receive)}).settles(true, "a", consume.ReceiptDone)
	r.pass(2 * state.Second)
	(&popped{r, r.popReq(receive)}).want("a")
}

func TestA19_ARejectedDeadLetterUndoesNoOtherItemOfTheAck(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds, o.LeaseTime, o.AckIndividually = 10, 60, true })
	r.push("a")
	r.later(8 * state.Second)
	r.push("b", "c")
	p := r.pop(3)
	r.pass(4 * state.Second)
	r.b.retention.Run()
	r.said(p.ack("a=dlq c=completed"), "rejected ok")
	r.said(p.ack("c=completed"), "noop")
}

func TestR21_AnAckFindsAMessageInAGapOfItsBatch(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.LeaseTime, o.AckIndividually = 1, true })
	r.push("a", "b", "c")
	r.pop(3).ack("b=completed")
	r.later(2 * state.Second)
	r.said(r.pop(3).want("a c").ack("b=completed"), "noop")
	r.later(2 * state.Second)
	r.pop(3).want("a c")
}

func TestAnAckIgnoresTheGapsOfAnEarlierBatch(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.LeaseTime, o.AckIndividually, o.DedupWindowSeconds = 1, true, 0 })
	r.push("x", "reused", "y")
	r.push("reused")
	r.pop(4).ack("reused=completed")
	r.later(2 * state.Second)
	r.pop(4).want("x y reused")
	r.seek("", admin.SeekTarget{At: r.now - state.Minute})
	r.receive(4, 1).want("x reused y reused").ack("reused=completed")
	r.later(2 * state.Second)
	r.pop(4).want("x y reused")
}
