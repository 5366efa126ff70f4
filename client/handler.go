package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Handler processes one message. Returning nil completes the message, and an error fails it, unless
// that comes from [RetryAfter]. ctx ends when the consumer shuts down, or with the cause [ErrLeaseLost],
// [ErrJobCancelled] or [ErrJobTimedOut]. An error returned after that does not count as a failure, unless
// it comes from [FailAfter]. A Handler may call [SetProgress] and [SetResult]. It must not ack the message
// itself, except through [Complete].
type Handler func(ctx context.Context, m Message) error

// ErrDeadLetter, returned or wrapped by a Handler, makes the message a dead letter
// without further retries.
var ErrDeadLetter = errors.New("permanent failure")

const maxRetryDelay = 24 * time.Hour // the broker rejects an ack with a longer delay

// RetryAfter returns an error with which a Handler has its message delivered again after delay,
// without charging the retry budget. The rest of the partition waits too, so the order is kept.
// The Handler may wrap the error. cause says why, and may be nil. A delay above the broker's
// limit of 24 hours is shortened to that.
func RetryAfter(delay time.Duration, cause error) error {
	delay = min(max(delay, 0), maxRetryDelay)
	if cause == nil {
		return delayError{fmt.Errorf("retry after %v", delay), AckRetry, delay}
	}
	return delayError{fmt.Errorf("retry after %v: %w", delay, cause), AckRetry, delay}
}

// FailAfter is [RetryAfter] that charges the retry budget, so the message becomes a dead letter once
// that is spent. With a delay of 0, the queue's own retry delay applies.
func FailAfter(delay time.Duration, cause error) error {
	return delayError{cmp.Or(cause, errors.New("failed")), AckFailed, min(max(delay, 0), maxRetryDelay)}
}

// delayError is an error with which a handler chooses the status and the delay of its ack.
type delayError struct {
	error
	status AckStatus
	delay  time.Duration
}

func (e delayError) Unwrap() error { return e.error }

// nackFor returns the ack for a message whose handler has returned err, and whether the handler has
// chosen a delay.
func nackFor(m Message, group string, err error) (nack Ack, delayed bool) {
	nack = m.Ack(group, AckFailed)
	nack.Error = err.Error()
	if errors.Is(err, ErrDeadLetter) {
		nack.Status = AckDeadLetter
		return nack, false
	}
	chosen, delayed := errors.AsType[delayError](err)
	if delayed {
		nack.Status, nack.DelayMs = chosen.status, (chosen.delay + time.Millisecond - 1).Milliseconds()
	}
	return nack, delayed
}

// inHand is the message of a running handler. The handler's context carries it to Complete, SetProgress and SetResult.
type inHand struct {
	run       *run
	message   Message
	earlier   []Ack     // those of its run so far, which are not sent yet
	later     []Message // the rest of its run
	result    atomic.Pointer[jobResult]
	completed atomic.Bool
	cancelled atomic.Bool

	// These derive from the contexts of the run, so that a cancel ends no other handler.
	leased, working   context.Context
	endLease, endWork context.CancelCauseFunc
}

// take prepares the call of the handler for m.
func (r *run) take(m Message, earlier []Ack, later []Message) *inHand {
	hand := &inHand{run: r, message: m, earlier: earlier, later: later}
	hand.leased, hand.endLease = context.WithCancelCause(r.leased)
	hand.working, hand.endWork = context.WithCancelCause(r.working)
	return hand
}

// cancel tells the handler that its job is cancelled.
func (hand *inHand) cancel() {
	hand.cancelled.Store(true)
	hand.endWork(ErrJobCancelled)
	hand.endLease(ErrJobCancelled)
}

type inHandKey struct{}

// LeaseContext returns a context for work that a [Handler] wants to finish during a shutdown. Given the
// handler's context, it returns one that ends only when the lease is lost or the job is cancelled, or when
// the messages that are acked together with this one are done. It keeps the values of ctx. It returns any
// other context unchanged.
func LeaseContext(ctx context.Context) context.Context {
	if hand, ok := ctx.Value(inHandKey{}).(*inHand); ok {
		return withValues{hand.leased, context.WithoutCancel(ctx)}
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

// Complete commits t and completes the message of a [Handler] in one atomic step, so the pushes, key
// writes and timers of t take effect once however often the message is delivered. ctx is the
// handler's context, or derives from it. The message's ack comes first in the result, and stores what
// the handler has passed to [SetResult].
//
// After a success the message stays completed, whatever the handler returns. After an error, which is
// one of [Client.Commit], the handler's result decides as usual. Returning that error is always safe:
// if the step has committed although its response was lost, the broker rejects the failure.
func Complete(ctx context.Context, t Transaction) (Committed, error) {
	hand, ok := ctx.Value(inHandKey{}).(*inHand)
	if !ok {
		return Committed{}, errors.New("only a handler of Consume can complete its message, with its own context")
	}
	completion, err := hand.completion()
	if err != nil {
		return Committed{}, err
	}
	if !hand.completed.CompareAndSwap(false, true) {
		return Committed{}, errors.New("the handler has already completed its message")
	}
	r, m := hand.run, hand.message
	if !slices.ContainsFunc(hand.later, func(next Message) bool { return next.PartitionID == m.PartitionID }) {
		r.lease.setEnding(true, m)
	}
	// The ack also completes the earlier messages of the partition, whose results could not be stored afterwards.
	earlier := slices.DeleteFunc(slices.Clone(hand.earlier), func(ack Ack) bool {
		return ack.PartitionID != m.PartitionID || !hasResult(ack)
	})
	t.Acks = slices.Concat(earlier, []Ack{completion}, t.Acks)
	done, err := r.client.Commit(ctx, t)
	if err != nil {
		r.lease.setEnding(false, m)
		hand.completed.Store(false)
		return done, err
	}
	done.Messages = done.Messages[len(earlier):]
	return done, nil
}
