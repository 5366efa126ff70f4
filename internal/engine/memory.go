package engine

import (
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"

	"queend"
	"queend/internal/state"
)

// MemoryLevel says how near the state is to the end of its memory (A20). Members report it to each other as a
// number, so the values never change.
type MemoryLevel int32

const (
	MemoryOK        MemoryLevel = iota
	MemoryHigh                  // operators are warned
	MemoryFull                  // requests may add no queues, partitions, groups or timers
	MemoryExhausted             // requests may add no messages; workers and background jobs few partitions
	memorySpent                 // MemoryExhausted without a reserve for workers; only members tell the two apart
)

// String returns the word that the API uses.
func (l MemoryLevel) String() string {
	return [...]string{"ok", "high", "full", "exhausted"}[min(l, MemoryExhausted)]
}

// memoryMarks has the percentage of MemoryStatus.Budget at which each level begins. What is left above MemoryFull is
// for requests, checkpoints, the garbage collector, and the cursors of the consumers that empty the queues.
var memoryMarks = [...]int64{MemoryHigh: 50, MemoryFull: 70, MemoryExhausted: 90, memorySpent: 95}

// memoryMargin is how many percent below its mark a level ends.
const memoryMargin = 5

// MemoryRemedy tells an operator what lowers the level.
const MemoryRemedy = "delete queues, dead letters, timers, groups, key-value rows or ephemeral queues, " +
	"finish open jobs, let finished partitions go with retention and the queue option partitionIdleSeconds " +
	"(they stay for their dedup and ack windows, and until every group has consumed them), " +
	"or give the broker more memory"

// Memory keeps the state from outgrowing the memory. memorymeter.go measures it.
type Memory struct {
	engine *Engine
	state  *state.State
	Signal chan struct{} // asks for Check

	promised map[trackerKey]promise // under the state lock
	level    atomic.Int32           // a MemoryLevel
	used     atomic.Int64
	budget   atomic.Int64 // 0 without a limit
	limit    atomic.Int64
	growth   growth
	meter    memoryMeter

	// The state lock guards the rest.
	dead                map[queend.QueueID]deadGrowth
	awaiting            awaitingQueues
	workers, background reservePace // apart, because workers ask far more often
}

// MemoryStatus is the last measurement of the state. It is zero for a broker without a memory limit.
type MemoryStatus struct {
	Used   int64 // bytes
	Budget int64 // the memory limit less the bounds of the caches
	Limit  int64
	Level  MemoryLevel
}

// Percent returns how much of the budget is used.
func (m MemoryStatus) Percent() int64 { return 100 * m.Used / max(m.Budget, 1) }

// next returns the level that follows from the usage, given that it was Level before.
func (m MemoryStatus) next() MemoryLevel {
	for level := MemoryExhausted; level > MemoryOK; level-- {
		mark := memoryMarks[level]
		if level <= m.Level {
			mark -= memoryMargin
		}
		if m.Percent() >= mark {
			return level
		}
	}
	return MemoryOK
}

// Status returns the status of this process. It does not need the lock.
func (mem *Memory) Status() MemoryStatus {
	return MemoryStatus{
		Used: mem.used.Load(), Budget: mem.budget.Load(), Limit: mem.limit.Load(), Level: MemoryLevel(mem.level.Load()),
	}
}

// Level returns the level in force. In a cluster that is the highest of the voters, because each must hold the
// whole state.
func (mem *Memory) Level() MemoryLevel {
	level := MemoryLevel(mem.level.Load())
	if mem.engine.Replica != nil {
		level = max(level, mem.engine.Replica.PeerMemory().Level)
	}
	return min(level, MemoryExhausted)
}

// Tighter returns the status with the smaller budget, and the higher of the two levels.
func (m MemoryStatus) Tighter(other MemoryStatus) MemoryStatus {
	level := max(m.Level, other.Level)
	smaller := m.Budget == 0 || other.Budget < m.Budget
	if other.Budget > 0 && smaller {
		m = other
	}
	m.Level = level
	return m
}

// tightest is Memory for the voter with the smallest budget. Only a leader has schedulers, so the size of its
// state counts if that is larger.
func (mem *Memory) tightest() MemoryStatus {
	own := mem.Status()
	if mem.engine.Replica == nil {
		return own
	}
	m := own.Tighter(mem.engine.Replica.PeerMemory())
	m.Used = max(m.Used, own.Used)
	return m
}

func (mem *Memory) setUsed(bytes int64) {
	mem.used.Store(bytes)
	m := mem.Status()
	level := m.next()
	if level == m.Level {
		return
	}
	mem.level.Store(int32(level))
	severity := [...]slog.Level{slog.LevelInfo, slog.LevelWarn, slog.LevelError, slog.LevelError}[level]
	mem.engine.Config.Log.Log(mem.engine.Tasks.Context, severity, "memory "+level.describe(), "percent", m.Percent(),
		"stateBytes", m.Used)
}

