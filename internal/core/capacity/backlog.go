package capacity

import (
	"container/heap"

	"queend"
	"queend/internal/core/state"
)

// backlog is the backlog of one queue. Its Size is the sum of its shares.
type backlog struct {
	Size
	queue  *state.Queue
	shares map[queend.PartitionID]*share // by partition; a partition without a backlog has no share
	oldest shareHeap                     // the same shares, as a heap by the time of their first message
	stale  bool                          // the groups have changed, so every share may be wrong
	unread bool                          // it may count expired messages that it had left out before a restart, an election or a seek
	listed bool                          // it is in Service.overfull

	refused   Size // the last push that found no room
	refusedAt int64
}

// share is the part of a backlog that is in one partition: its messages from an offset on, without those that
// are known to have expired.
type share struct {
	Size
	partition *state.Partition
	from, end queend.Offset
	lifetimes *lifetimes // nil until Expire has read some
	readAfter int64      // when Expire may read again after a failure
	time      int64      // a lower bound of the timestamp at from
	exact     bool       // time is that timestamp
	index     int        // the position in backlog.oldest
}

// set records that the backlog of a partition begins at an offset.
func (b *backlog) set(p *state.Partition, from queend.Offset) {
	s := b.shares[p.ID]
	if s == nil {
		if from >= p.End {
			return
		}
		s = &share{partition: p, from: from, time: p.Created}
		b.shares[p.ID] = s
		heap.Push(&b.oldest, s)
	}
	b.Add(Size{-s.Messages, -s.Bytes})
	switch {
	case from >= p.End:
		delete(b.shares, p.ID)
		heap.Remove(&b.oldest, s.index)
		return
	case from < s.from:
		b.setTime(s, p.Created, false)
		b.unread = b.unread || s.lifetimes != nil
		s.lifetimes = nil
	case from > s.from:
		s.exact = false
	}
	var size Size
	unread := from
	if l := s.lifetimes; l != nil {
		l.forgetBefore(from)
		size.Messages, unread = l.Messages, l.end
	}
	size.Messages += int64(p.End - unread)
	if b.queue.Options.MaxBytes > 0 {
		size.Bytes = s.lifetimes.storedBytes(p) + p.BytesFrom(unread)
		// A flush must not charge the backlog for the consumed messages that share its run.
		if s.Bytes > 0 && from >= s.from && p.InTail(s.end) {
			size.Bytes = min(size.Bytes, s.Bytes+p.CurrentTail().BytesFrom(s.end))
		}
	}
	s.from, s.end, s.Size = from, p.End, size
	b.Add(size)
}

func (b *backlog) setTime(s *share, time int64, exact bool) {
	s.time, s.exact = time, exact
	heap.Fix(&b.oldest, s.index)
}

// shareHeap is a heap.Interface with the oldest share on top.
type shareHeap []*share

func (h shareHeap) Len() int { return len(h) }

func (h shareHeap) Less(i, j int) bool {
	if h[i].time != h[j].time {
		return h[i].time < h[j].time
	}
	return h[i].partition.ID < h[j].partition.ID
}

func (h shareHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *shareHeap) Push(x any) {
	s := x.(*share)
	s.index, *h = len(*h), append(*h, s)
}

func (h *shareHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return s
}
