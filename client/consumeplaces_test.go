package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// started waits for one call of the handler for each of ids, in any order.
func (w *consumer) started(ids string) map[string]handlerCall {
	w.Helper()
	calls := map[string]handlerCall{}
	var got []string
	for range strings.FieldsSeq(ids) {
		call := receive(w.rig, w.calls)
		calls[call.id], got = call, append(got, call.id)
	}
	slices.Sort(got)
	w.equal(strings.Join(got, " "), ids)
	return calls
}

func (r *rig) configure(queue string, options map[string]any) {
	r.Helper()
	_, err := r.direct.Configure(r.Context(), QueueConfig{Queue: queue, Options: options})
	r.ok(err)
}

func (r *rig) pushTo(queue string, n int) {
	r.Helper()
	var items []Item
	for i := range n {
		id := fmt.Sprint(queue, i)
		items = append(items, Item{Queue: queue, Partition: id, TransactionID: id, Payload: []byte("1")})
	}
	_, err := r.direct.Push(r.Context(), items)
	r.ok(err)
}

func TestConcurrencyClaimsOnlyForFreePlaces(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2 b1 c1 d1")
	w := r.consume(r.proxied, ConsumeOptions{Concurrency: 3})
	calls := w.started("a1 b1 c1")
	r.equal(r.requests("/pop"), 1)
	r.pop("", "d1")
	calls["a1"].result <- nil
	w.next("a2")
}

func TestASlowPartitionKeepsItsLeaseAndHoldsNoOtherBack(t *testing.T) {
	r := newRig(t)
	r.push("a1 b1 b2 c1")
	w := r.consume(r.direct, ConsumeOptions{Concurrency: 3, Lease: 2 * time.Second})
	calls := w.started("a1 b1 c1")
	calls["b1"].result <- nil
	w.complete("b2")
	calls["c1"].result <- errors.New("declined")
	w.complete("c1")
	r.equal(receive(r, w.errs).Error(), `message "c1": declined`)

	stolen, err := r.direct.Pop(t.Context(), Pop{Queue: "q", Partition: "a", Wait: 3 * time.Second})
	r.ok(err)
	r.equal([]any{len(stolen), calls["a1"].ctx.Err()}, []any{0, nil})
	w.finish(calls["a1"])
	r.equal([]int{len(w.errs), len(w.calls)}, []int{0, 0})
}

func TestARejectedAckConcernsOnlyItsRun(t *testing.T) {
	r := newRig(t)
	r.push("a1 b1 c1")
	var runs []readyAcks
	for _, m := range r.pop("", "a1 b1 c1") {
		runs = append(runs, readyAcks{[]Ack{m.Ack("", AckCompleted)}, make(chan error, 1)})
	}
	runs[1].acks[0].TransactionID = "ghost"
	r.proxied.sendTogether(t.Context(), runs)
	r.ok(<-runs[0].result)
	r.is(<-runs[1].result, ErrAckRejected)
	r.ok(<-runs[2].result)
	r.equal(r.requests("/ack"), 1)
}

func TestConcurrentPartitionsStayInOrderAndShareRequests(t *testing.T) {
	const partitions, each, concurrency = 100, 12, 80
	for _, batch := range []int{0, 5} {
		t.Run(fmt.Sprint("batch ", batch), func(t *testing.T) {
			r := newRig(t)
			var items []Item
			for i := range partitions * each {
				items = append(items, Item{Queue: "q", Partition: fmt.Sprint(i % partitions), Payload: []byte("1")})
			}
			_, err := r.direct.Push(t.Context(), items)
			r.ok(err)

			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			var mu sync.Mutex
			next, handled := map[string]int64{}, 0
			o := ConsumeOptions{Queue: "q", Concurrency: concurrency, Batch: batch, OnError: func(err error) { t.Error(err) }}
			r.ok(r.proxied.Consume(ctx, o, func(_ context.Context, m Message) error {
				mu.Lock()
				defer mu.Unlock()
				if m.Offset != next[m.Partition] {
					t.Errorf("partition %s: got offset %d, want %d", m.Partition, m.Offset, next[m.Partition])
				}
				next[m.Partition]++
				handled++
				if handled == len(items) {
					stop()
				}
				return nil
			}))
			r.equal(handled, len(items))
			r.pop("", "")
			if requests := r.requests("/pop") + r.requests("/ack"); requests >= len(items)/max(batch, 1) {
				t.Errorf("%d requests for %d messages", requests, len(items))
			}
		})
	}
}

