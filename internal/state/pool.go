package state

import (
	"iter"
	"strings"
)

// On a parallel queue, a pool keeps its jobs in one partition for each priority in use. Priority 0 has the partition
// that the pool would have on any queue: the pool "~" has "Default", "~p1" and so on, and the pool "acme/~" has
// "acme/~", "acme/~p1" and so on. These names are how stored jobs are found again, so they must never change.

// poolMark ends the name of every pool. By itself it names the pool of the messages without a partition.
const poolMark = "~"

// PoolFor returns the pool in which a queue stores the messages for a partition name, if any (P1).
func (o *Options) PoolFor(partition string) (pool string, is bool) {
	if !o.Parallel {
		return "", false
	}
	partition, _ = BaseName(partition)
	pool = PoolName(partition)
	return pool, strings.HasSuffix(pool, poolMark)
}

// PoolName returns the name of the pool for a partition name that stands for one.
func PoolName(partition string) string {
	if partition == "" || partition == DefaultPartition {
		return poolMark
	}
	return partition
}

// PlainName returns the partition that has the messages of a pool without a priority.
func PlainName(pool string) string {
	if pool == poolMark {
		return DefaultPartition
	}
	return pool
}

// JobPool returns the pool of a partition name that holds jobs on a parallel queue (P1). That includes the partitions
// of single priorities, and those over which the queue may have spread its jobs before.
func JobPool(partition string) (pool string, is bool) {
	if pool := PoolName(partition); strings.HasSuffix(pool, poolMark) {
		return pool, true
	}
	if pool, is := splitPriority(partition); is {
		return pool, true
	}
	return splitNumbered(partition)
}

// JobPartition returns the name of the partition for the jobs of a pool with a priority.
func JobPartition(pool string, priority uint8) string {
	if priority == 0 {
		return PlainName(pool)
	}
	return pool + "p" + string('0'+rune(priority))
}

func splitPriority(partition string) (pool string, is bool) {
	last := len(partition) - 1
	if last < 0 || partition[last] < '1' || partition[last] > '0'+MaxPriority {
		return "", false
	}
	pool, is = strings.CutSuffix(partition[:last], "p")
	return pool, is && strings.HasSuffix(pool, poolMark)
}

// HoldsJobs reports whether the messages of the partition are delivered in parallel.
func (p *Partition) HoldsJobs() bool {
	if !p.Queue.Options.Parallel {
		return false
	}
	_, is := JobPool(p.Name)
	return is && p != p.Queue.DeadLetterPartition
}

// NamesPool reports whether a partition name stands for a whole pool of jobs, as "Default" and "acme/~" do.
func (o *Options) NamesPool(name string) bool { return o.Parallel && IsPoolName(name) }

// IsPoolName reports whether it would on a parallel queue.
func IsPoolName(name string) bool { return strings.HasSuffix(PoolName(name), poolMark) }

// BelongsTo reports whether the partition belongs to the pool that a name stands for.
func (p *Partition) BelongsTo(name string) bool { return InPoolNamed(p.Name, name) }

// InPoolNamed is BelongsTo for the name of a partition.
func InPoolNamed(partition, name string) bool {
	pool, is := JobPool(partition)
	return is && pool == PoolName(name)
}

// BaseName returns the name by which flow policies and filters know a partition of a parallel queue, and its priority.
// All priorities of a pool have the name of priority 0.
func BaseName(partition string) (name string, priority uint8) {
	if pool, is := splitPriority(partition); is {
		return PlainName(pool), partition[len(partition)-1] - '0'
	}
	return partition, 0
}

// PinnedName returns the name by which pinned pops know a partition, with its priority as for BaseName.
func (o *Options) PinnedName(partition string) (name string, priority uint8) {
	if !o.Parallel {
		return partition, 0
	}
	return BaseName(PlainName(partition))
}

// PoolPartitions yields the partitions of a pool that are not numbered, the most urgent first.
func (s *State) PoolPartitions(q *Queue, pool string) iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		visit := func(name string) bool {
			p := s.Partition(q, name)
			return p == nil || yield(p)
		}
		for priority := uint8(MaxPriority); priority > 0 && q.PriorityPartitions > 0; priority-- {
			if !visit(JobPartition(pool, priority)) {
				return
			}
		}
		if q.Options.Parallel && pool == poolMark && !visit(pool) { // it may have messages from the ordered queue
			return
		}
		visit(PlainName(pool))
	}
}

// AppendPinned appends the partitions that a pinned pop of a name claims from, the most urgent first.
func (s *State) AppendPinned(parts []*Partition, q *Queue, name string) []*Partition {
	name, _ = q.Options.PinnedName(name)
	if q.Options.NamesPool(name) {
		for p := range s.PoolPartitions(q, PoolName(name)) {
			parts = append(parts, p)
		}
	} else if p := s.Partition(q, name); p != nil {
		parts = append(parts, p)
	}
	return parts
}
