package load

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// Replier is a System for request and reply. Its producers are callers: a push sends one request, and
// returns when the reply has arrived and equals it.
type Replier interface {
	Responder(ctx context.Context) (Responder, error)
}

// Responder is one connection that answers the requests of any caller.
type Responder interface {
	// Answer waits up to DrainWait for a request, and sends its payload back. Receiving none is not an error.
	Answer() error
	Close()
}

// MeasureCalls runs the feeders beside Shape.Consumers responders. A message of the metrics is a round trip.
func (b *Fixture) MeasureCalls(ctx context.Context, system Replier, feeders []*Feeder, p Pace) (Metrics, error) {
	var responders []Responder
	for range b.Shape.Consumers {
		r, err := system.Responder(ctx)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		responders = append(responders, r)
	}
	// A responder is not interrupted, because the server could give a request of the next round to its last wait.
	var done atomic.Bool
	g, ctx := errgroup.WithContext(ctx)
	for _, r := range responders {
		g.Go(func() (err error) {
			for err == nil && !done.Load() {
				err = r.Answer()
			}
			return err
		})
	}
	var m Metrics
	g.Go(func() (err error) {
		defer done.Store(true)
		m, err = b.measureRun(ctx, feeders, p, "e2e")
		return err
	})
	err := g.Wait()
	return m, err
}
