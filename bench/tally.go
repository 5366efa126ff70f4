package main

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
	total   atomic.Int64

	mu   sync.Mutex
	seen [][]uint64 // by partition, a bit per message; only without order
}

func newChecker(partitions int, ordered bool) *checker {
	t := &checker{ordered: ordered}
	if ordered {
		t.next = make([]atomic.Uint32, partitions)
	} else {
		t.seen = make([][]uint64, partitions)
	}
	return t
}

// take records one delivery. In ordered mode, only one consumer reads a partition at a time,
// and it records its messages before it acks them, so load and store need not be one atomic
// step.
func (t *checker) take(s slot) error {
	if !t.ordered {
		return t.mark(s)
	}
	if int(s.partition) >= len(t.next) {
		return fmt.Errorf("partition %d does not exist", s.partition)
	}
	switch next := t.next[s.partition].Load(); {
	case s.seq < next:
		return fmt.Errorf("duplicate or order violation: message %d of partition %d comes after %d", s.seq, s.partition, next-1)
	case s.seq > next:
		return fmt.Errorf("gap: message %d of partition %d comes where %d belongs", s.seq, s.partition, next)
	}
	t.next[s.partition].Store(s.seq + 1)
	t.total.Add(1)
	return nil
}

// mark is take for a system that does not keep order.
func (t *checker) mark(s slot) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if int(s.partition) >= len(t.seen) {
		return fmt.Errorf("partition %d does not exist", s.partition)
	}
	row := t.seen[s.partition]
	for len(row) <= int(s.seq/64) {
		row = append(row, 0)
	}
	t.seen[s.partition] = row
	if row[s.seq/64]&(1<<(s.seq%64)) != 0 {
		return fmt.Errorf("duplicate: message %d of partition %d", s.seq, s.partition)
	}
	row[s.seq/64] |= 1 << (s.seq % 64)
	t.total.Add(1)
	return nil
}

// complete checks that exactly the acknowledged messages were delivered. sent has their number
// for each partition.
func (t *checker) complete(sent []uint32) error {
	total := int64(0)
	for partition, want := range sent {
		if got := t.count(partition); got != want {
			return fmt.Errorf("partition %d: %d messages were acknowledged, %d came without a gap", partition, want, got)
		}
		total += int64(want)
	}
	if got := t.total.Load(); got != total {
		return fmt.Errorf("%d messages were acknowledged, %d came", total, got)
	}
	return nil
}

// count returns how many messages of a partition were delivered before the first gap.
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
