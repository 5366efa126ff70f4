package engine

import "queend/internal/state"

// Producers stop at MemoryExhausted, and what is left above it is a reserve for the work that may free memory: workers
// that pass their messages on, and messages that were acknowledged earlier (A20). Its use is paced, so that the meter
// keeps up. Workers stop at memorySpent, because they can feed themselves without end.

// reserveInterval is the time for each partition or timer that is added at MemoryExhausted.
const reserveInterval = 20 * state.Millisecond

// reservePace is the time from which the reserve can be used again. A batch of any size gets its turn, and the next
// one waits in proportion.
type reservePace int64

func (p reservePace) allows(now int64) bool { return now >= int64(p) }

func (p *reservePace) charge(entities int, now int64) {
	*p = reservePace(max(int64(*p), now-recheckAfter) + int64(entities)*reserveInterval)
}

// Reported returns the status that this member reports to the others. It does not need the lock.
func (mem *Memory) Reported() MemoryStatus {
	m := mem.Status()
	if m.Percent() >= memoryMarks[memorySpent] {
		m.Level = memorySpent
	}
	return m
}

// AllowanceFor is GrowthAllowance for a record. One that drains a queue may go beyond MemoryFull, and its planner then
// calls ChargeReserve. The caller holds the lock.
func (mem *Memory) AllowanceFor(rec *state.Record) int {
	if !rec.Drains {
		return mem.GrowthAllowance()
	}
	peerSpent := mem.engine.Replica != nil && mem.engine.Replica.PeerMemory().Level >= memorySpent
	tooSoon := mem.Level() == MemoryExhausted && !mem.workers.allows(mem.engine.Now())
	if peerSpent || tooSoon {
		return 0
	}
	tightest := mem.tightest() // its reserve counts as unused, because that member reports when it is spent
	tightest.Used = min(tightest.Used, tightest.Budget/100*memoryMarks[MemoryExhausted])
	return min(mem.Status().roomBelow(memorySpent), tightest.roomBelow(memorySpent))
}

// CheckReserve refuses to add a little to a job that is under way, such as its progress or a cancel, only once the
// reserve is spent. The caller holds the lock.
func (mem *Memory) CheckReserve(queue string) error {
	peerSpent := mem.engine.Replica != nil && mem.engine.Replica.PeerMemory().Level >= memorySpent
	if peerSpent || mem.Reported().Level >= memorySpent {
		return mem.Refusal(queue)
	}
	return nil
}

// ChargeReserve counts the partitions and timers that a worker has added. The caller holds the lock.
func (mem *Memory) ChargeReserve(entities int) {
	if mem.Level() == MemoryExhausted {
		mem.workers.charge(entities, mem.engine.Now())
	}
}

// TakeReserve reports whether acknowledged messages may add partitions now, at MemoryExhausted. The caller holds the
// lock.
func (mem *Memory) TakeReserve(partitions int) bool {
	now := mem.engine.Now()
	if !mem.background.allows(now) {
		return false
	}
	mem.background.charge(partitions, now)
	return true
}
