package engine

import "queend/internal/core/state"

// Producers stop at MemoryExhausted, and what is left above it is a reserve for the work that may free memory: workers
// that pass their messages on, and messages that were acknowledged earlier (A20). Its use is paced, so that the meter
// keeps up. Workers stop at memorySpent, because they can feed themselves without end.

// reserveInterval is the time for each partition or timer that is added at MemoryExhausted.
const reserveInterval = 20 * state.Millisecond

// ReportedMemory returns the level that this member reports to the others. It does not need the lock.
func (e *Engine) ReportedMemory() MemoryLevel {
	m := e.Memory()
	if m.Percent() >= memoryMarks[memorySpent] {
		return memorySpent
	}
	return m.Level
}

// AllowanceFor is GrowthAllowance for a record. One that drains a queue may go beyond MemoryFull, and its planner then
// calls ChargeReserve. The caller holds the lock.
func (e *Engine) AllowanceFor(rec *state.Record) int {
	if !rec.Drains {
		return e.GrowthAllowance()
	}
	peerSpent := e.Replica != nil && MemoryLevel(e.Replica.PeerMemory.Load()) >= memorySpent
	tooSoon := e.MemoryLevel() == MemoryExhausted && e.Now() < e.memory.reserveAt
	if peerSpent || tooSoon {
		return 0
	}
	m := e.Memory()
	if level := e.MemoryLevel(); level > m.Level { // another member has less room, and does not say how much
		m.Used = m.Budget / 100 * memoryMarks[level]
	}
	return m.roomBelow(memorySpent)
}

// ChargeReserve counts new partitions and timers. At MemoryExhausted, the next ones wait in proportion. The caller holds
// the lock.
func (e *Engine) ChargeReserve(entities int) {
	if g := &e.memory; entities > 0 && e.MemoryLevel() == MemoryExhausted {
		g.reserveAt = max(g.reserveAt, e.Now()-recheckAfter) + int64(entities)*reserveInterval
	}
}

// TakeReserve reports whether acknowledged messages may add partitions now, at MemoryExhausted. A batch of any size
// gets its turn. The caller holds the lock.
func (e *Engine) TakeReserve(partitions int) bool {
	if e.Now() < e.memory.reserveAt {
		return false
	}
	e.ChargeReserve(partitions)
	return true
}
