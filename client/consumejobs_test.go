package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"
)

// succeed makes a handler return nil with a result.
func (w *consumer) succeed(call handlerCall, result any) {
	w.Helper()
	w.ok(SetResult(call.ctx, result))
	call.result <- nil
}

// stopped waits for the end of a handler's context, checks the cause, and makes the handler return.
func (w *consumer) stopped(call handlerCall, cause error) {
	w.Helper()
	receive(w.rig, LeaseContext(call.ctx).Done())
	w.is(context.Cause(call.ctx), cause)
	call.result <- call.ctx.Err()
}

func TestAHandlerReportsProgressAndAResult(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "a")
	w := r.consume(r.direct, ConsumeOptions{Group: "g", Mode: "all"})
	call := w.next("a")
	r.ok(SetProgress(call.ctx, 40))
	r.is(SetProgress(call.ctx, strings.Repeat("x", 5000)), ErrBadRequest)
	r.ok(SetResult(call.ctx, strings.Repeat("x", maxResultBytes)))
	largest := strings.Repeat("<", maxResultBytes-2)
	w.succeed(call, largest)
	r.equal(string(r.ends(jobRef("a"), JobCompleted, `"`+largest+`"`).Progress), "40")
	r.is(SetProgress(t.Context(), 1), errNoHandler)
	r.is(SetResult(t.Context(), 1), errNoHandler)
}

func TestACancelEndsOnlyItsOwnHandler(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "a", "b", "c", "d")
	w := r.consume(r.proxied, ConsumeOptions{Concurrency: 4, Lease: time.Hour})
	calls := w.started("a b c d")
	r.equal(r.cancelJob(jobRef("a")).CancelRequested, true)
	r.is(SetProgress(calls["a"].ctx, 1), ErrJobCancelled)
	w.stopped(calls["a"], ErrJobCancelled)
	r.ends(jobRef("a"), JobCancelled, "")

	r.cancelJob(jobRef("b")) // only a renewal tells these two
	r.cancelJob(jobRef("c"))
	w.stopped(calls["b"], ErrJobCancelled)
	r.ends(jobRef("b"), JobCancelled, "")
	receive(r, calls["c"].ctx.Done())
	w.succeed(calls["c"], "too late to stop")
	r.ends(jobRef("c"), JobCompleted, `"too late to stop"`)

	r.ok(calls["d"].ctx.Err())
	w.succeed(calls["d"], 4)
	r.ends(jobRef("d"), JobCompleted, "4")
	r.equal([]int{len(w.errs), len(w.calls), len(r.deadLetters())}, []int{0, 0, 0})
}

func TestACancelledMessageOfAnOrderedBatchIsNotStarted(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2 a3 b1 b2")
	w := r.consume(r.direct, ConsumeOptions{Partitions: 2, Lease: 3 * time.Second})
	first := w.next("a1")
	w.succeed(first, 1)
	second := w.next("a2")
	r.cancelJob(orderedRef("b1"))
	r.cancelJob(orderedRef("a2"))
	receive(r, second.ctx.Done())
	r.ok(first.ctx.Err())
	w.stopped(second, ErrJobCancelled)
	for range 2 {
		call := receive(r, w.calls)
		w.succeed(call, call.id)
	}
	r.ends(orderedRef("a1"), JobCompleted, "1")
	r.ends(orderedRef("a2"), JobCancelled, "")
	r.ends(orderedRef("a3"), JobCompleted, `"a3"`)
	r.ends(orderedRef("b1"), JobCancelled, "")
	r.ends(orderedRef("b2"), JobCompleted, `"b2"`)
	r.equal(len(w.errs), 0)
}

