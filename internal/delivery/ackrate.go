package delivery

import "queend/internal/state"

// AckRate estimates how many messages per second a group acks: counts of
// the current second and of the one before.
type ackRate struct {
	second        int64
	count, before int64
}

// Add counts n acked messages at now, microseconds.
func (s *ackRate) Add(now, n int64) {
	s.advance(now / state.Second)
	s.count += n
}

func (s *ackRate) advance(second int64) {
	switch second - s.second {
	case 0:
		return
	case 1:
		s.before = s.count
	default:
		s.before = 0
	}
	s.second, s.count = second, 0
}

// PerSecond is the higher of the two counts; 0 when cold.
func (s *ackRate) PerSecond(now int64) int64 {
	s.advance(now / state.Second)
	return max(s.count, s.before)
}
