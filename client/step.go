package client

import (
	"context"
	"errors"
	"slices"
)

// Complete commits t and completes the message of a [Handler] in one atomic step, so the pushes, key
// writes and timers of t take effect once however often the message is delivered. ctx is the
// handler's context, or derives from it. The message's ack comes first in the result, and stores what
// the handler has passed to [SetResult].
//
// A push whose id exists is dropped if t has no KV and no Timers, and otherwise gives [ErrDuplicate].
//
// After a success the message stays completed, whatever the handler returns. After a refusal, which is
// one of [Client.Commit], the handler's result decides as usual. After any other error the message fails
// even if the handler returns nil, so that the step is not lost. If it has committed although its response
// was lost, the broker rejects that failure.
func Complete(ctx context.Context, t Transaction) (Committed, error) {
	hand, ok := ctx.Value(inHandKey{}).(*inHand)
	if !ok {
		return Committed{}, errors.New("only a handler of Consume can complete its message, with its own context")
	}
	if p := hand.replay.Load(); p != nil {
		if err := p.refusalIn(ctx); err != nil {
			return Committed{}, err
		}
	}
	if !hand.stepping.CompareAndSwap(false, true) {
		return Committed{}, errors.New("the handler has already completed its message")
	}
	hand.unsettled.Store(new(errStepUnderWay))
	hand.log.flush()
	r, m := hand.run, hand.message
	if !slices.ContainsFunc(hand.later, func(next Message) bool { return next.PartitionID == m.PartitionID }) {
		r.lease.setEnding(true, m)
	}
	// The ack also completes the earlier messages of the partition, whose results could not be stored afterwards.
	earlier := slices.DeleteFunc(slices.Clone(hand.earlier), func(ack Ack) bool {
		return ack.PartitionID != m.PartitionID || !hasResult(ack)
	})
	t.Acks = slices.Concat(earlier, []Ack{hand.completion()}, t.Acks)
	done, err := hand.commit(ctx, t, t.Acks[:len(earlier)+1])
	hand.completed.Store(err == nil) // first, because a handler that has not waited may return at any time
	if err != nil && transient(err) {
		hand.unsettled.Store(&err)
	} else {
		hand.unsettled.Store(nil)
	}
	if err != nil {
		r.lease.setEnding(false, m)
		hand.stepping.Store(false)
		return done, err
	}
	done.Messages = done.Messages[len(earlier):]
	return done, nil
}

var errStepUnderWay = errors.New("the handler has returned before its call of Complete")

// commit sends the transaction of a step. own are those of its acks whose results it leaves out if they are refused.
func (hand *inHand) commit(ctx context.Context, t Transaction, own []Ack) (Committed, error) {
	onDuplicate := ""
	if len(t.KV) == 0 && len(t.Timers) == 0 { // or the duplicate may be what keeps those from happening twice
		onDuplicate = "drop"
	}
	done, refusal := hand.run.client.commit(ctx, t, onDuplicate)
	if !mayRefuseResult(refusal, own) || errors.Is(refusal, ErrStorageFull) {
		return done, refusal
	}
	for i := range own {
		own[i].Result = ""
	}
	done, err := hand.run.client.commit(ctx, t, onDuplicate)
	if err == nil {
		hand.result.Store(&jobResult{leftOut: resultLeftOut(refusal)})
	}
	return done, err
}
