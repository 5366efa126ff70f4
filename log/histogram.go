package log

import "math/bits"

// Spread is a histogram with power-of-two buckets. Element i counts values in (1<<(i-1), 1<<i].
// The first also counts 0, and the last all larger values.
type Spread [25]uint64

func (s *Spread) add(value uint64) {
	s[min(bits.Len64(max(value, 1)-1), len(s)-1)]++
}
