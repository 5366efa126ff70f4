package retention

import (
	"slices"
	"sort"

	"queend"
	"queend/internal/state"
	"queend/segment"
)

// lifetimes describes the first messages of a share, which Expire has read, so that each is read only once. It keeps
// nothing of those that have expired, so the limit of the queue bounds its memory too.
type lifetimes struct {
	Size                     // of living, without compression
	readBytes  int64         // of all that was read, in the same way
	living     []span        // in the order of their offsets
	end        queend.Offset // after the last message that was read
	nextExpiry int64         // at most the earliest in living
}

// span is consecutive messages that have all expired by the same second.
type span struct {
	Size
	first  queend.Offset
	after  int64 // readBytes before first was read
	expiry int64
}

func (s *span) end() queend.Offset { return s.first + queend.Offset(s.Messages) }

// storedOverhead is about what a stored message takes besides its texts.
const storedOverhead = 24

// add notes the next message.
func (l *lifetimes) add(m *segment.Message, now int64) {
	size := Size{1, int64(len(m.Payload) + len(m.TxnID) + len(m.Headers) + len(m.Producer) + storedOverhead)}
	l.end, l.readBytes = m.Offset+1, l.readBytes+size.Bytes
	expiry := state.Expiry(m)
	if expiry <= now {
		return
	}
	l.Add(size)
	l.nextExpiry = min(l.nextExpiry, expiry)
	if n := len(l.living); n > 0 {
		if last := &l.living[n-1]; last.end() == m.Offset && last.expiry/state.Second == expiry/state.Second {
			last.Add(size)
			last.expiry = max(last.expiry, expiry)
			return
		}
	}
	l.living = append(l.living, span{Size: size, first: m.Offset, after: l.readBytes - size.Bytes, expiry: expiry})
}

// forgetExpired removes the spans that have expired.
func (l *lifetimes) forgetExpired(now int64) {
	if now < l.nextExpiry {
		return
	}
	l.living = slices.DeleteFunc(l.living, func(s span) bool { return s.expiry <= now })
	l.Size, l.nextExpiry = Size{}, state.Never
	for _, s := range l.living {
		l.Add(s.Size)
		l.nextExpiry = min(l.nextExpiry, s.expiry)
	}
}

// forgetBefore removes the messages before an offset, which have left the backlog.
func (l *lifetimes) forgetBefore(off queend.Offset) {
	l.end = max(l.end, off)
	for len(l.living) > 0 && l.living[0].first < off {
		s := &l.living[0]
		n := min(int64(off-s.first), s.Messages)
		less := Size{-n, -s.Bytes / s.Messages * n}
		if n == s.Messages {
			less.Bytes, l.living = -s.Bytes, l.living[1:]
		}
		l.Add(less)
		s.Add(less)
		s.first, s.after = off, s.after-less.Bytes
	}
}

// nextLiving returns the first offset at or after off whose message is not known to have expired.
func (l *lifetimes) nextLiving(off queend.Offset) queend.Offset {
	i := sort.Search(len(l.living), func(i int) bool { return l.living[i].end() > off })
	if i == len(l.living) {
		return max(off, l.end)
	}
	return max(off, l.living[i].first)
}

// storedBytes estimates the part of a partition's storage that the living messages take.
func (l *lifetimes) storedBytes(p *state.Partition) int64 {
	if l == nil || len(l.living) == 0 {
		return 0
	}
	stored := p.BytesFrom(l.living[0].first) - p.BytesFrom(l.end)
	return int64(float64(stored) * float64(l.Bytes) / float64(l.readBytes-l.living[0].after))
}
