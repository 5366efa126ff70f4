package state

import (
	"testing"

	"queend"
)

// failedBatch returns a cursor with a batch that has failed, and its first pending message. Removed messages may lie
// between the two, or acks may have moved the cursor into the batch.
func failedBatch(t trial) (c *Cursor, first queend.Offset) {
	f := &Inflight{AttemptStart: 1 + t.below(4), Attempts: 2, Retry: 1, NotBefore: 9, HeadAttempts: 1}
	c = &Cursor{Committed: t.below(4), Settled: queend.ID{1}, Inflight: f}
	first = max(c.Committed+1, f.AttemptStart)
	size := 1 + t.below(4)
	f.AttemptEnd = first + size - 1
	f.Isolate, f.HeadOffset, f.RetryFor = f.AttemptEnd, first+t.below(size), first+t.below(size)
	f.Lease, f.BatchEnd = queend.ID{2}, f.AttemptEnd
	return c, first
}

func TestR9_ACursorKeepsExactlyTheStateOfTheMessagesThatAreLeft(t *testing.T) {
	forTrials(t, 500, func(t trial) {
		c, first := failedBatch(t)
		was, start := *c.Inflight, t.below(10)
		next := c.Within(start)
		t.agrees(*c.Inflight == was, "the original", was, start)
		if start <= first {
			t.agrees(next == c, "Within", c.Committed, was, start)
			return
		}
		var want Inflight
		if was.AttemptEnd >= start {
			want.AttemptStart, want.AttemptEnd = was.AttemptStart, was.AttemptEnd
			want.Attempts, want.Isolate = was.Attempts, was.Isolate
		}
		if was.RetryFor >= start {
			want.Retry, want.RetryFor, want.NotBefore = was.Retry, was.RetryFor, was.NotBefore
		}
		if was.HeadOffset >= start {
			want.HeadOffset, want.HeadAttempts = was.HeadOffset, was.HeadAttempts
		}
		t.agrees(next.Committed == start-1 && next.Settled == c.Settled, "the position", next, start)
		t.agrees(*next.InflightOrZero() == want, "Inflight", was, start, next.Inflight)
	})
}

func TestAVisibilityTimeoutEndsOnlyWithItsLastMessage(t *testing.T) {
	forTrials(t, 100, func(t trial) {
		c, first := failedBatch(t)
		c.Inflight.Marks = &Marks{Received: []Received{{Offset: first, Count: 1}}}
		last := c.Inflight.BatchEnd
		t.agrees(!c.HidesOnlyBefore(last) && c.HidesOnlyBefore(last+1), "HidesOnlyBefore", c.Inflight)
	})
}

func TestA3_ADeliveryThatWasNotLostLeavesAMessageBelowItsLimit(t *testing.T) {
	for _, row := range []struct{ limit, before, after int64 }{{0, 0, 0}, {0, 5, 4}, {3, 2, 1}, {3, 3, 2}, {3, 5, 2}} {
		f := Inflight{HeadAttempts: row.before}
		f.Uncount(&Options{MaxDeliveries: row.limit})
		if f.HeadAttempts != row.after {
			t.Errorf("%+v: %d deliveries count", row, f.HeadAttempts)
		}
	}
}
