package load

import (
	"context"
	"sync/atomic"
	"time"
)

// LateAfter is the latency from which a message counts as late.
const LateAfter = 100 * time.Millisecond

// Counts is what has happened to the messages of a steady load since its system started.
type Counts struct {
	At        time.Duration
	Pushed    int64
	Delivered int64
	Late      int64 // of those that were delivered
}

// Since returns what has happened after an earlier reading.
func (c Counts) Since(earlier Counts) Counts {
	return Counts{c.At - earlier.At, c.Pushed - earlier.Pushed, c.Delivered - earlier.Delivered, c.Late - earlier.Late}
}

// Counts may be called while the load runs.
func (s *Steady) Counts() Counts {
	return Counts{time.Duration(s.Clock.Now()), s.pushed.Load(), s.Checker.Total.Load(), s.consumers.Ends.late.Load()}
}

// Offer is Measure at a rate until done, which it calls at every tick, returns true. Pushes that are then behind their
// schedule are never sent.
func (s *Steady) Offer(ctx context.Context, rate float64, tick time.Duration, done func(Counts) bool) (Metrics, error) {
	var (
		stop  atomic.Bool
		found Metrics
		err   error
	)
	s.consumers.Ends.Reset()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		found, err = s.Measure(ctx, Pace{Rate: rate, stop: &stop})
	}()
	for {
		select {
		case <-ended:
			return found, err
		case <-time.After(tick):
			stop.Store(stop.Load() || done(s.Counts()))
		}
	}
}
