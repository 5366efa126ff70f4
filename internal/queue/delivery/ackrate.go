package delivery

import "queend/internal/state"

// AckRate estimates how many messages a group acks per second, from the counts of the current and
// the previous second. Autopilot sizes batches by it.
type ackRate struct {
	second        int64
	count, before int64
}

// Add counts n acked messages.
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

// PerSecond returns the higher of the two counts.
func (s *ackRate) PerSecond(now int64) int64 {
	s.advance(now / state.Second)
	return max(s.count, s.before)
}