func TestACancelThatRacesWithTheHandlerAgreesWithIt(t *testing.T) {
	r := newRig(t)
	var ids []string
	var refs []JobRef
	for i := range 200 {
		ids, refs = append(ids, fmt.Sprint(i)), append(refs, jobRef(fmt.Sprint(i)))
	}
	r.pushJobs(nil, ids...)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var succeeded sync.Map
	var running sync.WaitGroup
	options := ConsumeOptions{Queue: "q", Concurrency: 16, OnError: func(err error) { t.Error(err) }}
	handle := func(ctx context.Context, m Message) error {
		running.Go(func() {
			time.Sleep(rand.N(10 * time.Millisecond))
			if _, err := r.direct.CancelJob(t.Context(), jobRef(m.TransactionID)); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(rand.N(10 * time.Millisecond))
		if err := SetProgress(ctx, 1); err != nil {
			return err
		}
		succeeded.Store(m.TransactionID, true)
		return SetResult(ctx, true)
	}
	done := make(chan error)
	go func() { done <- r.direct.Consume(ctx, options, handle) }()
	jobs, err := r.direct.WaitForJobs(ctx, refs)
	stop()
	r.ok(errors.Join(err, <-done))
	running.Wait()
	for _, job := range jobs {
		want := "cancelled"
		if _, ok := succeeded.Load(job.ID); ok {
			want = "completedtrue"
		}
		r.equal(string(job.State)+string(job.Result), want)
	}
}

func TestATimeoutEndsTheHandlerAndIsCharged(t *testing.T) {
	for _, lease := range []time.Duration{time.Second, time.Hour} {
		t.Run(lease.String(), func(t *testing.T) {
			r := newRig(t)
			r.pushJobs(map[string]any{"maxRunSeconds": 2, "retryLimit": 1}, "a")
			w := r.consume(r.proxied, ConsumeOptions{Concurrency: 1, Lease: lease})
			for range 2 {
				w.stopped(w.next("a"), ErrJobTimedOut)
				r.is(receive(r, w.errs), ErrJobTimedOut)
			}
			r.equal(r.ends(jobRef("a"), JobFailed, "").Error, "timed out")
			r.equal(r.requests("/lease/"), r.requests("/extend")) // there was no release
		})
	}
}

func TestAnUnusableResultIsLeftOutAndReported(t *testing.T) {
	results := map[string]any{
		"a": 1, "b": strings.Repeat("x", maxResultBytes), "c": json.RawMessage("{"), "d": json.RawMessage("\"\xff\""),
		"e": strings.Repeat("x", 70_000), // which only the broker knows to be too large
		"f": strings.Repeat("x", 40_000), "g": strings.Repeat("x", 40_000), "h": 2,
	}
	for _, concurrency := range []int{0, 8} {
		t.Run(fmt.Sprint("concurrency ", concurrency), func(t *testing.T) {
			r := newRig(t, "QUEEN_MAX_BODY_BYTES=65536")
			r.pushJobs(map[string]any{"retryLimit": 1}, strings.Fields("a b c d e f g h")...)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			done := make(chan error)
			reports := ""
			options := ConsumeOptions{Queue: "q", Concurrency: concurrency}
			options.OnError = func(err error) { reports += err.Error() }
			go func() {
				done <- r.direct.Consume(ctx, options, func(ctx context.Context, m Message) error {
					return SetResult(ctx, results[m.TransactionID])
				})
			}()
			for id := range strings.FieldsSeq("a f g h") {
				want, err := json.Marshal(results[id])
				r.ok(err)
				r.equal(r.ends(jobRef(id), JobCompleted, string(want)).Attempts, int64(1))
			}
			for id := range strings.FieldsSeq("b c d e") {
				r.ends(jobRef(id), JobCompleted, "")
			}
			stop()
			r.ok(<-done)
			reasons := map[string]string{"b": "it is too large", "c": "it is not JSON", "d": "it is not valid", "e": ""}
			for id, want := range reasons {
				assert.Assert(t, cmp.Contains(reports, fmt.Sprintf("message %q: its result is left out: %s", id, want)))
			}
		})
	}
}

func TestARefusedResultCostsNoOtherOfItsPartition(t *testing.T) {
	r := newRig(t, "QUEEN_MAX_BODY_BYTES=65536")
	r.push("a1 a2 a3")
	w := r.consume(r.direct, ConsumeOptions{})
	w.succeed(w.next("a1"), 1)
	w.succeed(w.next("a2"), strings.Repeat("x", 70_000))
	w.succeed(w.next("a3"), 3)
	r.is(receive(r, w.errs), ErrTooLarge)
	r.ends(orderedRef("a1"), JobCompleted, "1")
	r.ends(orderedRef("a2"), JobCompleted, "")
	r.ends(orderedRef("a3"), JobCompleted, "3")
}

func TestCompleteStoresItsResultAndThoseBeforeIt(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2")
	w := r.consume(r.direct, ConsumeOptions{})
	w.succeed(w.next("a1"), 1)
	call := w.next("a2")
	r.ok(SetResult(call.ctx, 2))
	done, err := Complete(call.ctx, Transaction{})
	r.ok(err)
	r.equal([]any{len(done.Messages), done.Messages[0].TransactionID}, []any{1, "a2"})
	r.equal(SetResult(call.ctx, 3) != nil, true)
	w.finish(call)
	r.ends(orderedRef("a1"), JobCompleted, "1")
	r.ends(orderedRef("a2"), JobCompleted, "2")
}

func TestAResultWaitsForRoomOnTheDiskAndHoldsUpNoOther(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "a", "b")
	r.setDiskFull(true)
	w := r.consume(r.proxied, ConsumeOptions{})
	w.succeed(w.next("a"), "large")
	w.succeed(w.next("b"), 2)
	r.ends(jobRef("b"), JobCompleted, "2")
	r.is(receive(r, w.errs), ErrStorageFull)
	r.setDiskFull(false)
	r.equal(r.ends(jobRef("a"), JobCompleted, `"large"`).Attempts, int64(1))
}

func TestAResultStopsWaitingForRoomAtTheTimeLimit(t *testing.T) {
	r := newRig(t)
	r.pushJobs(map[string]any{"maxRunSeconds": 4, "retryLimit": 0}, "a", "b")
	r.setDiskFull(true)
	w := r.consume(r.proxied, ConsumeOptions{})
	w.succeed(w.next("a"), "large")
	w.succeed(w.next("b"), 2)
	r.ends(jobRef("b"), JobCompleted, "2")
	r.ends(jobRef("a"), JobCompleted, "")
}

func TestAResultStopsWaitingForRoomWhenItsLeaseIsReleased(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "a")
	r.setDiskFull(true)
	w := r.consume(r.proxied, ConsumeOptions{Lease: time.Second})
	w.succeed(w.next("a"), "large")
	r.is(receive(r, w.errs), ErrStorageFull)
	held, err := r.direct.Leases(t.Context(), WorkQuery{Queue: "q"})
	r.ok(err)
	r.ok(r.direct.Release(t.Context(), held.Leases[0].ID))
	w.succeed(w.next("a"), 2)
	r.ends(jobRef("a"), JobCompleted, "2")
}

