package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"queend/test/harness"
)

// consumer runs Consume with a handler that the test controls step by step.
type consumer struct {
	*rig
	calls  chan handlerCall
	errs   chan error
	done   chan error
	cancel context.CancelFunc
}

// handlerCall is a running handler, which returns the error that is sent to result.
type handlerCall struct {
	ctx    context.Context
	id     string
	result chan error
}

func (r *rig) consume(c *Client, o ConsumeOptions) *consumer {
	ctx, cancel := context.WithCancel(r.Context())
	w := &consumer{r, make(chan handlerCall, 100), make(chan error, 100), make(chan error, 1), cancel}
	o.Queue, o.OnError = "q", func(err error) { w.errs <- err }
	go func() {
		w.done <- c.Consume(ctx, o, func(ctx context.Context, m Message) error {
			call := handlerCall{ctx, m.TransactionID, make(chan error, 1)}
			w.calls <- call
			select {
			case err := <-call.result:
				return err
			case <-r.Context().Done():
				return ctx.Err()
			}
		})
	}()
	return w
}

func receive[T any](r *rig, from <-chan T) T {
	r.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(30 * time.Second):
		r.Fatal("timed out")
		panic("unreachable")
	}
}

// next waits for the next call of the handler, and checks its message.
func (w *consumer) next(id string) handlerCall {
	w.Helper()
	call := receive(w.rig, w.calls)
	w.equal(call.id, id)
	return call
}

func (w *consumer) complete(ids string) {
	w.Helper()
	for id := range strings.FieldsSeq(ids) {
		w.next(id).result <- nil
	}
}

// finish shuts the consumer down after it has handled last, and checks that no message
// of the queue is left pending or leased.
func (w *consumer) finish(last handlerCall) {
	w.Helper()
	w.cancel()
	last.result <- nil
	w.ok(receive(w.rig, w.done))
	queues, err := w.direct.Queues(w.Context())
	w.ok(err)
	w.equal(queues[0].Messages.Pending+queues[0].Messages.Processing, int64(0))
}

func TestAFailureStopsOnlyItsPartition(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2 a3 b1")
	w := r.consume(r.direct, ConsumeOptions{Group: "g", Mode: "all", Partitions: 2})
	declined := errors.New("declined")
	w.complete("a1")
	w.next("a2").result <- declined
	w.complete("b1")
	r.is(receive(r, w.errs), declined)
	w.next("a2").result <- fmt.Errorf("no such card: %w", ErrDeadLetter)
	w.finish(w.next("a3"))
	dead := r.deadLetters()
	r.equal(len(dead), 1)
	r.equal([]any{dead[0].TransactionID, dead[0].RetryCount, dead[0].ErrorMessage}, []any{"a2", int64(1), "no such card: permanent failure"})
}

func TestAHandlerMayBeSlowerThanTheLease(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	w := r.consume(r.direct, ConsumeOptions{Lease: 2 * time.Second})
	call := w.next("a1")
	w.cancel() // renewal must also continue during a shutdown
	stolen, err := r.direct.Pop(t.Context(), Pop{Queue: "q", Wait: 3 * time.Second})
	r.ok(err)
	r.equal(len(stolen), 0)
	w.finish(call)
	r.equal(len(w.errs), 0)
}

func TestALostLeaseEndsTheBatch(t *testing.T) {
	for name, partition := range map[string]string{"all partitions": "", "one partition": "a"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.push("a1 a2 b1")
			w := r.consume(r.direct, ConsumeOptions{Lease: 2 * time.Second, Partitions: 2})
			call := w.next("a1")
			_, err := r.direct.Seek(t.Context(), Seek{Queue: "q", Partition: partition, ToEnd: true})
			r.ok(err)
			receive(r, call.ctx.Done())
			r.is(context.Cause(call.ctx), ErrLeaseLost)
			if partition == "" {
				r.push("b1-again")
			}
			call.result <- nil
			r.is(receive(r, w.errs), ErrLeaseLost)
			w.finish(w.next(map[string]string{"": "b1-again", "a": "b1"}[partition]))
		})
	}
}

func TestALeaseThatCannotBeRenewedIsLost(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	call := r.consume(r.direct, ConsumeOptions{Lease: time.Second}).next("a1")
	r.broker.Kill()
	receive(r, call.ctx.Done())
	r.is(context.Cause(call.ctx), ErrLeaseLost)
}

// silentOnce is a transport on which the first renewal gets no response.
type silentOnce struct {
	http.Transport
	renewals atomic.Int64
}

func (s *silentOnce) RoundTrip(req *http.Request) (*http.Response, error) {
	if strings.HasSuffix(req.URL.Path, "/extend") && s.renewals.Add(1) == 1 {
		<-req.Context().Done()
	}
	return s.Transport.RoundTrip(req)
}

func TestARenewalWithoutAResponseIsRepeatedInTime(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	silent := &silentOnce{}
	c, err := Open(Config{URLs: []string{r.broker.URL}, HTTPClient: &http.Client{Transport: silent}})
	r.ok(err)
	w := r.consume(c, ConsumeOptions{Lease: 9 * time.Second})
	call := w.next("a1")
	repeated := func() bool { return silent.renewals.Load() > 1 }
	harness.Await(t, time.Minute, 10*time.Millisecond, "a second renewal", repeated)
	r.ok(call.ctx.Err())
	w.finish(call)
}