func TestAConcurrentShutdownWaitsForEveryHandler(t *testing.T) {
	r := newRig(t)
	r.configure("q", map[string]any{"retryLimit": 0})
	r.push("a1 a2 b1 c1")
	w := r.consume(r.direct, ConsumeOptions{Concurrency: 3, Batch: 2, Lease: time.Hour})
	calls := w.started("a1 b1 c1")
	w.cancel()
	receive(r, calls["b1"].ctx.Done())
	calls["b1"].result <- calls["b1"].ctx.Err()
	calls["a1"].result <- nil
	calls["c1"].result <- nil
	r.ok(receive(r, w.done))
	left, err := r.direct.Pop(t.Context(), Pop{Queue: "q", Partitions: 8})
	r.ok(err)
	slices.SortFunc(left, func(a, b Message) int { return strings.Compare(a.Partition, b.Partition) })
	r.equal(len(left), 2)
	r.equal([]string{left[0].TransactionID, left[1].TransactionID}, []string{"a2", "b1"})
}

func TestConcurrentHandlersSurviveARestart(t *testing.T) {
	r := newRig(t)
	r.push("a1 a2 b1")
	w := r.consume(r.direct, ConsumeOptions{Concurrency: 4, Lease: time.Hour})
	calls := w.started("a1 b1")
	r.broker.Kill()
	calls["a1"].result <- nil
	calls["b1"].result <- ErrDeadLetter
	r.ok(r.broker.Start())
	w.finish(w.next("a2"))
	r.equal(len(r.deadLetters()), 1)
}

func TestAFailureWhoseResponseIsLostIsChargedOnce(t *testing.T) {
	r := newRig(t)
	r.configure("q", map[string]any{"retryLimit": 1})
	r.push("a1")
	w := r.consume(r.proxied, ConsumeOptions{Concurrency: 1})
	r.loseNext("/ack")
	w.next("a1").result <- errors.New("declined")
	w.finish(w.next("a1"))
	r.equal([]int{r.requests("/ack"), len(r.deadLetters())}, []int{3, 0})
}

func TestAnIdleQueueKeepsNoPlace(t *testing.T) {
	r := newRig(t)
	r.push("a1 b1")
	w := r.consume(r.direct, ConsumeOptions{Queues: []string{"idle", "other", "q"}, Concurrency: 2})
	calls := w.started("a1 b1")
	r.pushTo("other", 1)
	select {
	case <-w.calls:
		t.Fatal("a third handler runs")
	case <-time.After(200 * time.Millisecond):
	}
	calls["a1"].result <- nil
	w.next("other0")
}

func TestBusyQueuesTakeTurns(t *testing.T) {
	r := newRig(t)
	const small = 50 // so many that the other queue begins meanwhile, even on a busy machine
	r.pushTo("bulk", 20*small)
	r.pushTo("small", small)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	handled := map[string]int{}
	r.ok(r.direct.Consume(ctx, ConsumeOptions{Queues: []string{"bulk", "small"}}, func(_ context.Context, m Message) error {
		handled[m.Queue]++
		if handled["small"] == small {
			stop()
		}
		return nil
	}))
	if handled["small"] != small || handled["bulk"] == 0 || handled["bulk"] > 4*small {
		t.Errorf("handled %v", handled)
	}
}