func TestAJobThatHangsFailsNoOtherOfTheFirstPop(t *testing.T) {
	r := newRig(t)
	r.pushJobs(map[string]any{"maxRunSeconds": 3, "retryLimit": 0}, "a", "b")
	w := r.consume(r.direct, ConsumeOptions{})
	w.stopped(w.next("a"), ErrJobTimedOut)
	w.succeed(w.next("b"), 2)
	r.ends(jobRef("a"), JobFailed, "")
	r.ends(jobRef("b"), JobCompleted, "2")
}

func TestEachJobOfABatchHasTheWholeTimeLimit(t *testing.T) {
	for name, options := range map[string]ConsumeOptions{
		"inline": {}, "concurrent": {Concurrency: 1, Batch: 10}, "shared": {Queues: []string{"other"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.configure("q", map[string]any{"maxRunSeconds": 600})
			r.push("a1 a2 a3")
			w := r.consume(r.direct, options)
			w.succeed(w.next("a1"), 1)
			second := w.next("a2")
			r.ends(orderedRef("a1"), JobCompleted, "1")
			third, err := r.direct.Job(t.Context(), orderedRef("a3"))
			r.ok(err)
			r.equal(third.State != JobRunning, true)
			w.succeed(second, 2)
			w.succeed(w.next("a3"), 3)
			r.equal(r.ends(orderedRef("a3"), JobCompleted, "3").RetryCount, int64(0))
		})
	}
}

func TestOnlySomeRefusalsOfAnAckCanConcernItsResult(t *testing.T) {
	for status, want := range map[int]bool{400: true, 413: true, 507: true, 401: false, 404: false, 405: false} {
		if got := mayRefuseResult(&Error{Status: status}, []Ack{{Result: "1"}}); got != want {
			t.Errorf("status %d: got %v", status, got)
		}
	}
}
