package keycheck

import (
	"cmp"
	"iter"
	"slices"

	"queend"
	"queend/internal/core/state"
)

// Bounds of a sample. Encrypted and other queues are sampled separately.
const (
	SamplePartitions   = 256
	sampleMessages     = 1024 // messages in the whole sample
	samplePerPartition = 32
	sampleRowCount     = 512
	sampleColdRuns     = 8
	sampleBytes        = 64 << 20 // the budget of each step of a start
)

// sampleRows includes the encrypted row that was written first, which is the last to need an old key.
func (s *Scan) sampleRows() {
	var oldest state.Row
	every, seen := s.State.Rows.Len()/sampleRowCount+1, 0
	for row := range s.State.Rows.From(state.Key{}) {
		if !s.isEncrypted(&row) {
			continue
		}
		if seen%every == 0 {
			s.row(&row)
		}
		if seen == 0 || row.Updated < oldest.Updated {
			oldest = row
		}
		seen++
	}
	s.row(&oldest)
}

// sampleQueues samples the local messages of either the encrypted and the internal queues, or the others.
func (s *Scan) sampleQueues(encrypting bool) {
	parts := s.choosePartitions(encrypting)
	for _, p := range parts {
		count := min(sampleMessages/len(parts), samplePerPartition)
		for i := range evenly(int64(p.End-p.LocalStart()), int64(count)) {
			off := p.LocalStart() + queend.Offset(i)
			s.tail(p, off, off+1)
			for _, x := range stretchesOf(p, off, off+1) {
				s.read(x.run.File, x)
			}
		}
	}
}

// choosePartitions puts the partitions with the oldest and newest message first, because keys change over time.
func (s *Scan) choosePartitions(encrypting bool) []*state.Partition {
	var all []*state.Partition
	var oldest, newest *state.Partition
	for p := range s.State.Partitions.All() {
		encrypts := p.Queue.Options.EncryptionEnabled || p.Queue.IsInternal()
		if p.LocalStart() >= p.End || p.Queue.Name == state.HistoryQueue || encrypts != encrypting {
			continue
		}
		all = append(all, p)
		if oldest == nil || oldestBound(p) < oldestBound(oldest) {
			oldest = p
		}
		if newest == nil || p.LastPush > newest.LastPush {
			newest = p
		}
	}
	if len(all) == 0 {
		return nil
	}
	chosen := slices.Compact([]*state.Partition{oldest, newest})
	for i := range evenly(int64(len(all)), SamplePartitions) {
		if p := all[i]; p != oldest && p != newest {
			chosen = append(chosen, p)
		}
	}
	return chosen
}

// oldestBound bounds the oldest timestamp of a nonempty partition from above, without a read.
func oldestBound(p *state.Partition) int64 {
	_, latest := p.TimestampBounds(p.LocalStart())
	return latest
}

// chooseCold returns the beginning and the end of a few cold runs of either the encrypted queues or the others. They
// are spread over time, and include the oldest.
func (s *Scan) chooseCold(encrypting bool) (chosen []stretch) {
	var all []stretch
	for p := range s.State.Partitions.All() {
		if p.Queue.Options.EncryptionEnabled != encrypting {
			continue
		}
		for i := range evenly(int64(len(p.Cold())), sampleColdRuns) {
			run := p.Cold()[i]
			all = append(all, stretch{p, run, max(run.First, p.Start), run.Last + 1})
		}
	}
	slices.SortStableFunc(all, func(a, b stretch) int {
		earliestA, _ := a.partition.TimestampBounds(a.from)
		earliestB, _ := b.partition.TimestampBounds(b.from)
		return cmp.Compare(earliestA, earliestB)
	})
	for i := range evenly(int64(len(all)), sampleColdRuns) {
		x := all[i]
		chosen = append(chosen, x, stretch{x.partition, x.run, x.end - 1, x.end})
	}
	return chosen
}

// evenly yields at most count numbers below n, evenly spaced. The first and the
// last come before the others.
func evenly(n, count int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		count = min(count, n)
		if count == 0 || !yield(0) {
			return
		}
		for i := count - 1; i > 0; i-- {
			if !yield(i * (n - 1) / (count - 1)) {
				return
			}
		}
	}
}
