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
	fail      context.CancelCauseFunc
}

// StartSteady connects the producers and starts the consumers. If those fail, it calls fail.
func (b *Fixture) StartSteady(ctx context.Context, fail context.CancelCauseFunc) (*Steady, error) {
	feeders, err := b.Connect(ctx, b.Shape.Flow())
	if err != nil {
		return nil, err
	}
	s := &Steady{Fixture: b, feeders: feeders, ended: make(chan error, 1), fail: fail}
	if err := s.startConsumers(ctx); err != nil {
		CloseFeeders(feeders)
		return nil, err
	}
	return s, nil
}

func (s *Steady) startConsumers(ctx context.Context) error {
	consumers, err := s.ConnectConsumers(ctx, s.Shape.Consumption(time.Second))
	if err != nil {
		return err
	}
	s.consumers = consumers
	go func() {
		err := consumers.Work(ctx)
		if err != nil {
			s.fail(err)
		}
		s.ended <- err
	}()
	return nil
}

// Leave makes each consumer stop once it has acknowledged its current take.
func (s *Steady) Leave() { s.consumers.want(0) }

// Return starts new consumers after Leave.
func (s *Steady) Return(ctx context.Context) error {
	if err := <-s.ended; err != nil {
		return err
	}
	s.consumers.Close()
	return s.startConsumers(ctx)
}

// Behind reports whether more messages wait for the consumers than become due within LateAfter.
func (s *Steady) Behind() bool {
	counts, inTime := s.Counts(), time.Duration(s.Shape.DelayMS)*time.Millisecond+LateAfter
	return s.Shape.Consumers > 0 && float64(counts.Pushed-counts.Delivered) > s.Shape.Rate*inTime.Seconds()
}

// Measure pushes as p says. Its end-to-end latencies are those of the messages that have arrived since the last call.
func (s *Steady) Measure(ctx context.Context, p Pace) (Metrics, error) {
	f, err := s.MeasurePush(ctx, s.feeders, p)
	if err == nil {
		s.consumers.Ends.MoveInto(f, "e2e")
		s.consumers.throttled.MoveInto(f, "throttled")
		s.consumers.retries.MoveInto(f, "retry")
	}
	return f, err
}

// CatchUp waits until every pushed message has been delivered.
func (s *Steady) CatchUp(ctx context.Context) error { return s.consumers.WaitForAll(ctx, s.ended) }

// Finish lets the consumers take what is left, and checks that they have got exactly the acknowledged messages. If their
// latencies raise the p99 of the last measurement, it changes that in last.
func (s *Steady) Finish(last Metrics) error {
	s.consumers.want(s.Total)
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
