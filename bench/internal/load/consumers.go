package load

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// Settler is a consumer that holds acks back until its next request.
type Settler interface{ Settle() error }

// ConsumerPool is the running consumers of a row.
type ConsumerPool struct {
	fixture   *Fixture
	consumers []Consumer
	until     atomic.Int64 // the consumers stop when the checker has counted this many messages
	since     atomic.Int64 // when until was set
	last      atomic.Int64 // when the last message was acknowledged
	Ends      *latencies
	throttled *latencies // like Ends, for Shape.Throttled
	retries   *latencies // like Ends, for second attempts
	takes     *latencies
}

// Consumption returns the consumer side of the load.
func (s Shape) Consumption(wait time.Duration) Consumption {
	return Consumption{
		Partitions: max(s.Partitions, s.Traffic), Consumers: s.Consumers,
		Batch: s.TakeBatch, TakeFrom: max(1, s.TakeFrom), Wait: wait,
	}
}

// ConnectConsumers creates the consumers of a row.
func (b *Fixture) ConnectConsumers(ctx context.Context, how Consumption) (*ConsumerPool, error) {
	c := &ConsumerPool{fixture: b, Ends: NewLatencies(), takes: NewLatencies()}
	c.throttled, c.retries = NewLatencies(), NewLatencies()
	c.until.Store(1 << 62)
	for n := range how.Consumers {
		one, err := b.Consumer(ctx, n, how)
		if err != nil {
			c.Close()
			return nil, err
		}
		c.consumers = append(c.consumers, one)
	}
	return c, nil
}

// Close closes all connections.
func (c *ConsumerPool) Close() {
	for _, one := range c.consumers {
		one.Close()
	}
}

// Work runs all consumers until the expected number of messages has arrived. It fails at the
// first message that is out of order, missing or duplicated.
func (c *ConsumerPool) Work(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, one := range c.consumers {
		g.Go(func() error { return c.consume(ctx, one) })
	}
	return g.Wait()
}

// WorkUntil is Work until at least total messages have arrived since the system was started.
func (c *ConsumerPool) WorkUntil(ctx context.Context, total int64) error {
	c.want(total)
	return c.Work(ctx)
}

// consume runs one consumer.
func (c *ConsumerPool) consume(ctx context.Context, one Consumer) error {
	in := &Intake{
		checker: c.fixture.Checker, reader: NewPayloadReader(c.fixture.Shape),
		Clock: c.fixture.Clock, ends: c.Ends, takes: c.takes, pool: c,
	}
	for ctx.Err() == nil {
		if c.fixture.Checker.Total.Load() >= c.until.Load() {
			break
		}
		in.now = 0
		if err := one.Take(in); err != nil {
			return err
		}
		if in.now != 0 {
			c.done()
		} else if err := c.stuck(); err != nil {
			return err
		}
	}
	// If the last take was empty, it has already sent any acks that were held back.
	if s, ok := one.(Settler); ok && in.now != 0 {
		if err := s.Settle(); err != nil {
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
func (c *ConsumerPool) stuck() error {
	until, got := c.until.Load(), c.fixture.Checker.Total.Load()
	if until == 1<<62 || got >= until || c.fixture.Clock.Now()-max(c.last.Load(), c.since.Load()) < int64(deliveryTimeout) {
		return nil
	}
	return fmt.Errorf("gap: %d messages were acknowledged, %d came, and no more in %v", until, got, deliveryTimeout)
}

// want sets the total number of messages to expect.
func (c *ConsumerPool) want(total int64) {
	c.since.Store(c.fixture.Clock.Now())
	c.until.Store(total)
}

// done records the time of the latest ack.
func (c *ConsumerPool) done() {
	now := c.fixture.Clock.Now()
	for {
		last := c.last.Load()
		if last >= now || c.last.CompareAndSwap(last, now) {
			return
		}
	}
}

// DrainWait is how long a consumer of a backlog waits for more.
const DrainWait = 200 * time.Millisecond

// MeasureDrain consumes all stored messages and returns the metrics of that run.
func (b *Fixture) MeasureDrain(ctx context.Context, how Consumption) (Metrics, error) {
	c, err := b.ConnectConsumers(ctx, how)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	c.want(b.Total)
	before := b.Checker.Total.Load()
	m, err := b.Meter()
	if err != nil {
		return nil, err
	}
	if err := c.Work(ctx); err != nil {
		return nil, err
	}
	f, err := m.Stop(b.Checker.Total.Load()-before, c.last.Load())
	if err == nil {
		c.takes.Into(f, "take")
	}
	return f, err
}

// MeasureBoth pushes at a rate while consumers take, and waits for the last
// message.
func (b *Fixture) MeasureBoth(ctx context.Context, feeders []*Feeder, p Pace, how Consumption) (Metrics, error) {
	c, err := b.ConnectConsumers(ctx, how)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	m, err := b.Meter()
	if err != nil {
		return nil, err
	}
	pushes := NewLatencies()
	before := b.Total
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return c.Work(ctx) })
	g.Go(func() error {
		err := b.Run(ctx, feeders, p, pushes)
		c.want(b.Total)
		return err
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if b.Checker.Total.Load() != b.Total {
		return nil, fmt.Errorf("%d deliveries were due, %d came", b.Total, b.Checker.Total.Load())
	}
	f, err := m.Stop(b.Total-before, c.last.Load())
	if err == nil {
		pushes.Into(f, "push")
		c.Ends.Into(f, "e2e")
		c.takes.Into(f, "take")
	}
	return f, err
}

// WaitForAll waits until every pushed message has been delivered. ended receives the result of
// the consumers' work.
func (c *ConsumerPool) WaitForAll(ctx context.Context, ended <-chan error) error {
	began := c.fixture.Clock.Now()
	for ; c.fixture.Checker.Total.Load() < c.fixture.Total; time.Sleep(time.Millisecond) {
		select {
		case err := <-ended:
			return fmt.Errorf("a consumer has ended: %w", err)
		case <-ctx.Done():
			return context.Cause(ctx)
		default:
		}
		if c.fixture.Clock.Now()-max(c.last.Load(), began) > int64(deliveryTimeout) {
			return fmt.Errorf("gap: %d messages were acknowledged, %d came, and no more in %v", c.fixture.Total, c.fixture.Checker.Total.Load(), deliveryTimeout)
		}
	}
	return nil
}
