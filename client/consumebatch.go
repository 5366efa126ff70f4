package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// batch is the messages of one pop while they are handled. Its runs share the lease.
type batch struct {
	*session
	lease    *heldLease
	open     atomic.Int64 // the runs that have not ended
	leftOver atomic.Bool  // a run has ended, and may have left messages leased
}

// run is the messages of a batch that are handled one after the other, and then acked together.
type run struct {
	*batch
	messages []Message
	leased   context.Context // ends when the lease is lost on a partition of messages
	working  context.Context // of the handlers; ends at a shutdown too
	cancel   func(cause error)
}

// newRuns makes a run of each part of a pop, and starts to renew its lease. The caller must do each run.
func (s *session) newRuns(ctx context.Context, claimed *Claimed, parts ...[]Message) []*run {
	b, partitions := &batch{session: s}, map[string]*heldPartition{}
	runs := make([]*run, len(parts))
	for i, messages := range parts {
		leased, endLease := context.WithCancelCause(context.WithoutCancel(ctx))
		working, endWork := context.WithCancelCause(ctx)
		runs[i] = &run{batch: b, messages: messages, leased: leased, working: working, cancel: func(cause error) {
			endWork(cause) // first, so that the error of a handler which sees either is no failure
			endLease(cause)
		}}
		for _, m := range messages {
			partitions[m.PartitionID] = &heldPartition{lose: runs[i].cancel}
		}
	}
	b.open.Store(int64(len(runs)))
	b.lease = s.client.keepLease(ctx, claimed, s.options.Lease, partitions)
	return runs
}

// do handles the messages, and settles them also if the handler panics.
func (r *run) do(ctx context.Context) {
	var acks, failures []Ack
	rest, panicked := r.messages, false
	failed := map[string]bool{} // by partition id
	defer func() {
		if panicked { // its partition is released instead, which counts towards a delivery limit
			failed[rest[0].PartitionID] = true
		}
		acks = append(acks, r.excuseAtShutdown(ctx, failures)...)
		r.settle(ctx, append(acks, r.handBack(rest, failed)...), !panicked && !r.lost())
	}()
	if len(r.messages) > 1 && !r.lease.limit.IsZero() {
		return // they would share one time limit, which the pop did not know of
	}
	for i, m := range r.messages {
		if failed[m.PartitionID] {
			continue // completing m would also complete the message that failed
		}
		rest = r.messages[i:]
		if r.working.Err() != nil || r.lease.remaining() <= 0 {
			return
		}
		hand, handler := r.take(m, acks, r.messages[i+1:]), r.handlerOf(m)
		err := ErrJobCancelled
		if r.lease.watch(hand) {
			err = hand.call(handler)
		}
		if loss := hand.log.finish(); loss != nil {
			r.report(fmt.Errorf("message %q: %w", m.JobID(), loss))
		}
		if crash, ok := err.(*panicError); ok && !handler.recovers {
			panicked = true
			r.report(fmt.Errorf("message %q: %w", m.JobID(), crash))
			panic(crash.value)
		}
		if w, waits := err.(*wake); waits {
			err = hand.suspend(w)
		}
		switch {
		case hand.completed.Load(): // which has also completed the earlier messages of the partition
			acks = slices.DeleteFunc(acks, func(ack Ack) bool { return ack.PartitionID == m.PartitionID })
		case hand.letGo.Load():
			failed[m.PartitionID] = true
		case err == nil:
			acks = append(acks, hand.completion())
		case hand.cancelled.Load(): // this ack ends the job, and is no failure (J6)
			acks, failed[m.PartitionID] = append(acks, m.Ack(r.options.Group, AckRetry)), true
			continue
		default:
			nack, delayed := nackFor(m, r.options.Group, handler.retries, err)
			if r.working.Err() != nil && !delayed { // a delay must also hold back the next worker
				return
			}
			failed[m.PartitionID] = true
			if delayed || nack.Status == AckDeadLetter {
				acks = append(acks, nack)
			} else {
				failures = append(failures, nack)
			}
		}
		if result := hand.result.Load(); result != nil {
			err = cmp.Or(err, result.leftOut)
		}
		if err != nil {
			r.report(fmt.Errorf("message %q: %w", m.JobID(), err))
		}
	}
	rest = nil
}

