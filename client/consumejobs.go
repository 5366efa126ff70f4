package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// These are the values of [context.Cause] for the context of a [Handler] whose job should stop.
var (
	// ErrJobCancelled means that somebody has cancelled the job. If the handler returns nil
	// all the same, the job is completed.
	ErrJobCancelled = errors.New("job cancelled")

	// ErrJobTimedOut means that the lease has reached the queue's maxRunSeconds, so the broker
	// fails the job. It also matches [ErrLeaseLost].
	ErrJobTimedOut = fmt.Errorf("%w: timed out after the queue's maxRunSeconds", ErrLeaseLost)
)

// maxResultBytes is the broker's limit for the result of a job (J4).
const maxResultBytes = 256 << 10

var errNoHandler = errors.New("only a handler of Consume can report on its job, with its own context")

// SetProgress stores v as the progress of the job of a [Handler], in up to 4 KiB of JSON. ctx is the
// handler's context, or derives from it. Each call is a durable write, so report about once a second.
//
// If the job is cancelled, SetProgress ends the handler's context and returns [ErrJobCancelled]. A handler
// may ignore any error, because its context also ends if the lease is lost.
func SetProgress(ctx context.Context, v any) error {
	hand, ok := ctx.Value(inHandKey{}).(*inHand)
	if !ok {
		return errNoHandler
	}
	m := &hand.message
	ref := JobRef{Queue: m.Queue, ID: m.TransactionID, Partition: m.Partition}
	cancelled, err := hand.run.client.SetJobProgress(ctx, ref, m.LeaseID, v)
	switch {
	case cancelled:
		hand.cancel()
		return ErrJobCancelled
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// SetResult makes v the result of the job of a [Handler], in up to 256 KiB of JSON. ctx is the handler's
// context, or derives from it. The result is stored with the ack, once the handler returns nil or calls
// [Complete]. A later call replaces it.
//
// If v is too large or cannot be encoded, SetResult returns an error, with which the job fails even if
// the handler returns nil. The job also fails if the broker refuses the result.
func SetResult(ctx context.Context, v any) error {
	hand, ok := ctx.Value(inHandKey{}).(*inHand)
	if !ok {
		return errNoHandler
	}
	if hand.completed.Load() {
		return errors.New("the result must be set before the handler completes its message")
	}
	text, err := encodeResult(v)
	hand.result.Store(&jobResult{text, err})
	return err
}

// jobResult is the outcome of a call of SetResult.
type jobResult struct {
	text JSONText
	err  error
}

func encodeResult(v any) (JSONText, error) {
	text, err := encode(v)
	text = bytes.TrimSpace(text)
	switch {
	case err != nil:
		return "", fmt.Errorf("the result is not JSON: %w", err)
	case !utf8.Valid(text):
		return "", errors.New("the result is not JSON: it is not valid UTF-8")
	case len(text) > maxResultBytes:
		return "", fmt.Errorf("the result is %w: it has %d bytes, and may have at most %d",
			ErrTooLarge, len(text), maxResultBytes)
	}
	return JSONText(text), nil
}

// completion returns the ack that completes the message with its result, or why that result is unusable.
func (hand *inHand) completion() (ack Ack, err error) {
	ack = hand.message.Ack(hand.run.options.Group, AckCompleted)
	if result := hand.result.Load(); result != nil {
		ack.Result, err = result.text, result.err
	}
	return ack, err
}

func hasResult(ack Ack) bool { return ack.Result != "" }

// mayRefuseResult reports whether a result among acks can be the reason why sending them has returned err.
func mayRefuseResult(err error, acks []Ack) bool {
	_, isResponse := errors.AsType[*Error](err)
	if !isResponse || isNoFaultOfAcks(err) || !slices.ContainsFunc(acks, hasResult) {
		return false
	}
	return !errors.Is(err, ErrLeaseLost) && !errors.Is(err, ErrUnauthorized) && !errors.Is(err, ErrForbidden)
}

// ackAroundRefusals sends acks in their order. The broker refuses a whole request for one result, or for their total
// size, so it then sends each half alone, and fails the message whose result is refused. failed collects the
// partitions of those, whose later acks are left out because they would complete the failed message.
func (r *run) ackAroundRefusals(ctx context.Context, acks []Ack, failed map[string]bool) error {
	acks = slices.DeleteFunc(acks, func(ack Ack) bool { return failed[ack.PartitionID] })
	err := r.ackPatiently(ctx, acks)
	if !mayRefuseResult(err, acks) {
		return err
	}
	if half := len(acks) / 2; half > 0 {
		err = r.ackAroundRefusals(ctx, acks[:half], failed)
		return cmp.Or(err, r.ackAroundRefusals(ctx, acks[half:], failed))
	}
	nack := acks[0]
	err = fmt.Errorf("the broker has refused the result: %w", err)
	nack.Status, nack.Result, nack.Error = AckFailed, "", err.Error()
	failed[nack.PartitionID] = true
	r.report(fmt.Errorf("message %q: %w", nack.TransactionID, err))
	return r.ackPatiently(ctx, []Ack{nack})
}
