package state

import "iter"

// TimersAfter is TimersByFiring for the timers of a key's queue that follow that key at a steady time.
func (s *State) TimersAfter(k Key, firesAt int64) iter.Seq2[int64, Timer] {
	offset := s.Clock.Offset()
	start := pack(k, string(appendNumbers(nil, min(firesAt, firesAt+offset)))) // early enough for both kinds of time
	timers := merged(copyOf(s.delayed.all), copyOf(s.named.all), start, offset)
	return func(yield func(int64, Timer) bool) {
		for at, t := range timers {
			if (at > firesAt || at == firesAt && t.Name > k.Name) && !yield(at, t) {
				return
			}
		}
	}
}