// describe continues a sentence whose subject is the memory.
func (l MemoryLevel) describe() string {
	const growth = "new queues, partitions, groups and timers"
	switch l {
	case MemoryOK:
	case MemoryHigh:
		return fmt.Sprintf("is filling up, and %s will be refused at %d%%", growth, memoryMarks[MemoryFull])
	case MemoryFull:
		return fmt.Sprintf("is nearly full, so %s are refused until it is below %d%%",
			growth, memoryMarks[l]-memoryMargin)
	case MemoryExhausted:
		return "is exhausted, so pushes, new keys and " + growth +
			" are refused, and the transactions of workers may be slowed"
	}
	return "has room again"
}

// Warning describes the level in force, or is empty for MemoryOK.
func (mem *Memory) Warning() string {
	own, level := mem.Status(), mem.Level()
	switch {
	case level == MemoryOK:
		return ""
	case level > own.Level:
		return "the memory of another member " + level.describe() + " (if it is down, restart or remove it)"
	}
	return fmt.Sprintf("the broker's memory %s (the state takes %d%% of its budget)", level.describe(), own.Percent())
}

// Advice is Warning with the remedy.
func (mem *Memory) Advice() string {
	if warning := mem.Warning(); warning != "" {
		return warning + "; " + MemoryRemedy
	}
	return ""
}

// GrowthAllowance returns how many queues, partitions, groups and timers one request may add. It is bounded even while
// the gate is open, because a request cannot be refused halfway.
func (mem *Memory) GrowthAllowance() int {
	if mem.Level() >= MemoryFull {
		return 0
	}
	return mem.Status().room()
}

// CheckGrowth refuses a request that would add more than GrowthAllowance to a queue.
func (mem *Memory) CheckGrowth(queue string, entities int) error {
	if entities > mem.GrowthAllowance() {
		return mem.GrowthRefusal(queue, entities)
	}
	return nil
}

// CheckRoomFor refuses at MemoryExhausted what a record adds outside the queues, such as keys. Until then workers may
// need that to finish their jobs. rec is nil for what is not logged.
func (mem *Memory) CheckRoomFor(what string, rec *state.Record) error {
	drains := rec != nil && rec.Drains
	if drains || mem.Level() < MemoryExhausted {
		return nil
	}
	return Refuse(CodeMemoryFull, fmt.Sprintf("there is no room for %s: %s", what, mem.Advice()))
}

// fewGroups is how many groups a queue may reach at MemoryFull. Positions, seeks and misspelt names make groups too,
// and must not keep the real consumer out.
const fewGroups = 8

// CheckNewGroup is CheckGrowth for a group. The first one of a queue is always allowed, because its backlog could not
// be drained otherwise. The caller holds the lock.
func (mem *Memory) CheckNewGroup(q *state.Queue) error {
	if len(q.Groups) < fewGroups && mem.Level() < MemoryExhausted {
		return nil
	}
	for _, g := range q.Groups {
		if g.Popped {
			return mem.CheckGrowth(q.Name, 1)
		}
	}
	return nil
}

// MostGrowth returns the GrowthAllowance of a nearly empty broker.
func (mem *Memory) MostGrowth() int {
	m := mem.Status()
	m.Used = min(m.Used, m.Budget/10)
	return m.room()
}

// room returns how many entities fit below MemoryExhausted.
func (m MemoryStatus) room() int { return m.roomBelow(MemoryExhausted) }

func (m MemoryStatus) roomBelow(level MemoryLevel) int {
	if m.Budget == 0 {
		return math.MaxInt
	}
	return int(max(m.Budget/100*memoryMarks[level]-m.Used, 0) / usualEntityBytes)
}

// GrowthRefusal is Refusal for a request of a known size. Clients must not retry one that can never fit.
func (mem *Memory) GrowthRefusal(queue string, entities int) error {
	most := mem.MostGrowth()
	if entities <= most {
		return mem.Refusal(queue)
	}
	const text = "queue %q: the broker's memory lets one request add at most %d partitions or timers; " +
		"send fewer at once"
	return Refuse(CodePayloadTooLarge, fmt.Sprintf(text, queue, most))
}

// Refusal returns the error for a request that the gate keeps from adding to a queue.
func (mem *Memory) Refusal(queue string) error {
	why := "the request adds more partitions or timers than the broker's memory has room for; send fewer at once"
	if mem.Level() >= MemoryFull {
		why = mem.Warning()
	}
	return Refuse(CodeMemoryFull, fmt.Sprintf("queue %q: %s; %s", queue, why, MemoryRemedy))
}

// IsStrainedBy reports whether so many unpacked partitions are worth flushing or packing early: from MemoryHigh on,
// if they take a twentieth of the budget.
func (mem *Memory) IsStrainedBy(partitions int) bool {
	m := mem.Status()
	return m.Level >= MemoryHigh && int64(partitions)*usualEntityBytes >= m.Budget/20
}

// FitCache returns the bound of a cache that has no setting. It shrinks in proportion to a memory limit below 1 GiB.
func FitCache(c *Config, usualBytes int64) int64 {
	const ample = 1 << 30
	if c.MemoryBytes <= 0 || c.MemoryBytes >= ample {
		return usualBytes
	}
	return usualBytes * c.MemoryBytes / ample
}
