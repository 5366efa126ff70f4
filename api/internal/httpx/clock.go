package httpx

import (
	"queend/api/wire"
	"queend/internal/broker"
)

// The broker reports steady times, and clients read wall times. Handlers convert between the two with
// the request's Clock.

// Clock returns the clock of the request's broker.
func (r *Request) Clock() broker.Clock { return r.Broker.Clock() }

// InstantOf returns the Instant of a steady time.
func InstantOf(clock broker.Clock, steady int64) wire.Instant {
	return wire.Instant(clock.Wall(steady))
}

// WallOrNil converts a steady time that may be absent.
func WallOrNil(clock broker.Clock, steady *int64) *int64 {
	if steady == nil {
		return nil
	}
	return new(clock.Wall(*steady))
}

// WithClock adapts an encoder of times to AppendEach.
func WithClock[T any](clock broker.Clock, add func([]byte, broker.Clock, *T) []byte) func([]byte, *T) []byte {
	return func(dst []byte, item *T) []byte { return add(dst, clock, item) }
}