// excuseAtShutdown turns failures into retries if a shutdown has begun. A signal to all processes of a service can end
// the child of a handler before it reaches the worker, so it waits a moment after an error that suggests this.
func (r *run) excuseAtShutdown(consuming context.Context, failures []Ack) []Ack {
	if slices.ContainsFunc(failures, suggestsEndedChild) {
		r.client.sleep(consuming, signalDelay)
	}
	if consuming.Err() != nil {
		for i := range failures {
			failures[i].Status, failures[i].RetryLimit = AckRetry, nil
		}
	}
	return failures
}

// suggestsEndedChild looks for the errors of a process and its pipes. It reads the text, as handlers often do not wrap.
func suggestsEndedChild(failure Ack) bool {
	signs := []string{"signal: ", "exit status ", "exec.ExitError", "broken pipe", "EOF"}
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(failure.Error, sign) })
}

func (r *run) lost() bool { return r.leased.Err() != nil || r.lease.remaining() <= 0 }

// handBack returns a retry for the first unhandled message of each partition that is not settled otherwise. A release
// would count against the delivery limit, so a few shutdowns would make a dead letter of a long job.
func (r *run) handBack(unhandled []Message, settled map[string]bool) (acks []Ack) {
	for _, m := range unhandled {
		if !settled[m.PartitionID] && !r.lost() {
			acks, settled[m.PartitionID] = append(acks, m.Ack(r.options.Group, AckRetry)), true
		}
	}
	return acks
}

// settle sends the acks of a run. The last run also releases whatever is still leased, because a lease
// can only be released on all its partitions at once.
func (r *run) settle(consuming context.Context, acks []Ack, finished bool) {
	if consuming.Err() != nil {
		r.awaitPops()
	}
	r.lease.setEnding(true, r.messages...)
	err := r.ackOnceThereIsRoom(consuming, acks)
	r.lease.letGo(r.messages)
	r.cancel(nil)
	r.reportSettling(err)
	if err != nil || !finished {
		r.leftOver.Store(true)
	}
	if r.open.Add(-1) > 0 {
		return
	}
	if err := r.lease.stop(); err != nil {
		r.report(err)
	}
	// At the time limit, a release could come before the broker's failure, and would spare the retry budget.
	if r.leftOver.Load() && !r.lease.atLimit() {
		ctx, cancel := r.settlingContext(consuming)
		defer cancel()
		r.reportSettling(r.client.Release(ctx, r.lease.id))
	}
}

// settlingContext lasts as long as the lease, and a little beyond a shutdown.
func (r *run) settlingContext(consuming context.Context) (context.Context, context.CancelFunc) {
	timeout := settleGrace
	if r.lease.remaining() > 0 {
		timeout = max(timeout, r.lease.length)
	}
	return r.outlive(consuming, timeout, func() time.Duration { return settleGrace })
}

// ackPatiently repeats acks until the broker responds or ctx ends. Even a nack may be repeated. If it has taken effect,
// its lease has ended, so it is charged only once.
func (r *run) ackPatiently(ctx context.Context, acks []Ack) error {
	err := r.ack(ctx, acks)
	for failures := 1; err != nil && transient(err) && r.client.sleep(ctx, backoff(failures)); failures++ {
		err = r.ack(ctx, acks)
		if mayRefuseResult(err, acks) { // a proxy's size limit stays
			break
		}
	}
	return err
}

func (b *batch) reportSettling(err error) {
	if err != nil {
		b.report(fmt.Errorf("settling a batch: %w", err))
	}
}
