package broker

import (
	"testing"

	"queend/internal/state"
)

func TestR20_OnlyTheLiveLeaseAcks(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	first := r.pop(10).want("a b")
	r.pass(61 * state.Second)
	r.said(first.ack("a=completed"), errBadLease)
	second := r.pop(10).want("a b").attempt(2)
	r.said(first.ack("a=completed"), errBadLease)
	r.said(second.ack("a=completed b=completed"), "ok")
}

func TestR21_AnIDIsTheLowestMatchAboveTheCursorInTheBatch(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
	for _, id := range []string{"x", "x", "y", "x", "z"} {
		r.push(id)
	}
	// From the tail, from files, and from what the pop has kept of either.
	for i, group := range []string{"g1", "g2", "g3", "g4"} {
		if i == 2 {
			r.flushed()
		}
		p := r.popAs(group, 4).want("x x y x")
		if i%2 == 1 {
			kill(t, r.b) // the restart forgets the ids of the batch, and flushes nothing
			r.open()
		}
		r.said(p.ack("z=completed ghost=failed"), "ghost")
		r.said(p.ack("x=completed"), "ok")
		if c := r.cursor(p.Group); c != 0 {
			t.Fatalf("cursor %v", c)
		}
		r.said(p.ack("x=completed"), "ok")
		if out := p.ack("x=completed"); !out[0].LeaseReleased {
			t.Fatal("the last x does not end the batch")
		}
	}
}

func TestAnItemThatWasRefusedBeforeCountsForNothing(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	items := ackCallOf(t, r.part("p").UUID, r.pop(2).LeaseID.String(), "a=completed a=dlq b=completed")
	items[1].Refused, items[1].Error = "no", "not for anybody's dead letter"
	before := r.b.Engine.State.Totals
	r.said(r.ackItems("", items), "ok no ok")
	if now := r.b.Engine.State.Totals; now.AckMessages-before.AckMessages != 2 || now.AckFailed != before.AckFailed {
		t.Errorf("%+v after %+v", now, before)
	}
}

func TestR34_RepeatOfASettlingAckAnswersAlike(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	p := r.pop(10)
	r.said(p.ack("a=completed"), "ok")
	first := p.ack("b=completed c=completed")
	for range 2 {
		again := p.ack("b=completed c=completed")
		if again[0] != first[0] || again[1] != first[1] {
			t.Fatalf("first %+v, again %+v", first, again)
		}
		if out := p.ack("a=completed"); !out[0].Success || out[0].LeaseReleased {
			t.Fatalf("repeat of a partial ack: %+v", out)
		}
		r.flushed()
		r.reopen()
	}
	r.said(p.ack("c=failed ghost=completed"), errBadLease)
	r.push("d")
	next := r.pop(10).want("d")
	r.said(p.ack("c=completed d=completed"), "ok "+errBadLease)
	r.said(next.ack("d=retry"), "ok")
	r.said(next.ack("d=completed"), errBadLease)
}

func TestR85_AnIDUnderTheOwnLeaseResolvesHoweverOld(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.LeaseTime = 100000 })
	r.push("a", "b", "c")
	p := r.pop(10)
	r.pass(2 * state.Hour)
	r.said(r.leaseless("", "a=completed"), "ghost")
	r.said(p.ack("a=completed"), "ok")
	r.said(p.ack("a=completed"), "ghost") // below the cursor the window counts
	r.said(p.ack("c=completed"), "ok")
}

func TestA2_ADelayedPartitionIsNotOfferedBeforeItsTime(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.popAs("other", 1)
	r.said(r.pop(10).ack("a=failed~5000"), "ok")
	r.reopen()
	r.pop(10).want("")
	r.pass(4999 * state.Millisecond)
	r.pop(10).want("")
	r.pass(2 * state.Millisecond)
	p := r.pop(10).want("a b")
	r.said(p.ack("a=completed~1 b=dlq~1"), errDelayStatus)
	r.said(p.ack("a=retry~7776000001"), errDelayRange)
	r.said(p.ack("a=retry~60000"), "ok")
	r.said(r.leaseless("", "a=completed"), "ok")
	r.pop(10).want("b")
}

func TestA3_TheHeadIsFiledBeforeTheClaim(t *testing.T) {
	for _, flushed := range []bool{false, true} {
		r := newRig(t)
		r.options(func(o *state.Options) { o.MaxDeliveries = 2 })
		r.push("a", "b", "c")
		if flushed {
			r.flushed()
		}
		r.pop(10).want("a b c")
		r.pass(61 * state.Second)
		r.pop(10).want("a")
		r.pass(61 * state.Second)
		p := r.pop(10).want("b")
		l := r.page().Letters[0]
		if string(l.TxnID) != "a" || l.Error != deliveryLimit || l.Attempts != 2 || l.RetryCount != 0 || string(l.Payload) != `"a"` {
			t.Fatalf("%+v", l)
		}
		r.said(p.ack("b=completed"), "ok")
		r.said(r.pop(10).want("c").ack("c=completed"), "ok")
	}
}

func TestAnAckOfWhatWasJustGivenReadsNoIDs(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	r.flushed()
	p := r.pop(10).want("a b c")
	before := r.b.Telemetry.Stats().Storage
	r.said(p.ack("b=completed"), "ok")
	r.said(p.ack("c=completed"), "ok")
	if after := r.b.Telemetry.Stats().Storage; after.IDCacheHits != before.IDCacheHits || after.IDCacheMiss != before.IDCacheMiss {
		t.Fatalf("the ack looked for ids in files: %+v, before it %+v", after, before)
	}
	if n := r.b.Consumer.Batches.Bytes(); n != 0 {
		t.Fatalf("%d bytes are kept of a batch that is settled", n)
	}
}
