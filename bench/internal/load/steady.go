package load

import (
	"context"
	"errors"
	"time"
)

// Steady is a load whose consumers go on from one measurement to the next, so that the system gets no rest.
type Steady struct {
	*Fixture
	feeders   []*Feeder
	consumers *ConsumerPool
	ended     chan error // gets the result of the consumers
}

// StartSteady connects the producers and starts the consumers. If those fail, it calls fail.
func (b *Fixture) StartSteady(ctx context.Context, fail context.CancelCauseFunc) (*Steady, error) {
	feeders, err := b.Connect(ctx, b.Shape.Flow())
	if err != nil {
		return nil, err
	}
	consumers, err := b.ConnectConsumers(ctx, b.Shape.Consumption(time.Second))
	if err != nil {
		CloseFeeders(feeders)
		return nil, err
	}
	s := &Steady{Fixture: b, feeders: feeders, consumers: consumers, ended: make(chan error, 1)}
	go func() {
		err := consumers.Work(ctx)
		if err != nil {
			fail(err)
		}
		s.ended <- err
	}()
	return s, nil
}

// Measure pushes as p says. Its end-to-end latencies are those of the messages that have arrived since the last call.
func (s *Steady) Measure(ctx context.Context, p Pace) (Metrics, error) {
	f, err := s.MeasurePush(ctx, s.feeders, p)
	if err == nil {
		s.consumers.Ends.MoveInto(f, "e2e")
	}
	return f, err
}

// CatchUp waits until every pushed message has been delivered.
func (s *Steady) CatchUp(ctx context.Context) error { return s.consumers.WaitForAll(ctx, s.ended) }

// Finish lets the consumers take what is left, and checks that they have got exactly the acknowledged messages. If their
// latencies raise the p99 of the last measurement, it changes that in last.
func (s *Steady) Finish(last Metrics) error {
	s.consumers.want(s.deliveries())
	err := <-s.ended
	if s.Shape.DelayMS == 0 { // without a delay, too few are left for a p99 of their own
		s.consumers.Ends.Restore()
	}
	overall := Metrics{}
	s.consumers.Ends.Into(overall, "e2e")
	last["e2e_p99_us"] = max(last["e2e_p99_us"], overall["e2e_p99_us"])
	return errors.Join(err, s.CheckDelivered())
}

// Disconnect closes the connections of the producers and the consumers.
func (s *Steady) Disconnect() {
	CloseFeeders(s.feeders)
	s.consumers.Close()
}
