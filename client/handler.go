package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Handler processes one message. Returning nil completes the message, and an error fails it, unless
// that comes from [RetryAfter]. ctx ends when the consumer shuts down, or with the cause [ErrLeaseLost],
// [ErrJobCancelled] or [ErrJobTimedOut]. An error returned after that does not count as a failure, unless
// it comes from [FailAfter]. A Handler may call [SetProgress], [Log] and [SetResult]. It must not ack the
// message itself, except through [Complete].
//
// The handler of a job may also be a workflow of [Step], [Sleep], [Event] and [Children].
type Handler func(ctx context.Context, m Message) error

// ErrHandlersHang ends a worker when as many of its handlers as its Concurrency go on after their time limit.
// Go cannot end a goroutine, so the program should exit and be restarted.
var ErrHandlersHang = errors.New("too many handlers ignore the end of their context")

// hangGrace is how long such a handler keeps its place.
const hangGrace = 2 * time.Second

// inHand is the message of a running handler. The handler's context carries it to the functions that report on it.
type inHand struct {
	run       *run
	message   Message
	earlier   []Ack     // those of its run so far, which are not sent yet
	later     []Message // the rest of its run
	result    atomic.Pointer[jobResult]
	unsettled atomic.Pointer[error] // of the last step, unless that has committed or was refused
	stepping  atomic.Bool           // a step is under way or has committed
	completed atomic.Bool           // a step has committed
	cancelled atomic.Bool
	log       jobLog

	replay atomic.Pointer[replay] // nil unless the handler uses durable steps
	letGo  atomic.Bool            // the job gets no ack, because it is suspended or the broker has refused its lease

	// These derive from the contexts of the run, so that a cancel ends no other handler.
	leased, working   context.Context
	endLease, endWork context.CancelCauseFunc
	deriveLeased      sync.Once // few handlers need leased
}

// take prepares the call of the handler for m.
func (r *run) take(m Message, earlier []Ack, later []Message) *inHand {
	hand := &inHand{run: r, message: m, earlier: earlier, later: later}
	hand.working, hand.endWork = context.WithCancelCause(r.working)
	return hand
}

func (hand *inHand) leaseContext() context.Context {
	hand.deriveLeased.Do(func() { hand.leased, hand.endLease = context.WithCancelCause(hand.run.leased) })
	return hand.leased
}

// ref names the job for the requests that carry its lease, from which the broker knows the group.
func (hand *inHand) ref() JobRef {
	m := &hand.message
	return JobRef{Queue: m.Queue, ID: m.TransactionID, Partition: m.Partition}
}

// call runs a handler in a goroutine of its own, so that it can leave one behind that hangs.
func (hand *inHand) call(h TaskHandler) error {
	done := make(chan error, 1)
	go hand.invoke(h.handle, done)
	var timeout <-chan time.Time
	if h.timeout > 0 {
		timeout = time.After(h.timeout)
	}
	var deadline <-chan time.Time
	for lost := hand.run.leased.Done(); ; {
		select {
		case err := <-done:
			return err
		case <-lost: // in an outage a healthy handler goes on too, so it keeps its place until a time limit
			lost = nil
			if at := hand.run.lease.deadline; !at.IsZero() {
				deadline = time.After(time.Until(at))
			}
		case <-deadline:
			return hand.awaitOrLeave(done)
		case <-timeout:
			return hand.timeOut(done, h.timeout)
		}
	}
}

// timeOut stops a handler at the Timeout of its task.
func (hand *inHand) timeOut(done <-chan error, after time.Duration) error {
	hand.stop(ErrJobTimedOut)
	err := hand.awaitOrLeave(done)
	if _, waits := err.(*wake); waits {
		return err
	}
	if err != nil { // a failure even if the handler asks for a free retry, or if its hanging stops the worker
		return FailAfter(0, fmt.Errorf("timed out after %v: %w", after, err))
	}
	return nil
}

// invoke sends the outcome of a handler to done, however that ends.
func (hand *inHand) invoke(handle Handler, done chan<- error) {
	growStack(0)
	err := errGoexit
	defer func() {
		if value := recover(); value != nil {
			err = newPanicError(value)
		}
		done <- err
	}()
	err = usable(handle(context.WithValue(hand.working, inHandKey{}, hand), hand.message))
	if step := hand.unsettled.Load(); err == nil && step != nil {
		err = *step
	}
	if p := hand.replay.Load(); p != nil {
		err = p.finish(err)
	}
}

// growStack gives a new goroutine the stack that a run or a handler needs. Growing it in the middle of that copies many
// frames, which takes a fifth of the CPU time of a worker with short jobs.
//
//go:noinline
func growStack(i int) byte {
	var frame [4 << 10]byte
	return frame[i]
}

var errGoexit = errors.New("the handler has ended its goroutine")

// awaitOrLeave waits for a handler that has timed out, but only for hangGrace.
func (hand *inHand) awaitOrLeave(done <-chan error) error {
	select {
	case err := <-done:
		return err
	case <-time.After(hangGrace):
	}
	s := hand.run.session
	if hung := s.hung.Add(1); hung >= int64(s.options.Concurrency) {
		id := hand.message.JobID()
		s.stop(fmt.Errorf("%w: %d still running, the last for message %q", ErrHandlersHang, hung, id))
	}
	go func() {
		<-done //nolint:errcheck // its job was settled without it
		s.hung.Add(-1)
	}()
	return errors.New("the handler is still running")
}

// cancel tells the handler that its job is cancelled.
func (hand *inHand) cancel() {
	hand.cancelled.Store(true)
	hand.stop(ErrJobCancelled)
}

func (hand *inHand) stop(cause error) {
	hand.leaseContext() // sets endLease
	hand.endWork(cause)
	hand.endLease(cause)
}

type inHandKey struct{}

// LeaseContext returns a context for work that a [Handler] wants to finish during a shutdown. Given the
// handler's context, it returns one that ends only when the lease is lost or the job is cancelled, or when
// the messages that are acked together with this one are done. It keeps the values of ctx. It returns any
// other context unchanged.
func LeaseContext(ctx context.Context) context.Context {
	if hand, ok := ctx.Value(inHandKey{}).(*inHand); ok {
		return withValues{hand.leaseContext(), context.WithoutCancel(ctx)}
	}
	return ctx
}

// withValues is a context that also has the values of another, which must never end.
type withValues struct {
	context.Context
	values context.Context
}

// Value falls back to the embedded context, because context.Cause finds the cause through it.
func (c withValues) Value(key any) any {
	if v := c.values.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}
