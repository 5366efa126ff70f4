package fsck

import (
	"cmp"
	"iter"
	"slices"

	"queend"
	"queend/internal/state"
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
func (s *KeyScan) sampleRows() {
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
func (s *KeyScan) sampleQueues(encrypting bool) {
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
func (s *KeyScan) choosePartitions(encrypting bool) []*state.Partition {
	all := thinned[queend.PartitionID]{}
	var oldest, newest queend.PartitionID
	oldestAt, newestAt := state.Never, int64(state.BeforeAll)
	for p := range s.State.Partitions.AllViews() {
		encrypts := p.Queue.Options.EncryptionEnabled || p.Queue.IsInternal()
		if p.LocalStart() >= p.End || isHistory(p) || encrypts != encrypting {
			continue
		}
		all.add(p.ID)
		if at := oldestBound(p); at < oldestAt {
			oldest, oldestAt = p.ID, at
		}
		if p.LastPush > newestAt {
			newest, newestAt = p.ID, p.LastPush
		}
	}
	chosen := slices.Compact([]queend.PartitionID{oldest, newest})
	for i := range evenly(int64(len(all.items)), SamplePartitions) {
		if id := all.items[i]; id != oldest && id != newest {
			chosen = append(chosen, id)
		}
	}
	return s.State.Partitions.PeekAll(chosen)
}

// thinned keeps evenly spaced items of a sequence of any length, beginning with the first.
type thinned[T any] struct {
	items    []T
	seen     int
	halvings int
}

const maxThinned = 1 << 16

func (t *thinned[T]) add(item T) {
	if len(t.items) == maxThinned {
		for i := range maxThinned / 2 {
			t.items[i] = t.items[2*i]
		}
		t.items = t.items[:maxThinned/2]
		t.halvings++
	}
	if t.seen%(1<<t.halvings) == 0 {
		t.items = append(t.items, item)
	}
	t.seen++
}

// oldestBound bounds the oldest timestamp of a nonempty partition from above, without a read.
func oldestBound(p *state.Partition) int64 {
	_, latest := p.TimestampBounds(p.LocalStart())
	return latest
}

// chooseCold returns the beginning and the end of a few cold runs of either the encrypted queues or the others. They
// are spread over time, and include the oldest.
func (s *KeyScan) chooseCold(encrypting bool) (chosen []stretch) {
	type coldRun struct {
		partition queend.PartitionID
		index     int64
		earliest  int64
	}
	var all thinned[coldRun]
	oldest := coldRun{earliest: state.Never}
	for p := range s.State.Partitions.AllViews() {
		if p.Queue.Options.EncryptionEnabled != encrypting {
			continue
		}
		for i := range evenly(int64(len(p.Cold())), sampleColdRuns) {
			earliest, _ := p.TimestampBounds(max(p.Cold()[i].First, p.Start))
			all.add(coldRun{p.ID, i, earliest})
			if earliest < oldest.earliest {
				oldest = coldRun{p.ID, i, earliest}
			}
		}
	}
	if len(all.items) == 0 {
		return nil
	}
	slices.SortStableFunc(all.items, func(a, b coldRun) int { return cmp.Compare(a.earliest, b.earliest) })
	all.items[0] = oldest
	for i := range evenly(int64(len(all.items)), sampleColdRuns) {
		p := s.State.Partitions.Peek(all.items[i].partition)
		run := p.Cold()[all.items[i].index]
		chosen = append(chosen, stretch{p, run, max(run.First, p.Start), run.Last + 1})
		chosen = append(chosen, stretch{p, run, run.Last, run.Last + 1})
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
