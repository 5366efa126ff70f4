package state

import "queend"

// With many partitions, each step from one to its cursor, its runs or its tail is a cache miss, and a plan takes them
// one after the other. The functions here take each step for several partitions, so that the misses overlap. Their
// results only keep the compiler from removing the reads.

// Prefetch loads what retention needs of some partitions.
//
//go:noinline
func Prefetch(parts []*Partition) (sum int64) {
	sum = touchHeads(parts)
	for _, p := range parts {
		sum += p.touchTargets()
	}
	for _, p := range parts {
		if m := p.many; m != nil {
			sum += int64(m.runs[0].Last+m.runs[1].Last) + m.runs[1].LastTime
			if len(m.expiring.Times) > 0 {
				sum += m.expiring.Times[0]
			}
		}
	}
	return sum
}

// touch reads the pages of some partitions, and then their slots.
func (t *PartitionTable) touch(ids []queend.PartitionID) (sum int64) {
	for _, id := range ids {
		if page := *t.cached(id); page != nil {
			sum += int64(page.first)
		}
	}
	for _, id := range ids {
		if page := *t.cached(id); page != nil && page.objects != nil && page.objects.unpacked[id%PageSize] != nil {
			sum++
		}
	}
	return sum
}

// touchHeads reads the fields of partitions. It has no branch, which the processor could predict wrongly.
func touchHeads(parts []*Partition) (sum int64) {
	for _, p := range parts {
		sum += int64(len(p.Name)) + int64(p.ID) + int64(p.Start) + p.RetentionAt
	}
	return sum
}

// touchTargets reads what a partition points to.
func (p *Partition) touchTargets() (sum int64) {
	if cur := p.Cursors.first; cur != nil {
		sum += int64(cur.Group)
	}
	if p.Tail != nil {
		sum += int64(p.Tail.From + p.Tail.indexEnd)
	}
	if p.many != nil {
		sum += int64(len(p.many.runs))
	}
	return sum
}

// PrefetchStep is the most names that PrefetchByName takes.
const PrefetchStep = 32

// cachedPartitions is the number of partitions up to which they stay in the processor's cache anyway.
const cachedPartitions = 1024

// PrefetchByName loads the partitions of a queue with n names.
//
//go:noinline
func (s *State) PrefetchByName(q *Queue, n int, name func(i int) string) (sum int64) {
	x := &q.ByName
	if x.Len() <= cachedPartitions {
		return 0
	}
	var hashes [PrefetchStep]uint64
	for i := range n {
		hashes[i] = s.hashName(name(i))
	}
	for _, h := range hashes[:n] {
		sum += x.touch(h)
	}
	ids := make([]queend.PartitionID, 0, PrefetchStep)
	for _, h := range hashes[:n] {
		for id := range x.all(h) {
			ids = append(ids, id)
		}
	}
	sum += s.Partitions.touch(ids)
	parts := make([]*Partition, 0, PrefetchStep)
	for _, id := range ids {
		parts = append(parts, s.Partitions.Get(id))
	}
	sum += touchHeads(parts)
	for _, p := range parts {
		sum += p.touchTargets()
		if p.Name != "" {
			sum += int64(p.Name[0])
		}
	}
	return sum
}
