package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"queend/test/harness"
)

// output is a step that pushes one message to the queue "results". Its id is random, so a step that is
// repeated shows.
func output() Transaction {
	return Transaction{Items: []Item{{Queue: "results", Payload: []byte("1")}}}
}

// duplicate is a step that is rolled back, because it pushes "a1" again and has a timer.
func duplicate() Transaction {
	return Transaction{Items: []Item{item("a1")}, Timers: []TimerOp{item("b1").Timer("key")}}
}

func (r *rig) outputs() int {
	r.Helper()
	messages, err := r.direct.Pop(r.Context(), Pop{Queue: "results"})
	r.ok(err)
	return len(messages)
}

func TestAHandlerMayOutlastTheLeaseThatItsStepHasEnded(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	w := r.consume(r.direct, ConsumeOptions{Lease: 2 * time.Second})
	call := w.next("a1")
	_, err := Complete(call.ctx, output())
	r.ok(err)
	select {
	case <-call.ctx.Done():
		t.Errorf("the handler was stopped: %v", context.Cause(call.ctx))
	case <-time.After(3 * time.Second):
	}
	call.result <- nil
}

func TestCompleteTakesThePlaceOfTheAck(t *testing.T) {
	for name, o := range map[string]ConsumeOptions{"inline": {}, "concurrent": {Concurrency: 2, Batch: 5}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.push("a1 a2 a3")
			o.Lease, o.Group, o.Mode = 2*time.Second, "g", "all"
			w := r.consume(r.proxied, o)
			w.complete("a1")
			call := w.next("a2")
			_, err := Complete(call.ctx, output())
			r.ok(err)
			if _, err := Complete(call.ctx, output()); err == nil {
				t.Fatal("a message was completed twice")
			}
			late := errors.New("after the step")
			call.result <- late
			r.is(receive(r, w.errs), late)

			call = w.next("a3")
			done, err := Complete(call.ctx, output())
			r.ok(err)
			r.equal(done.Messages[0].TransactionID, "a3")
			select {
			case <-call.ctx.Done():
				t.Fatal("the lease that the step has ended was taken for lost")
			case <-time.After(time.Second):
			}
			w.finish(call)
			r.equal([]int{r.outputs(), r.requests("/ack"), len(w.errs)}, []int{2, 0, 0})
		})
	}
}

func TestAStepThatRollsBackLeavesTheMessageToItsHandler(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	w := r.consume(r.direct, ConsumeOptions{Concurrency: 1})
	call := w.next("a1")
	_, err := Complete(call.ctx, duplicate())
	r.is(err, ErrDuplicate)
	call.result <- err
	w.finish(w.next("a1"))
}

func TestAStepWhoseResponseIsLostHappensOnce(t *testing.T) {
	for name, batch := range map[string]int{"at the end of the batch": 1, "before it": 2} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.configure("q", map[string]any{"retryLimit": 0})
			r.push("a1 a2")
			w := r.consume(r.proxied, ConsumeOptions{Concurrency: 1, Batch: batch, Lease: time.Hour})
			call := w.next("a1")
			r.loseNext("/transaction")
			_, err := Complete(call.ctx, output())
			r.is(err, ErrOutcomeUnknown)
			call.result <- err
			w.finish(w.next("a2"))
			r.equal([]int{r.outputs(), len(r.deadLetters())}, []int{1, 0})
		})
	}
}

func TestAStepThatHasNotArrivedIsNotLostWithItsError(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	w := r.consume(r.direct, ConsumeOptions{})
	call := w.next("a1")
	ended, cancel := context.WithCancel(call.ctx)
	cancel()
	_, err := Complete(ended, output())
	r.is(err, context.Canceled)
	call.result <- nil
	w.finish(w.next("a1"))
}

func TestAStepThatIsUnderWayWhenItsHandlerReturnsIsNotLost(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2")
	r.stallAll("/transaction")
	w := r.consume(r.proxied, ConsumeOptions{})
	call := w.next("a1")
	go Complete(call.ctx, output()) //nolint:errcheck // nobody awaits it
	harness.Await(t, time.Minute, time.Millisecond, "the step", func() bool { return r.requests("/transaction") > 0 })
	call.result <- nil
	w.next("a1")
}

