package broker

import (
	"context"
	"testing"
	"time"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

// filling starts a long poll for ten messages on q, and returns once it is parked or done.
func filling(r *rig, group string) (parked bool, done chan *consume.PopResult) {
	done = make(chan *consume.PopResult, 1)
	go func() {
		res, err := r.b.Consumer.Pop(context.Background(), consume.PopRequest{
			Tenant: state.DefaultTenant, Queue: "q", Group: group, Batch: 10,
			Wait: true, TimeoutMS: 60000, AutoAck: true,
		})
		if err != nil {
			r.Error(err)
		}
		done <- res
	}()
	for {
		select {
		case res := <-done:
			done <- res
			return false, done
		default:
		}
		if r.b.Telemetry.Stats().Parked > 0 {
			return true, done
		}
	}
}

func TestR52_TheFillWaitCountsOnlyWhatTheGroupMayHave(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MinPopWaitTime = 1000 })
	r.push("1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12")
	// A new group owes none of the backlog: two messages are not ten.
	if _, err := r.b.Consumer.Pop(context.Background(),
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g"}); err != nil {
		t.Fatal(err)
	}
	r.push("a", "b")
	parked, done := filling(r, "g")
	if !parked {
		t.Fatalf("served at once: %+v", <-done)
	}
	r.pass(1001 * state.Millisecond) // timestamps are a little ahead of the clock
	if res := <-done; len(res.Messages) != 2 {
		t.Errorf("%d messages", len(res.Messages))
	}
}

func TestR52_TheFillWaitDoesNotCountDelayedMessages(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MinPopWaitTime, o.DelayedProcessing = 1000, 60 })
	r.push("a", "b")
	r.later(60 * state.Second)
	r.push("1", "2", "3", "4", "5", "6", "7", "8", "9", "10")
	parked, done := filling(r, state.QueueMode)
	if !parked {
		t.Fatalf("served at once: %+v", <-done)
	}
	r.pass(1001 * state.Millisecond) // timestamps are a little ahead of the clock
	if res := <-done; len(res.Messages) != 2 {
		t.Errorf("%d messages", len(res.Messages))
	}
}

func TestR52_APopDoesNotBeginToWaitForAFullBatchDuringAShutdown(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MinPopWaitTime = 1000 })
	r.push("a")
	r.b.StopWaiting()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // the broker's clock stands still
	defer cancel()
	res, err := r.b.Consumer.Pop(ctx,
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 10, Wait: true, TimeoutMS: 60000})
	if err != nil || len(res.Messages) != 1 {
		t.Errorf("%+v, %v", res, err)
	}
}

func TestR11_APopThatWaitedForAFullBatchClaimsNothingForAClientThatHasLeft(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MinPopWaitTime = 1000 })
	r.push("a")
	req := parked
	req.AutoAck, req.StillThere = true, func() bool { return false }
	q := r.newPoll(req)
	if res, done, err := q.next(); done || err != nil {
		t.Fatalf("the pop did not wait for a full batch: %+v, %v", res, err)
	}
	r.pass(1001 * state.Millisecond)
	q.finish().want("")
	r.pop(10).want("a")
}
