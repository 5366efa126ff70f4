package engine

import (
	"sync"

	"queend/internal/state"
)

// The size of the state is the live heap less what the caches hold. That also counts the buffers of requests and
// background tasks, which must not close the gate. The estimate therefore rises by at most largeEntityBytes for each
// new entity: a queue, group, label, cursor, timer, note, dead letter, or a new or unpacked partition. Any further
// rise of the heap counts only after it has lasted for memoryWindow, unless it is part of MemoryUse.Counted.
const (
	memoryWindow     = 30 * state.Second
	usualEntityBytes = 512     // predicts the growth between two collections
	largeEntityBytes = 4 << 10 // an upper bound for the size of one entity

	entitiesPerCheck = 1024    // this many new ones start a check early
	bytesPerCount    = 4 << 10 // entities are counted once in this many bytes of log, to spare small requests

	// An idle process collects garbage only every two minutes, so a measurement that is in doubt is repeated.
	recheckAfter  = 5 * state.Second
	recheckFactor = 10 // the pause is also at least this many times as long as the collection
)

// growth counts the entities that have been added. The state lock guards it.
type growth struct {
	timers, notes, runs, deadLetters, labels, partitions, unpacked gauge

	rises     int64 // the sum of the rises of those
	uncounted int   // bytes of records
	signalled int64 // the count when Memory.Signal was last notified
}

// gauge is a number as of the last count.
type gauge int

// rise sets the number, and returns by how much it has risen, or 0.
func (g *gauge) rise(to int) int64 {
	by := max(to-int(*g), 0)
	*g = gauge(to)
	return int64(by)
}

// count returns a number that rises with every new entity.
func (g *growth) count(s *state.State) int64 {
	created := g.partitions.rise(int(s.LastPartition))
	unpacked := g.unpacked.rise(s.Partitions.Len() - s.Partitions.Packed())
	g.rises += max(created, unpacked) // a new partition is in both
	g.rises += g.timers.rise(s.Timers.Len()) + g.notes.rise(s.JobAnnotations.Len()) +
		g.deadLetters.rise(len(s.DeadLetters))
	g.rises += g.labels.rise(len(s.Labels)) + g.runs.rise(s.Runs.Len())
	return g.rises + s.CursorsAdded + int64(s.LastQueue) + int64(s.LastGroup)
}

// noteGrowth starts a check early, because clients can fill a small memory within its interval. The caller holds
// the lock.
func (mem *Memory) noteGrowth(record []byte) {
	g := &mem.growth
	g.uncounted += len(record)
	if g.uncounted < bytesPerCount {
		return
	}
	g.uncounted = 0
	if added := g.count(mem.state); added-g.signalled >= entitiesPerCheck {
		g.signalled = added
		Notify(mem.Signal)
	}
}

// memorySample is the result of one garbage collection.
type memorySample struct {
	at    int64 // Config.Now
	bytes int64 // the live heap without the caches and MemoryUse.Counted
	added int64 // see growth.count
}

// memoryMeter estimates the size of the state.
type memoryMeter struct {
	mu          sync.Mutex     // taken before the state lock
	samples     []memorySample // those of the last memoryWindow and the one before them, the oldest first
	collections uint64         // at the last sample
	held        int64          // what the caches and the counted part held at the last check
	known       int64          // the counted and the owed part at the last check
	measured    int64          // the rest of the state, by the last sample
	collectTime int64          // of the last forced collection
}

// add returns the size of the state after a new sample.
func (m *memoryMeter) add(s memorySample) (bytes int64) {
	m.samples = append(m.samples, s)
	for len(m.samples) > 1 && s.at-m.samples[1].at >= memoryWindow {
		m.samples = m.samples[1:]
	}
	bytes = s.bytes
	for _, earlier := range m.samples {
		bytes = min(bytes, earlier.bytes+(s.added-earlier.added)*largeEntityBytes)
	}
	return bytes
}

// needsCollection reports whether the level may be wrong if the meter waits for the runtime's next collection.
func (m *memoryMeter) needsCollection(status MemoryStatus, now memorySample) bool {
	if len(m.samples) == 0 { // a start may have doubled the heap since its last collection
		status.Used = 2 * (now.bytes + m.held)
		return status.next() > MemoryOK
	}
	last := m.samples[len(m.samples)-1]
	predicted, measured := status, status
	// Without the margin, collections would follow each other ever faster as the state nears a mark.
	predicted.Used += (now.added-last.added)*usualEntityBytes - status.Budget/100*memoryMargin
	if predicted.next() > max(status.Level, MemoryHigh) {
		return true
	}
	measured.Used = last.bytes + m.known
	inDoubt := status.Level >= MemoryFull || measured.next() > status.Level
	return inDoubt && now.at-last.at >= max(recheckAfter, recheckFactor*m.collectTime)
}

// MemoryUse is what the broker knows of its memory without a garbage collection, in bytes.
type MemoryUse struct {
	Cached, CacheBound int64 // what the caches and the tails hold, and may hold
	// Counted is the part of the state that can grow by much more than its entities, such as the values of keys. An
	// estimate will do, because the measured rest makes up for its error.
	Counted int64
	// Owed is what consumers will add as they work off their backlog, which cannot be refused then.
	Owed int64
}

// Check measures the state and sets the level. It calls known under the state lock.
func (mem *Memory) Check(known func() MemoryUse) {
	limit := mem.engine.Config.MemoryBytes
	if limit <= 0 || mem.engine.Config.MeasureHeap == nil {
		return
	}
	if mem.engine.Config.CurrentMemoryBytes != nil {
		limit = mem.engine.Config.CurrentMemoryBytes()
	}
	mem.limit.Store(limit)
	m := &mem.meter
	m.mu.Lock()
	defer m.mu.Unlock()
	measure := func(collect bool) (s memorySample, collections uint64) {
		live, collections := mem.engine.Config.MeasureHeap(collect)
		var use MemoryUse
		mem.engine.LockedFor(TaskMemoryCheck, func() {
			use = known()
			use.Counted += mem.state.Rows.Bytes
			s.added = mem.growth.count(mem.state)
		})
		s.at = mem.engine.Config.Now()
		held := use.Cached + use.Counted
		s.bytes = max(live-min(held, m.held), 0) // the collection was at some time between the two checks
		m.held, m.known = held, use.Counted+use.Owed
		// An operator may have set bounds that are never reached.
		mem.budget.Store(max(limit-use.CacheBound, limit/2))
		return s, collections
	}
	s, collections := measure(false)
	isNew := len(m.samples) > 0 && collections != m.collections
	switch {
	case isNew:
	case m.needsCollection(mem.Status(), s):
		began := s.at
		s, collections = measure(true)
		m.collectTime = s.at - began
	case len(m.samples) == 0:
		s.added = 0 // it is from some time during the start, so any entity may be newer
	default:
		mem.setUsed(m.measured + m.known)
		return
	}
	m.collections, m.measured = collections, m.add(s)
	mem.setUsed(m.measured + m.known)
}
