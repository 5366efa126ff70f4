package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"
)

// These are the values of [context.Cause] for the context of a [Handler] whose job should stop.
var (
	// ErrJobCancelled means that somebody has cancelled the job. If the handler returns nil
	// all the same, the job is completed.
	ErrJobCancelled = errors.New("job cancelled")

	// ErrJobTimedOut means that the job has reached the queue's maxRunSeconds or the Timeout of its
	// [Task], and fails. It also matches [ErrLeaseLost].
	ErrJobTimedOut = fmt.Errorf("%w: the job has timed out", ErrLeaseLost)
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
	cancelled, err := hand.run.client.SetJobProgress(ctx, hand.ref(), hand.message.LeaseID, v)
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
// A result that is too large, cannot be encoded or is refused by the broker is left out and reported to OnError.
// That is no error of SetResult, so the job is completed and its work is not repeated. If the broker's disk is full,
// the worker first waits for room for as long as it can keep the lease.
func SetResult(ctx context.Context, v any) error {
	hand, ok := ctx.Value(inHandKey{}).(*inHand)
	if !ok {
		return errNoHandler
	}
	if hand.stepping.Load() {
		return errors.New("the result must be set before the handler completes its message")
	}
	text, err := encodeResult(v)
	if err != nil {
		err = resultLeftOut(err)
	}
	hand.result.Store(&jobResult{text, err})
	return nil
}

// jobResult is the outcome of a call of SetResult.
type jobResult struct {
	text    JSONText
	leftOut error
}

func resultLeftOut(reason error) error { return fmt.Errorf("its result is left out: %w", reason) }

func encodeResult(v any) (JSONText, error) {
	text, err := encode(v)
	text = bytes.TrimSpace(text)
	switch {
	case err != nil:
		return "", fmt.Errorf("it is not JSON: %w", err)
	case !utf8.Valid(text):
		return "", errors.New("it is not valid UTF-8")
	case len(text) > maxResultBytes:
		return "", fmt.Errorf("it is %w: it has %d bytes, and may have at most %d",
			ErrTooLarge, len(text), maxResultBytes)
	}
	return JSONText(text), nil
}

// completion returns the ack that completes the message with its result.
func (hand *inHand) completion() Ack {
	ack := hand.message.Ack(hand.run.options.Group, AckCompleted)
	if result := hand.result.Load(); result != nil {
		ack.Result = result.text
	}
	return ack
}

func hasResult(ack Ack) bool { return ack.Result != "" }

// mayRefuseResult reports whether a result among acks can be the reason why sending them has returned err.
func mayRefuseResult(err error, acks []Ack) bool {
	refused := errors.Is(err, ErrBadRequest) || errors.Is(err, ErrTooLarge) || errors.Is(err, ErrStorageFull)
	return refused && slices.ContainsFunc(acks, hasResult)
}

// ackOnceThereIsRoom sends acks, and repeats those whose results a full disk refuses. At a shutdown or the end of the
// lease, it leaves those results out.
func (r *run) ackOnceThereIsRoom(consuming context.Context, acks []Ack) error {
	for waits, mayWait := 1, true; ; waits++ {
		round := ackRound{run: r, mayWait: mayWait, noRoom: map[string]bool{}}
		ctx, cancel := r.settlingContext(consuming)
		err := round.send(ctx, acks)
		cancel()
		acks = round.postponed
		if len(acks) == 0 {
			return err
		}
		r.reportSettling(errors.Join(err, ErrStorageFull))
		pause := backoff(waits)
		if !r.lease.limit.IsZero() {
			pause = min(pause, time.Until(r.lease.limit))
		}
		mayWait = r.client.sleep(consuming, pause) && !r.lost() && r.lease.holdsAny(acks)
	}
}

// ackRound is one attempt to send the acks of a run. The later acks of a partition must not pass one that is
// postponed, because they would complete its message.
type ackRound struct {
	*run
	mayWait   bool            // for room on the disk
	noRoom    map[string]bool // by partition id
	postponed []Ack           // those of the partitions in noRoom
}

// send sends acks in their order. The broker refuses a whole request for one result, or for their total size, so it
// then sends each half alone, and postpones or leaves out the result that is refused.
func (r *ackRound) send(ctx context.Context, all []Ack) error {
	var acks []Ack
	for _, ack := range all {
		if r.noRoom[ack.PartitionID] {
			r.postponed = append(r.postponed, ack)
		} else {
			acks = append(acks, ack)
		}
	}
	err := r.ackPatiently(ctx, acks)
	switch half := len(acks) / 2; {
	case !mayRefuseResult(err, acks):
		return err
	case half > 0:
		err = r.send(ctx, acks[:half])
		return cmp.Or(err, r.send(ctx, acks[half:]))
	case r.mayWait && errors.Is(err, ErrStorageFull):
		r.noRoom[acks[0].PartitionID], r.postponed = true, append(r.postponed, acks[0])
		return nil
	}
	i := slices.IndexFunc(r.messages, func(m Message) bool { return m.TransactionID == acks[0].TransactionID })
	r.report(fmt.Errorf("message %q: %w", r.messages[i].JobID(), resultLeftOut(err)))
	acks[0].Result = ""
	return r.ackPatiently(ctx, acks)
}