func TestAStepThatIsUnderWayWhenItsHandlerIsLeftBehindIsNotLost(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2")
	r.stallAll("/transaction")
	task := Task[string]{Queue: "q", Retries: new(0), Timeout: 100 * time.Millisecond}
	r.work(r.proxied, ConsumeOptions{Concurrency: 2, Batch: 2}, task.Handle(
		func(ctx context.Context, _ Message, id string) (err error) {
			if id == "a1" {
				_, err = Complete(context.WithoutCancel(ctx), output())
			}
			return err
		}))
	r.ends(orderedRef("a1"), JobFailed, "")
	r.ends(orderedRef("a2"), JobCompleted, "")
}

func TestAStepLeavesOutAResultThatIsRefused(t *testing.T) {
	r := newRig(t, "QUEEN_MAX_BODY_BYTES=65536")
	r.pushJobs(nil, "a")
	w := r.consume(r.direct, ConsumeOptions{})
	call := w.next("a")
	r.ok(SetResult(call.ctx, strings.Repeat("x", 70_000)))
	_, err := Complete(call.ctx, output())
	r.ok(err)
	call.result <- nil
	r.is(receive(r, w.errs), ErrTooLarge)
	r.ends(jobRef("a"), JobCompleted, "")
	r.equal(r.outputs(), 1)
}

func TestAFailureJustBeforeAShutdownIsNotCharged(t *testing.T) {
	r := newRig(t)
	r.pushJobs(map[string]any{"retryLimit": 0}, "a")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	o := ConsumeOptions{Queue: "q", OnError: func(error) { stop() }}
	r.ok(r.direct.Consume(ctx, o, func(context.Context, Message) error { return errors.New("signal: terminated") }))
	r.pop("", "a")
}

func TestOnlyAFailureThatMayComeFromAChildProcessWaitsForAShutdown(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "a")
	r.direct.after = func(d time.Duration) <-chan time.Time {
		if d == signalDelay {
			t.Error("the failure has waited")
		}
		return time.After(d)
	}
	r.consume(r.direct, ConsumeOptions{}).next("a").result <- errors.New("declined")
	r.ends(jobRef("a"), JobFailed, "")
}

func TestAHandlerThatOutlastsItsLeaseKeepsItsPlaceUntilItsTimeLimit(t *testing.T) {
	r := newRig(t)
	const limit = 6 * time.Second
	r.pushJobs(map[string]any{"maxRunSeconds": limit.Seconds()}, "a")
	r.stallAll("/extend")
	began := time.Now()
	w := r.consume(r.proxied, ConsumeOptions{Lease: time.Second})
	receive(r, w.next("a").ctx.Done())
	r.is(receive(r, w.done), ErrHandlersHang)
	r.equal([]any{time.Since(began) > limit, r.requests("/pop")}, []any{true, 1})
}

func TestAHandlerThatHangsBeyondTheTimeLimitEndsItsOnlyWorker(t *testing.T) {
	r := newRig(t)
	r.pushJobs(map[string]any{"maxRunSeconds": 1, "retryLimit": 0}, "a")
	w := r.consume(r.direct, ConsumeOptions{})
	w.next("a")
	r.is(receive(r, w.done), ErrHandlersHang)
	r.ends(jobRef("a"), JobFailed, "")
}

func TestCompleteNeedsTheContextOfAHandler(t *testing.T) {
	if _, err := Complete(t.Context(), output()); err == nil {
		t.Fatal("no error")
	}
}

func TestFailAfterDelaysAndChargesTheBudget(t *testing.T) {
	r := newRig(t)
	r.configure("q", map[string]any{"retryLimit": 1})
	r.push("a1")
	w := r.consume(r.direct, ConsumeOptions{})
	const delay = 200 * time.Millisecond
	call, asked := w.next("a1"), time.Now()
	call.result <- FailAfter(delay, nil)
	call = w.next("a1")
	r.equal(time.Since(asked) >= delay, true)
	w.cancel() // a failure that the handler has chosen counts in a shutdown too
	call.result <- FailAfter(delay, errors.New("declined"))
	r.ok(receive(r, w.done))
	r.equal(r.deadLetters()[0].ErrorMessage, "declined")
}

func TestALostLeaseIsNoticedAfterAFailedStep(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	call := r.consume(r.direct, ConsumeOptions{Concurrency: 1, Lease: 3 * time.Second}).next("a1")
	_, err := Complete(call.ctx, duplicate())
	r.is(err, ErrDuplicate)
	_, err = r.direct.Seek(t.Context(), Seek{Queue: "q", ToEnd: true})
	r.ok(err)
	receive(r, call.ctx.Done())
	r.is(context.Cause(call.ctx), ErrLeaseLost)
}
