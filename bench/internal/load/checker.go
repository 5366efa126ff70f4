package load

import (
	"fmt"
	"math/bits"
	"sync"
	"sync/atomic"
)

// checker verifies that every message of every partition is delivered exactly once. It is safe
// for concurrent use.
type checker struct {
	ordered bool // the system promises the order of a partition
	next    []atomic.Uint32
	Total   atomic.Int64

	mu   sync.Mutex
	seen [][]uint64 // by partition, a bit per message; only without order
}

func NewChecker(partitions int, ordered bool) *checker {
	t := &checker{ordered: ordered}
	if ordered {
		t.next = make([]atomic.Uint32, partitions)
	} else {
		t.seen = make([][]uint64, partitions)
	}
	return t
}

// Take records one delivery. In ordered mode, only one consumer reads a partition at a time,
// and it records its messages before it acks them, so load and store need not be one atomic
// step.
func (t *checker) Take(s Slot) error {
	if !t.ordered {
		return t.mark(s)
	}
	if int(s.Partition) >= len(t.next) {
		return fmt.Errorf("partition %d does not exist", s.Partition)
	}
	switch next := t.next[s.Partition].Load(); {
	case s.Seq < next:
		return fmt.Errorf("duplicate or order violation: message %d of partition %d comes after %d", s.Seq, s.Partition, next-1)
	case s.Seq > next:
		return fmt.Errorf("gap: message %d of partition %d comes where %d belongs", s.Seq, s.Partition, next)
	}
	t.next[s.Partition].Store(s.Seq + 1)
	t.Total.Add(1)
	return nil
}

// mark is take for a system that does not keep order.
func (t *checker) mark(s Slot) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if int(s.Partition) >= len(t.seen) {
		return fmt.Errorf("partition %d does not exist", s.Partition)
	}
	row := t.seen[s.Partition]
	for len(row) <= int(s.Seq/64) {
		row = append(row, 0)
	}
	t.seen[s.Partition] = row
	if row[s.Seq/64]&(1<<(s.Seq%64)) != 0 {
		return fmt.Errorf("duplicate: message %d of partition %d", s.Seq, s.Partition)
	}
	row[s.Seq/64] |= 1 << (s.Seq % 64)
	t.Total.Add(1)
	return nil
}

// Complete checks that exactly the acknowledged messages were delivered. sent has their number
// for each partition.
func (t *checker) Complete(sent []uint32) error {
	total := int64(0)
	for partition, want := range sent {
		if got := t.count(partition); got != want {
			return fmt.Errorf("partition %d: %d messages were acknowledged, %d came without a gap", partition, want, got)
		}
		total += int64(want)
	}
	if got := t.Total.Load(); got != total {
		return fmt.Errorf("%d messages were acknowledged, %d came", total, got)
	}
	return nil
}

// count returns how many messages of a partition precede the first gap.
func (t *checker) count(partition int) uint32 {
	if t.ordered {
		return t.next[partition].Load()
	}
	n := uint32(0)
	for _, word := range t.seen[partition] {
		run := bits.TrailingZeros64(^word)
		n += uint32(run)
		if run < 64 {
			break
		}
	}
	return n
}
