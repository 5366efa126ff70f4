package produce

import (
	"math"
	"slices"

	"queend"
	"queend/internal/state"
)

// The original of an item may be in another partition of its pool: it had another priority (P6), or the queue had other
// options then (P11).

// plannedPool has the partitions of a pool in which any transaction id may be.
type plannedPool struct {
	name    string
	stored  []target                       // those that exist; they are only searched
	planned [state.MaxPriority + 1]*target // those of the plan, by priority; only on a parallel queue
}

// searchesPools reports whether the pools of the queue can have an original outside the target of its item.
func (q *plannedQueue) searchesPools() bool {
	hadPools := q.live != nil && hasHadPools(q.live)
	return q.opts.Parallel || hadPools
}

func hasHadPools(q *state.Queue) bool {
	return q.PriorityPartitions > 0 || q.Options.SpreadPartitions != 0
}

// joinPool gives a new target its pool, if it has one.
func (p *PushPlan) joinPool(tg *target) {
	q := tg.queue
	name, is := state.JobPool(tg.name)
	if !is {
		return
	}
	if q.pools == nil {
		q.pools = map[string]*plannedPool{}
	}
	if q.pools[name] == nil {
		q.pools[name] = p.newPool(tg, name)
	}
	tg.pool = q.pools[name]
	if base, priority := state.BaseName(tg.name); q.opts.Parallel && base == state.PlainName(name) {
		tg.pool.planned[priority] = tg
	}
}

func (p *PushPlan) newPool(first *target, name string) *plannedPool {
	pool, q := &plannedPool{name: name}, first.queue
	for live := range p.svc.state.PoolPartitions(q.live, name) {
		since := p.windowStart(first)
		pool.stored = append(pool.stored, target{targetKey: targetKey{q, live.Name}, live: live, since: since})
	}
	return pool
}

// Homes returns the partitions of a queue in which a push with a partition name may have stored a transaction id. The
// caller holds the lock.
func (svc *Service) Homes(q *state.Queue, name string, txn []byte) (all []*state.Partition) {
	add := func(p *state.Partition) {
		if p != nil && !slices.Contains(all, p) {
			all = append(all, p)
		}
	}
	add(svc.state.Partition(q, name))
	home, _ := state.BaseName(name)
	mayBePool := q.Options.Parallel || hasHadPools(q)
	if !mayBePool || !state.IsPoolName(home) {
		return all
	}
	pool := state.PoolName(home)
	for p := range svc.state.PoolPartitions(q, pool) {
		add(p)
	}
	if numbered, wasSpread := q.Options.SpreadTo(pool, txn); wasSpread {
		add(svc.state.Partition(q, numbered))
	}
	return all
}

// inPool looks for the original of an item in the other partitions of its pool, and names the one that has it.
func (p *PushPlan) inPool(tg *target, item *plannedItem, out *pushOutcome) (dup, ready bool) {
	if tg.pool == nil || !tg.comparesInPool() {
		return false, true
	}
	name, ready := p.searchPool(tg, item, out)
	if name == "" {
		return false, ready
	}
	out.Partition = name
	if !tg.queue.opts.Parallel && name == state.PlainName(tg.pool.name) {
		out.Partition = ""
	}
	if p.imported {
		out.Offset = queend.NoOffset // it would be taken for one in the partition that the item names
	}
	return true, true
}

// comparesInPool reports whether an item is for the pool of its target. On an ordered queue, a name that only looks
// like one that the broker chooses is a partition of its own.
func (tg *target) comparesInPool() bool {
	return tg.queue.opts.Parallel || tg.name == state.PlainName(tg.pool.name)
}

// plannedInPool returns an item of the plan with the same id and another priority. Its target is nil if there is none.
func (tg *target) plannedInPool(item *plannedItem) plannedJob {
	if tg.pool == nil {
		return plannedJob{}
	}
	for _, other := range tg.pool.planned {
		if other == nil || other == tg {
			continue
		}
		if i, known := other.repeated(item); known {
			return plannedJob{target: other, index: i}
		}
	}
	return plannedJob{}
}

// searchPool returns the name of the partition with the original, or "".
func (p *PushPlan) searchPool(tg *target, item *plannedItem, out *pushOutcome) (name string, ready bool) {
	if job := tg.plannedInPool(item); job.target != nil {
		out.repeat(job.target, job.index)
		return job.target.name, true
	}
	ready = true
	has := func(other *target) bool {
		if other.live == tg.live {
			return false
		}
		dup, known := p.inWindow(other, item, out)
		ready = ready && known // the search goes on, so that one round notes all reads
		return dup
	}
	for i := range tg.pool.stored {
		if other := &tg.pool.stored[i]; has(other) {
			return other.name, true
		}
	}
	if name, wasSpread := tg.queue.opts.SpreadTo(tg.pool.name, item.TxnID); wasSpread {
		live := p.svc.state.Partition(tg.queue.live, name)
		if has(&target{targetKey: tg.targetKey, live: live, maxKey: math.MaxUint64}) {
			return name, true
		}
	}
	return "", ready
}
