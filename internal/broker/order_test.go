package broker

import (
	"context"
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestMessageIDsRiseWithOffsetsWithinOneMillisecond(t *testing.T) {
	r := newRig(t) // its clock stands still
	push := func() {
		for range 20 {
			_, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "q", Payload: []byte("1")}, {Queue: "q", Payload: []byte("2")}})
			r.must(err)
		}
	}
	push()
	r.reopen()
	push()
	_, err := r.b.Admin.SetMaintenance(context.Background(), true)
	r.must(err)
	push()
	_, err = r.b.Admin.SetMaintenance(context.Background(), false)
	r.must(err)
	r.must(r.b.Producer.DrainSpool())

	messages := r.pop(200).Messages
	if len(messages) != 120 {
		t.Fatalf("%d messages, want 120", len(messages))
	}
	for i := 1; i < len(messages); i++ {
		if before, id := messages[i-1].ID.String(), messages[i].ID.String(); id <= before {
			t.Fatalf("offset %d has the id %s, after %s", i, id, before)
		}
	}
}

func TestR10AConflatedClaimThatBeginsAtTheSameCursorIsAnotherAttempt(t *testing.T) {
	r := newRig(t)
	pop := func() *popped {
		return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Group, q.Conflation = "g", true })}
	}
	r.push("a")
	pop().want("a").attempt(1).ack("a=failed")
	r.push("b")
	pop().want("b").attempt(2).ack("b=completed")
	r.push("c")
	pop().want("c").attempt(1)
}

func TestR121ALongPollIsHeldForASecondOrUntilMaintenanceEnds(t *testing.T) {
	r := newRig(t)
	r.push("a")
	pause := func(on bool) {
		_, err := r.b.Admin.SetPopMaintenance(context.Background(), on)
		r.must(err)
	}
	var poll *consume.Poll
	woken := false
	look := func() (res *consume.PopResult) { // nil while the pop is held
		turn := r.b.BeginCommitBatch()
		var err error
		if poll == nil {
			poll, err = turn.Pop(&consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Wait: true}, func() {
				woken = true
			})
			r.must(err)
		}
		res, _, err = turn.Next(poll)
		r.must(err)
		r.must(turn.End())
		woken = false
		return res
	}
	pause(true)
	if look() != nil {
		t.Fatal("the long poll was answered at once")
	}
	if r.pass(900 * state.Millisecond); woken {
		t.Fatal("it was woken before its second was over")
	}
	if r.pass(200 * state.Millisecond); !woken || look().Empty != consume.EmptyPaused {
		t.Fatal("it was not answered as paused after a second")
	}
	poll = nil
	look()
	if pause(false); !woken || len(look().Messages) != 1 {
		t.Fatal("it did not get the message when maintenance ended")
	}
}
