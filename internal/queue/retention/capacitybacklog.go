package retention

import (
	"container/heap"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// backlog is the backlog of one queue. Its Size is the sum of its shares.
type backlog struct {
	Size
	queue  *state.Queue
	shares map[queend.PartitionID]*share // by partition; a partition without a backlog has no share
	oldest shareHeap                     // the same shares, as a heap by the time of their first message
	stale  bool                          // the groups have changed, so every share may be wrong
	unread bool                          // it may count expired messages that it had left out before a restart, an election or a seek
	listed bool                          // it is in Capacity.overfull

	refused   Size // the last push that found no room
	refusedAt int64
}

// share is the part of a backlog that is in one partition: its open jobs, and its messages from an offset on
// without those that are known to have expired.
type share struct {
	Size
	delivery.Backlog
	partition *state.Partition
	end       queend.Offset
	newBytes  int64        // the size of the messages from Untouched on
	expiries  *jobExpiries // of the open jobs; nil until Expire has read some
	lifetimes *lifetimes   // of the messages from Untouched on, likewise
	readAfter int64        // when Expire may read again after a failure
	time      int64        // a lower bound of the timestamp at First
	exact     bool         // time is that timestamp
	index     int          // the position in backlog.oldest
}

// set records where the backlog of a partition lies.
func (b *backlog) set(p *state.Partition, at delivery.Backlog) {
	s, from := b.shares[p.ID], at.First
	if s == nil {
		if from >= p.End {
			return
		}
		s = &share{partition: p, Backlog: at, time: p.Created}
		b.shares[p.ID] = s
		heap.Push(&b.oldest, s)
	}
	b.Add(Size{-s.Messages, -s.Bytes})
	switch {
	case from >= p.End:
		delete(b.shares, p.ID)
		heap.Remove(&b.oldest, s.index)
		return
	case from < s.First:
		b.setTime(s, p.Created, false)
	case from > s.First:
		s.exact = false
	}
	movedBack := at.Untouched < s.Untouched || at.Open-s.Open > int64(at.Untouched-s.Untouched)
	if movedBack {
		b.unread = b.unread || s.lifetimes != nil || s.expiries != nil
		s.lifetimes, s.expiries = nil, nil
	}
	var size Size
	unread := at.Untouched
	if l := s.lifetimes; l != nil {
		l.forgetBefore(at.Untouched)
		size.Messages, unread = l.Messages, l.end
	}
	size.Messages += at.Open + int64(p.End-unread)
	if b.queue.Options.MaxBytes > 0 {
		newBytes := s.lifetimes.storedBytes(p) + p.BytesFrom(unread)
		// A flush must not charge the backlog for the consumed messages that share its run.
		if s.Bytes > 0 && !movedBack && p.InTail(s.end) {
			newBytes = min(newBytes, s.newBytes+p.CurrentTail().BytesFrom(s.end))
		}
		s.newBytes, size.Bytes = newBytes, at.OpenBytes+newBytes
	}
	s.Backlog, s.end, s.Size = at, p.End, size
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