func TestShutdownAcksWhatIsDoneAndReleasesTheRest(t *testing.T) {
	r := newRig(t)
	_, err := r.direct.Configure(t.Context(), QueueConfig{Queue: "q", Options: map[string]any{"retryLimit": 0}})
	r.ok(err)
	r.push("a1 a2 a3")
	w := r.consume(r.direct, ConsumeOptions{Lease: time.Hour})
	w.complete("a1")
	call := w.next("a2")
	w.cancel()
	receive(r, call.ctx.Done())
	call.result <- call.ctx.Err()
	r.ok(receive(r, w.done))
	r.pop("", "a2 a3") // a failure would have made a2 a dead letter
}

func TestAShutdownDoesNotCountTowardsTheDeliveryLimit(t *testing.T) {
	r := newRig(t)
	r.configure("q", map[string]any{"maxDeliveries": 1})
	r.push("a1")
	w := r.consume(r.direct, ConsumeOptions{Lease: time.Hour})
	call := w.next("a1")
	w.cancel()
	receive(r, call.ctx.Done())
	call.result <- call.ctx.Err()
	r.ok(receive(r, w.done))
	r.pop("", "a1")
}

func TestAPanicCountsOnlyAgainstItsOwnMessage(t *testing.T) {
	r := newRig(t)
	r.configure("q", map[string]any{"maxDeliveries": 1})
	r.push("a1 b1")
	defer func() {
		r.equal(recover(), "bug")
		r.pop("", "b1")
	}()
	crash := func(context.Context, Message) error { panic("bug") }
	r.ok(r.direct.Consume(t.Context(), ConsumeOptions{Queue: "q", Partitions: 2}, crash))
}

func TestAPanicSettlesTheBatch(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2")
	defer func() {
		r.equal(recover(), "bug")
		r.pop("", "a2")
	}()
	r.ok(r.direct.Consume(t.Context(), ConsumeOptions{Queue: "q"}, func(_ context.Context, m Message) error {
		if m.TransactionID == "a2" {
			panic("bug")
		}
		return nil
	}))
}

func TestConsumeSurvivesLostResponses(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2")
	r.loseNext("/pop")
	w := r.consume(r.proxied, ConsumeOptions{Lease: 2 * time.Second, Batch: 1})
	r.is(receive(r, w.errs), ErrOutcomeUnknown)
	r.loseNext("/ack")
	w.complete("a1")
	w.finish(w.next("a2"))
	r.equal([]int{r.requests("/ack"), len(w.errs)}, []int{3, 0})
}

func TestConsumeSurvivesRestarts(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	c, err := Open(Config{URLs: []string{r.broker.URL}, Attempts: 1, HTTPClient: &http.Client{Transport: &http.Transport{}}})
	r.ok(err)

	r.broker.Kill()
	w := r.consume(c, ConsumeOptions{Lease: time.Hour})
	r.is(receive(r, w.errs), syscall.ECONNREFUSED)
	r.ok(r.broker.Start())
	call := w.next("a1")
	r.push("a2")

	r.broker.Kill()
	call.result <- nil
	r.ok(r.broker.Start())
	w.finish(w.next("a2"))
}

func TestConsumeReturnsALastingRejection(t *testing.T) {
	c := answering(t, func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusUnauthorized, "unauthorized", `{"error":"Authentication required"}`)
	})
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	err := c.Consume(ctx, ConsumeOptions{Queue: "q"}, func(context.Context, Message) error { return nil })
	if !errors.Is(err, ErrUnauthorized) {
		t.Fatal(err)
	}
}

func TestRetryAfterKeepsTheOrderAndTheBudget(t *testing.T) {
	r := newRig(t)
	_, err := r.direct.Configure(t.Context(), QueueConfig{Queue: "q", Options: map[string]any{"retryLimit": 1}})
	r.ok(err)
	r.push("a1 a2 a3 b1")
	w := r.consume(r.direct, ConsumeOptions{Partitions: 2})
	const delay = 200 * time.Millisecond
	limited := errors.New("429")
	w.complete("a1")
	w.next("a2").result <- RetryAfter(-time.Second, nil)
	w.complete("b1")
	r.equal(receive(r, w.errs).Error(), `message "a2": retry after 0s`)
	call := w.next("a2")
	for range 3 {
		asked := time.Now()
		call.result <- fmt.Errorf("charging: %w", RetryAfter(delay, limited))
		r.is(receive(r, w.errs), limited)
		call = w.next("a2")
		r.equal(time.Since(asked) >= delay, true)
	}
	call.result <- nil
	w.finish(w.next("a3"))
	r.equal(len(r.deadLetters()), 0)
}

func TestRetryAfterOutlastsTheConsumer(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2")
	w := r.consume(r.direct, ConsumeOptions{})
	w.complete("a1")
	call := w.next("a2")
	w.cancel()
	call.result <- RetryAfter(maxRetryDelay, nil)
	r.ok(receive(r, w.done))
	page, err := r.direct.GroupPartitions(t.Context(), PartitionQuery{Subscription: Subscription{Queue: "q"}})
	r.ok(err)
	p := page.Partitions[0]
	r.equal([]any{string(p.State), p.Lag, p.RetryCount}, []any{"retry_delay", int64(1), int64(0)})
}
