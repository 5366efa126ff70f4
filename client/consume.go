package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"
)

// ConsumeOptions holds the settings of [Client.Consume]. Only Queue is required.
type ConsumeOptions struct {
	Queue     string
	Partition string // empty means all partitions
	Group     string // empty means the default group
	Mode      string // "all" makes a new named group start at the oldest message
	Worker    string // names this consumer in the lists of leases and workers

	Batch      int           // messages in one pop; the default is 20
	Partitions int           // partitions in one pop; the default is 1, or up to 64 on a spread queue
	Lease      time.Duration // rounded up to seconds; the default is 30 seconds

	// OnError receives the errors after which Consume continues: those of the handler,
	// failed requests and lost leases. It runs in the goroutine that called Consume.
	// The default logs them with package slog.
	OnError func(error)
}

// Handler processes one message. Returning nil completes the message, and an error fails
// it, unless that comes from [RetryAfter]. ctx ends when the lease is lost or the consumer shuts
// down, and an error returned after that does not count as a failure. A Handler must not ack
// the message itself.
type Handler func(ctx context.Context, m Message) error

// ErrDeadLetter, returned or wrapped by a Handler, makes the message a dead letter
// without further retries.
var ErrDeadLetter = errors.New("permanent failure")

// RetryAfter returns an error with which a Handler has its message delivered again after delay,
// without charging the retry budget. The rest of the partition waits too, so the order is kept.
// The Handler may wrap the error. cause says why, and may be nil. A delay above the broker's
// limit of 24 hours is shortened to that.
func RetryAfter(delay time.Duration, cause error) error {
	retry := retryError{min(max(delay, 0), maxRetryDelay)}
	if cause == nil {
		return retry
	}
	return fmt.Errorf("%w: %w", retry, cause)
}

type retryError struct{ delay time.Duration }

func (e retryError) Error() string { return fmt.Sprintf("retry after %v", e.delay) }

// nackFor returns the ack for a message whose handler has returned err.
func nackFor(m Message, group string, err error) Ack {
	nack := m.Ack(group, AckFailed)
	nack.Error = err.Error()
	if errors.Is(err, ErrDeadLetter) {
		nack.Status = AckDeadLetter
	} else if retry, ok := errors.AsType[retryError](err); ok {
		nack.Status, nack.DelayMs = AckRetry, (retry.delay + time.Millisecond - 1).Milliseconds()
	}
	return nack
}

const (
	maxRetryDelay = 24 * time.Hour   // the broker rejects an ack with a longer delay
	pollTime      = 20 * time.Second // the wait of one long poll
	responseGrace = 10 * time.Second // added to pollTime before the connection counts as dead
	settleGrace   = 5 * time.Second  // for the acks of a batch after a shutdown or a lost lease
)

// Consume passes the messages of a queue to handle, one at a time and in the order of
// each partition, until ctx ends. Call it from several goroutines to process several
// partitions concurrently. Delivery is at least once.
//
// Consume renews the lease while it handles a batch, and acks the batch at its end. After
// a failure or a [RetryAfter] it skips the rest of that partition's messages, which the broker
// delivers again. It backs off and continues while the broker is unreachable.
//
// When ctx ends, Consume waits for the running handler, acks what is done, releases the
// rest and returns nil. It returns an error if the broker rejects a pop for a lasting
// reason, such as an invalid token. A panic of the handler also settles the batch, and
// then continues up the stack.
func (c *Client) Consume(ctx context.Context, o ConsumeOptions, handle Handler) error {
	if o.Queue == "" || handle == nil {
		return errors.New("a consumer needs a queue and a handler")
	}
	if o.Batch < 0 || o.Partitions < 0 || o.Lease < 0 {
		return errors.New("the batch size, the number of partitions and the lease must not be negative")
	}
	if o.OnError == nil {
		o.OnError = func(err error) { slog.Warn("queend consumer", "queue", o.Queue, "group", o.Group, "error", err) }
	}
	pop := Pop{
		Queue: o.Queue, Partition: o.Partition, Group: o.Group, Mode: o.Mode, Worker: o.Worker,
		Batch: cmp.Or(o.Batch, 20), Partitions: o.Partitions,
		Wait: pollTime, LeaseSeconds: wholeSeconds(cmp.Or(o.Lease, 30*time.Second)),
	}
	o.Lease = time.Duration(pop.LeaseSeconds) * time.Second
	for failures := 0; ctx.Err() == nil; {
		poll, cancel := context.WithTimeout(ctx, pollTime+responseGrace)
		messages, err := c.Pop(poll, pop)
		cancel()
		switch {
		case err == nil:
			failures = 0
			if len(messages) > 0 {
				c.handleBatch(ctx, o, messages, handle)
			}
		case ctx.Err() != nil:
		case transient(err):
			// If the pop took a lease, its messages return when that lease expires.
			o.OnError(fmt.Errorf("pop: %w", err))
			failures++
			c.sleep(ctx, backoff(failures))
		default:
			return err
		}
	}
	return nil
}

// outcome collects the acks of a batch.
type outcome struct {
	completed []Ack
	failed    map[string]Ack // the first failure of each partition, by partition id
	finished  bool           // every message was handled, or skipped after a failure
}

func (c *Client) handleBatch(ctx context.Context, o ConsumeOptions, messages []Message, handle Handler) {
	working, stopWork := context.WithCancelCause(ctx)
	defer stopWork(nil)
	lease := c.keepLease(ctx, messages, o.Lease, stopWork)
	result := outcome{failed: map[string]Ack{}}
	defer func() {
		if err := lease.stop(); err != nil {
			o.OnError(err)
		}
		c.settle(ctx, o, lease, result)
	}()
	for _, m := range messages {
		if _, failed := result.failed[m.PartitionID]; failed {
			continue // completing m would also complete the message that failed
		}
		if working.Err() != nil || lease.remaining() <= 0 {
			return
		}
		err := handle(working, m)
		if err == nil {
			result.completed = append(result.completed, m.Ack(o.Group, AckCompleted))
			continue
		}
		nack := nackFor(m, o.Group, err)
		if working.Err() != nil && nack.Status != AckRetry { // a delay must also hold back the next worker
			return
		}
		result.failed[m.PartitionID] = nack
		o.OnError(fmt.Errorf("message %q: %w", m.TransactionID, err))
	}
	result.finished = true
}

// settle sends the acks of a batch and releases whatever they leave leased. Completions
// and failures go in separate requests, because only completions may be repeated.
func (c *Client) settle(consuming context.Context, o ConsumeOptions, lease *heldLease, result outcome) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(consuming), max(lease.remaining(), settleGrace))
	defer cancel()
	defer context.AfterFunc(consuming, func() {
		c.sleep(ctx, settleGrace)
		cancel()
	})()

	_, ackErr := c.AckBatch(ctx, result.completed)
	for failures := 1; ackErr != nil && transient(ackErr) && c.sleep(ctx, backoff(failures)); failures++ {
		_, ackErr = c.AckBatch(ctx, result.completed)
	}
	nacks := slices.Collect(maps.Values(result.failed))
	_, nackErr := c.AckBatch(ctx, nacks)
	var releaseErr error
	if !result.finished || ackErr != nil || nackErr != nil {
		releaseErr = c.Release(ctx, lease.id)
	}
	if err := errors.Join(ackErr, nackErr, releaseErr); err != nil {
		o.OnError(fmt.Errorf("settling a batch: %w", err))
	}
}