func TestARejectionOfOneQueueEndsAll(t *testing.T) {
	r := newRig(t)
	w := r.consume(r.direct, ConsumeOptions{Queues: []string{strings.Repeat("long", 1000)}})
	if failure, ok := errors.AsType[*Error](receive(r, w.done)); !ok || failure.Status/100 != 4 {
		t.Fatalf("got %v", failure)
	}
}

func TestConsumeRefusesBadOptions(t *testing.T) {
	c, err := New("http://127.0.0.1:1", "")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that accepted options return nil without a request
	for _, o := range []ConsumeOptions{{}, {Queues: []string{"q", ""}}, {Queue: "q", Concurrency: -1}} {
		if c.Consume(ctx, o, func(context.Context, Message) error { return nil }) == nil {
			t.Errorf("%+v was accepted", o)
		}
	}
}

func TestALostPartitionEndsOnlyItsOwnHandler(t *testing.T) {
	r := newRig(t)
	r.push("a1 b1")
	w := r.consume(r.direct, ConsumeOptions{Concurrency: 2, Lease: 3 * time.Second})
	calls := w.started("a1 b1")
	_, err := r.direct.Seek(t.Context(), Seek{Queue: "q", Partition: "a", ToEnd: true})
	r.ok(err)
	receive(r, calls["a1"].ctx.Done())
	r.is(context.Cause(calls["a1"].ctx), ErrLeaseLost)
	stolen, err := r.direct.Pop(t.Context(), Pop{Queue: "q", Partition: "b", Wait: 4 * time.Second})
	r.ok(err)
	r.equal([]any{len(stolen), calls["b1"].ctx.Err()}, []any{0, nil})
	calls["a1"].result <- calls["a1"].ctx.Err()
	w.finish(calls["b1"])
	r.is(receive(r, w.errs), ErrLeaseLost)
}

func TestAPartitionWhoseAckFailsIsNotRenewedWithTheOthers(t *testing.T) {
	r := newRig(t)
	r.push("a1 b1")
	s := &session{client: r.direct, options: ConsumeOptions{Lease: time.Second}, report: func(error) {}}
	s.handlerOf = func(Message) TaskHandler { return TaskHandler{handle: completeAll} }
	s.ack = func(context.Context, []Ack) error { return &Error{Status: http.StatusBadRequest} }
	claimed := s.pop(t.Context(), Pop{Queue: "q", Partitions: 2})
	messages := claimed.Messages
	runs := s.newRuns(t.Context(), &claimed, messages[:1], messages[1:])
	runs[0].do(t.Context())
	defer runs[1].do(t.Context())
	again, err := r.direct.Pop(t.Context(), Pop{Queue: "q", Partition: messages[0].Partition, Wait: 30 * time.Second})
	r.ok(err)
	r.equal(len(again), 1)
}

// pollWatcher is a transport that tells of each pop, and counts the acks that it sends while one is open.
type pollWatcher struct {
	http.Transport
	pops             chan struct{}
	open, acksBeside atomic.Int64
}

func (p *pollWatcher) RoundTrip(req *http.Request) (*http.Response, error) {
	if strings.Contains(req.URL.Path, "/pop") {
		p.open.Add(1)
		defer p.open.Add(-1)
		p.pops <- struct{}{}
	} else {
		p.acksBeside.Add(p.open.Load())
	}
	return p.Transport.RoundTrip(req)
}

func TestAShutdownHandsNothingBackToItsOwnPoll(t *testing.T) {
	r := newRig(t)
	r.push("a1")
	watcher := &pollWatcher{pops: make(chan struct{}, 10)}
	c, err := Open(Config{URLs: []string{r.broker.URL}, HTTPClient: &http.Client{Transport: watcher}})
	r.ok(err)
	w := r.consume(c, ConsumeOptions{Concurrency: 2, Lease: time.Hour})
	call := w.next("a1")
	receive(r, watcher.pops)
	receive(r, watcher.pops)
	w.cancel()
	call.result <- context.Canceled
	r.ok(receive(r, w.done))
	r.equal(watcher.acksBeside.Load(), int64(0))
	r.pop("", "a1")
}
