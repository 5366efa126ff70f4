package state

import (
	"slices"
	"testing"
)

func TestTheFiringOrderContinuesAfterEachTimerWhateverTheClockOffset(t *testing.T) {
	for offset := int64(-3); offset <= 3; offset++ {
		s, rec := New(), NewRecord(1)
		rec.Add(&ClockStepped{Step{At: 1, To: offset}})
		for i, name := range []string{"h", "c", "f", "a", "e", "b", "g", "d"} {
			for _, queue := range []string{"p", "q", "r"} {
				rec.Add(&TimerSet{Timer{Key: Key{Space: queue, Name: name}, Due: int64(10 + i%3), Named: i%2 == 0}})
			}
		}
		s.ApplyRecord(rec.Encoder.Buf)
		order := s.TimersByFiring(QueueKey{Name: "q"})
		rest := timersOf(order)
		for firesAt, last := range order {
			rest = rest[1:]
			if got := timersOf(s.TimersAfter(last.Key, firesAt)); !slices.Equal(got, rest) {
				t.Errorf("offset %d, after %q: %v, want %v", offset, last.Name, got, rest)
			}
		}
	}
}
