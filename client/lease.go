package client

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"queend/api/wire"
)

// heldLease is the lease of one pop, which a goroutine renews until stop is called. Its
// expiry is tracked on the local monotonic clock, so the broker's clock may differ.
type heldLease struct {
	id     string
	length time.Duration
	expiry atomic.Pointer[time.Time]
	limit  time.Time // from when the broker may have ended it for maxRunSeconds; zero means never

	deadline time.Time // when its handlers time out for maxRunSeconds; zero means never

	mu         sync.Mutex
	partitions map[string]*heldPartition // those that are renewed, by id
	loss       error                     // the first

	cancel context.CancelFunc
	ended  chan struct{}
}

type heldPartition struct {
	lose   func(error) // ends its run
	ending bool        // an ack may have ended the lease on it, which is then no loss
	over   bool        // a renewal has found it ended, for whatever reason

	cancelled map[string]bool // by transaction id
	current   *inHand         // the message whose handler has started last
}

// keepLease starts to renew a lease on partitions. Renewal outlives consuming, because a handler may still
// be finishing during a shutdown. The runs end after the queue's maxRunSeconds.
func (c *Client) keepLease(
	consuming context.Context, claimed *Claimed, length time.Duration, partitions map[string]*heldPartition,
) *heldLease {
	ctx, cancel := context.WithCancel(context.WithoutCancel(consuming))
	id, maxRun := claimed.Messages[0].LeaseID, time.Duration(claimed.MaxRunSeconds)*time.Second
	l := &heldLease{id: id, partitions: partitions, length: length, cancel: cancel, ended: make(chan struct{})}
	l.expiry.Store(new(claimed.sent.Add(length)))
	if maxRun > 0 {
		// The broker counts from the claim, which was a little earlier than its response.
		l.limit = time.Now().Add(maxRun - min(maxRun/4, time.Second))
		l.deadline = time.Now().Add(maxRun)
	}
	// A long poll does not tell when the lease began, and its response may have been held up. Only a renewal then
	// shows whether a handler may start.
	if l.remaining() < length/4 {
		if err := c.renewOnce(consuming, l, length); err != nil && consuming.Err() == nil {
			l.expire(err)
		}
	}
	go func() {
		defer close(l.ended)
		if maxRun > 0 {
			defer time.AfterFunc(time.Until(l.deadline), l.timeOut).Stop()
		}
		c.renew(ctx, l)
	}()
	return l
}

// renew extends l after each third of its length or sooner, until ctx ends or l has expired.
func (c *Client) renew(ctx context.Context, l *heldLease) {
	interval := min(l.length/3, maxRenewalInterval)
	for wait, failures := interval, 0; c.sleep(ctx, min(wait, l.remaining()/2)); {
		// A connection that has gone silent must leave time for another attempt.
		switch err := c.renewOnce(ctx, l, min(l.remaining(), max(l.length/3, maxRenewalInterval))); {
		case ctx.Err() != nil:
			return
		case err == nil:
			wait, failures = interval, 0
		case l.remaining() <= 0:
			l.expire(err)
			return
		default:
			failures++
			wait = backoff(failures)
		}
	}
}

func (c *Client) renewOnce(ctx context.Context, l *heldLease, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sent := time.Now()
	body := map[string]any{"seconds": wholeSeconds(l.length), "partitionIds": l.partitionIDs()}
	out, err := post[wire.ExtendAnswer](ctx, c, true, api("lease", l.id, "extend"), body)
	if err != nil {
		return err
	}
	l.noteLosses(out)
	l.noteCancels(out)
	l.expiry.Store(new(sent.Add(l.length)))
	return nil
}

// noteLosses ends the runs that still need a partition which the broker has not renewed.
func (l *heldLease) noteLosses(r wire.ExtendAnswer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range r.Lost {
		if p := l.partitions[id]; p != nil {
			p.over = true
		}
	}
	for id, p := range l.partitions {
		if !p.ending && slices.Contains(r.Lost, id) {
			cause := fmt.Errorf("%w on partition %s", ErrLeaseLost, id)
			if l.atLimit() {
				cause = ErrJobTimedOut
			}
			l.loss = cmp.Or(l.loss, cause)
			p.lose(cause)
		}
	}
}

// noteCancels ends the handlers of cancelled jobs, and keeps those that are still to come from starting.
func (l *heldLease) noteCancels(r wire.ExtendAnswer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, job := range r.Cancelled {
		p := l.partitions[job.PartitionID]
		if p == nil {
			continue
		}
		if p.cancelled == nil {
			p.cancelled = map[string]bool{}
		}
		p.cancelled[job.TransactionID] = true
		if p.current != nil && p.current.message.TransactionID == job.TransactionID {
			p.current.cancel()
		}
	}
}

// watch passes a cancel of its job on to hand, and reports whether there has been none so far.
func (l *heldLease) watch(hand *inHand) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.partitions[hand.message.PartitionID]
	p.current = hand
	if p.cancelled[hand.message.TransactionID] {
		hand.cancel()
	}
	return !hand.cancelled.Load()
}

// atLimit reports whether the broker may have ended the lease for maxRunSeconds.
func (l *heldLease) atLimit() bool { return !l.limit.IsZero() && time.Now().After(l.limit) }

// holdsAny reports whether the lease may still hold the message of one of the acks.
func (l *heldLease) holdsAny(acks []Ack) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.atLimit() && slices.ContainsFunc(acks, func(ack Ack) bool {
		p := l.partitions[ack.PartitionID]
		return p != nil && !p.over
	})
}

// timeOut ends the runs that still need the lease.
func (l *heldLease) timeOut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.partitions {
		if !p.ending {
			l.loss = cmp.Or(l.loss, ErrJobTimedOut)
			p.lose(ErrJobTimedOut)
		}
	}
}

// expire ends all runs, after a renewal has failed with err.
func (l *heldLease) expire(err error) {
	cause := fmt.Errorf("%w: it could not be renewed in time: %w", ErrLeaseLost, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loss = cmp.Or(l.loss, cause)
	for _, p := range l.partitions {
		p.lose(cause)
	}
}

// setEnding must be called with true before an ack that may end the lease on the partitions of
// messages, so that renew does not take them for lost.
func (l *heldLease) setEnding(ending bool, messages ...Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range messages {
		if p := l.partitions[m.PartitionID]; p != nil {
			p.ending = ending
		}
	}
}

// letGo ends the renewal of the partitions of messages. One whose ack has failed then expires.
func (l *heldLease) letGo(messages []Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range messages {
		delete(l.partitions, m.PartitionID)
	}
}

func (l *heldLease) partitionIDs() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.AppendSeq([]string{}, maps.Keys(l.partitions))
}

func (l *heldLease) remaining() time.Duration { return time.Until(*l.expiry.Load()) }

// stop ends the renewal, and returns the reason if the lease was lost on a partition.
func (l *heldLease) stop() error {
	l.cancel()
	<-l.ended
	l.mu.Lock() // timeOut may still be running
	defer l.mu.Unlock()
	return l.loss
}
