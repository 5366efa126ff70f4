package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// heldLease is the lease of a batch, which a goroutine renews until stop is called. Its
// expiry is tracked on the local monotonic clock, so the broker's clock may differ.
type heldLease struct {
	id         string
	partitions int
	length     time.Duration
	expiry     atomic.Pointer[time.Time]

	cancel context.CancelFunc
	ended  chan error
}

// keepLease starts to renew the lease of messages, and calls lost if that fails. Renewal
// outlives ctx, because a handler may still be finishing during a shutdown.
func (c *Client) keepLease(ctx context.Context, messages []Message, length time.Duration, lost func(error)) *heldLease {
	partitions := map[string]bool{}
	for _, m := range messages {
		partitions[m.PartitionID] = true
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l := &heldLease{id: messages[0].LeaseID, partitions: len(partitions), length: length, cancel: cancel, ended: make(chan error, 1)}
	l.expiry.Store(new(time.Now().Add(length)))
	go func() {
		err := c.renew(ctx, l)
		if err != nil {
			lost(err)
		}
		l.ended <- err
	}()
	return l
}

// renew extends l after each third of its length. It returns nil when ctx ends, and an
// error that matches ErrLeaseLost when any partition of l can no longer be relied on.
func (c *Client) renew(ctx context.Context, l *heldLease) error {
	for wait, failures := l.length/3, 0; c.sleep(ctx, min(wait, l.remaining())); {
		sent := time.Now()
		attempt, cancel := context.WithTimeout(ctx, l.remaining())
		held, err := c.Extend(attempt, l.id, l.length)
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrLeaseLost):
			return err
		case err == nil && held < l.partitions:
			return fmt.Errorf("%w on %d of %d partitions", ErrLeaseLost, l.partitions-held, l.partitions)
		case err == nil:
			l.expiry.Store(new(sent.Add(l.length)))
			wait, failures = l.length/3, 0
		case l.remaining() <= 0:
			return fmt.Errorf("%w: it could not be renewed in time: %w", ErrLeaseLost, err)
		default:
			failures++
			wait = backoff(failures)
		}
	}
	return nil
}

func (l *heldLease) remaining() time.Duration { return time.Until(*l.expiry.Load()) }

// stop ends the renewal, and returns the reason if the lease was lost.
func (l *heldLease) stop() error {
	l.cancel()
	return <-l.ended
}
