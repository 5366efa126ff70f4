package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// settler is a consumer that holds acks back until its next request.
type settler interface{ settle() error }

// consumerPool is the running consumers of a row.
type consumerPool struct {
	fixture   *fixture
	how       consumption
	consumers []consumer
	until     atomic.Int64 // the consumers stop when the checker has counted this many messages
	since     atomic.Int64 // when until was set
	last      atomic.Int64 // when the last message was acknowledged
	ends      *latencies
	takes     *latencies
}

// consumption returns the consumer side of the load.
func (s shape) consumption(wait time.Duration) consumption {
	return consumption{partitions: max(s.Partitions, s.Traffic), consumers: s.Consumers, batch: s.TakeBatch, takeFrom: max(1, s.TakeFrom), wait: wait}
}

// connectConsumers creates the consumers of a row.
func (b *fixture) connectConsumers(ctx context.Context, how consumption) (*consumerPool, error) {
	c := &consumerPool{fixture: b, how: how, ends: newLatencies(), takes: newLatencies()}
	c.until.Store(1 << 62)
	for n := range how.consumers {
		one, err := b.consumer(ctx, n, how)
		if err != nil {
			c.close()
			return nil, err
		}
		c.consumers = append(c.consumers, one)
	}
	return c, nil
}

// close closes all connections.
func (c *consumerPool) close() {
	for _, one := range c.consumers {
		one.close()
	}
}

// work runs all consumers until the expected number of messages has arrived. It fails at the
// first message that is out of order, missing or duplicated.
func (c *consumerPool) work(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, one := range c.consumers {
		g.Go(func() error { return c.consume(ctx, one) })
	}
	return g.Wait()
}

// consume runs one consumer.
func (c *consumerPool) consume(ctx context.Context, one consumer) error {
	in := &intake{checker: c.fixture.checker, clock: c.fixture.clock, ends: c.ends, takes: c.takes}
	for ctx.Err() == nil {
		if c.fixture.checker.total.Load() >= c.until.Load() {
			break
		}
		in.now = 0
		if err := one.take(in); err != nil {
			return err
		}
		if in.now != 0 {
			c.done()
		} else if err := c.stuck(); err != nil {
			return err
		}
	}
	// If the last take was empty, it has already sent any acks that were held back.
	if s, ok := one.(settler); ok && in.now != 0 {
		if err := s.settle(); err != nil {
			return err
		}
		c.done()
	}
	return context.Cause(ctx)
}

// deliveryTimeout is how long an acknowledged message may take to arrive after the pushes have
// ended.
const deliveryTimeout = 30 * time.Second

// stuck returns an error if expected messages have not arrived in time.
func (c *consumerPool) stuck() error {
	until, got := c.until.Load(), c.fixture.checker.total.Load()
	if until == 1<<62 || got >= until || c.fixture.clock.now()-max(c.last.Load(), c.since.Load()) < int64(deliveryTimeout) {
		return nil
	}
	return fmt.Errorf("gap: %d messages were acknowledged, %d came, and no more in %v", until, got, deliveryTimeout)
}

// want sets the total number of messages to expect.
func (c *consumerPool) want(total int64) {
	c.since.Store(c.fixture.clock.now())
	c.until.Store(total)
}

// done records the time of the latest ack.
func (c *consumerPool) done() {
	now := c.fixture.clock.now()
	for {
		last := c.last.Load()
		if last >= now || c.last.CompareAndSwap(last, now) {
			return
		}
	}
}

// drainWait is how long a consumer of a backlog waits for more.
const drainWait = 200 * time.Millisecond

// measureDrain consumes all stored messages and returns the metrics of that run.
func (b *fixture) measureDrain(ctx context.Context, how consumption) (metrics, error) {
	c, err := b.connectConsumers(ctx, how)
	if err != nil {
		return nil, err
	}
	defer c.close()
	c.want(b.total)
	before := b.checker.total.Load()
	m, err := b.meter()
	if err != nil {
		return nil, err
	}
	if err := c.work(ctx); err != nil {
		return nil, err
	}
	f, err := m.stop(b.checker.total.Load()-before, c.last.Load())
	if err == nil {
		c.takes.into(f, "take")
	}
	return f, err
}

// measureBoth pushes at a rate while consumers take, and waits for the last
// message.
func (b *fixture) measureBoth(ctx context.Context, feeders []*feeder, p pace, how consumption) (metrics, error) {
	c, err := b.connectConsumers(ctx, how)
	if err != nil {
		return nil, err
	}
	defer c.close()
	m, err := b.meter()
	if err != nil {
		return nil, err
	}
	pushes := newLatencies()
	before := b.total
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return c.work(ctx) })
	g.Go(func() error {
		err := b.run(ctx, feeders, p, pushes)
		c.want(b.total)
		return err
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if b.checker.total.Load() != b.total {
		return nil, fmt.Errorf("%d messages were acknowledged, %d came", b.total, b.checker.total.Load())
	}
	f, err := m.stop(b.total-before, c.last.Load())
	if err == nil {
		pushes.into(f, "push")
		c.ends.into(f, "e2e")
		c.takes.into(f, "take")
	}
	return f, err
}

// waitForAll waits until every pushed message has been delivered. ended receives the result of
// the consumers' work.
func (c *consumerPool) waitForAll(ctx context.Context, ended <-chan error) error {
	for end := time.Now().Add(deliveryTimeout); c.fixture.checker.total.Load() < c.fixture.total; time.Sleep(time.Millisecond) {
		select {
		case err := <-ended:
			return fmt.Errorf("a consumer has ended: %w", err)
		case <-ctx.Done():
			return context.Cause(ctx)
		default:
		}
		if time.Now().After(end) {
			return fmt.Errorf("gap: %d messages were acknowledged, %d came, and no more in %v", c.fixture.total, c.fixture.checker.total.Load(), deliveryTimeout)
		}
	}
	return nil
}
