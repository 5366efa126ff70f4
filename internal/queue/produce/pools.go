package produce

import (
	"math/bits"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// This file finds the partitions of a spread queue that have no backlog, so that a job which
// needs no order does not wait behind another one (FL4).
//
// Each pool (see state.Options.PoolFor) has a bit for every partition with a backlog. The bits follow the
// changes of the partitions, so a push visits none of them. Nothing here is logged, and a wrong bit only
// makes two jobs share a partition.

// Pools tracks the pools of all spread queues. The state lock guards it.
type Pools struct {
	*engine.Engine
	queues   map[*state.Queue]*queue
	changing *state.Partition // the partition whose last change has not been noted yet, or nil
}

// queue has the pools of a spread queue.
type queue struct {
	pools map[string]*pool // by name; a pool without a backlog is left out
	stale bool             // the groups have changed, so every bit may be wrong
}

// pool says which partitions of a pool have a backlog.
type pool struct {
	busy  []uint64 // a bit for each partition, by its number
	count int      // of the bits that are set
	turn  int      // the partition that gets the next job if all are busy
}

// NewPools returns a Pools. Call Restore after recovery.
func NewPools(e *engine.Engine) *Pools { return &Pools{Engine: e, queues: map[*state.Queue]*queue{}} }

// Restore finds the backlogs, once after recovery.
func (svc *Pools) Restore() {
	for _, q := range svc.State.Queues {
		for svc.QueueChanged(q); svc.IsSweeping(svc.queues[q]); {
			svc.ContinueSweep(svc.queues[q])
		}
	}
}

// QueueChanging forgets a queue, which may be about to be deleted.
func (svc *Pools) QueueChanging(q *state.Queue) {
	svc.StopSweep(svc.queues[q])
	delete(svc.queues, q)
}

// QueueChanged begins to track a spread queue.
func (svc *Pools) QueueChanged(q *state.Queue) {
	if q.Options.Spreads() {
		svc.queues[q] = &queue{pools: map[string]*pool{}}
		svc.StartSweep(svc.queues[q], q.Walk(), svc.note)
	}
}

// GroupsChanged notes that a group of a queue was added, changed or removed.
func (svc *Pools) GroupsChanged(q *state.Queue) {
	if tracked := svc.queues[q]; tracked != nil {
		tracked.stale = true
	}
}

// PartitionChanging notes a partition that is about to change. The state reports no end of a change, so
// its bit is set when the next change begins or a choice is needed.
func (svc *Pools) PartitionChanging(p *state.Partition) {
	if p.Queue.Options.Spreads() {
		svc.noteChanged()
		svc.changing = p
	}
}

func (svc *Pools) noteChanged() {
	if p := svc.changing; p != nil {
		svc.changing = nil
		svc.note(p)
	}
}

// note sets the bit of a partition, which may have been deleted. A push cannot wait for the disk, so an
// estimate of the backlog must do.
func (svc *Pools) note(p *state.Partition) {
	name, number, found := state.SplitPoolMember(p.Name)
	tracked := svc.queues[p.Queue]
	if !found || tracked == nil {
		return
	}
	busy := false
	if p.Listed {
		next, _ := delivery.Slowest(nil, p)
		busy = next < p.End
	}
	switch pl := tracked.pools[name]; {
	case pl != nil:
		pl.set(number, busy)
		if pl.count == 0 {
			delete(tracked.pools, name)
		}
	case busy:
		tracked.pools[name] = new(pool)
		tracked.pools[name].set(number, true)
	}
}

func (pl *pool) set(number int, busy bool) {
	word, bit := number/64, uint64(1)<<(number%64)
	if word >= len(pl.busy) {
		pl.busy = append(pl.busy, make([]uint64, word+1-len(pl.busy))...)
	}
	switch was := pl.busy[word]&bit != 0; {
	case busy && !was:
		pl.count++
	case was && !busy:
		pl.count--
	default:
		return
	}
	pl.busy[word] ^= bit
}

// firstFree returns the lowest number from a number on whose partition has no backlog, or does not exist.
func (pl *pool) firstFree(from int) int {
	for from/64 < len(pl.busy) {
		if free := ^pl.busy[from/64] >> (from % 64); free != 0 {
			return from + bits.TrailingZeros64(free)
		}
		from += 64 - from%64
	}
	return from
}

// Chooser chooses the partitions in one pool for the jobs of one record. It is valid for one hold of the lock.
type Chooser struct {
	pool *pool
	size int
	next int // the partitions before it are busy, or have been chosen
}

// Chooser returns a Chooser for a pool of a spread queue.
func (svc *Pools) Chooser(q *state.Queue, name string) *Chooser {
	svc.noteChanged()
	tracked := svc.queues[q]
	if tracked.stale {
		tracked.stale = false
		svc.StartSweep(tracked, q.Walk(), svc.note)
	}
	c := &Chooser{pool: tracked.pools[name], size: int(q.Options.SpreadPartitions)}
	if c.pool == nil {
		c.pool = new(pool)
	}
	return c
}

// Next returns the lowest number without a backlog that it has not returned yet. If there is none, the
// partitions take turns.
func (c *Chooser) Next() int {
	if c.next < c.size {
		if c.next = c.pool.firstFree(c.next) + 1; c.next <= c.size {
			return c.next - 1
		}
	}
	number := c.pool.turn % c.size
	c.pool.turn = number + 1
	return number
}
