package engine

// A flush, and the checkpoints and the retention after it, cost about as much for a run of one message as for one of
// many. If the traffic keeps returning to very many partitions, their tails may therefore grow beyond
// Config.TailBytes, so that a flush writes fewer and longer runs.
const (
	// revisitedBytes is the part of the limit for each such partition.
	revisitedBytes = 6 << 10
	// mostTailFactor bounds the limit, as a multiple of Config.TailBytes.
	mostTailFactor = 3
	// ampleTailFactor is the memory limit from which the tails may grow, as the same multiple.
	ampleTailFactor = 64
)

// TailLimit returns the usual bound of all tails in bytes. A flush begins at half of it, and pushes wait at twice as
// much. It needs no lock.
func (e *Engine) TailLimit() int64 {
	c := &e.Config
	if c.MemoryBytes > 0 && c.MemoryBytes < ampleTailFactor*c.TailBytes {
		return c.TailBytes
	}
	return min(max(e.revisited.Load()*revisitedBytes, c.TailBytes), mostTailFactor*c.TailBytes)
}

// SetRevisited notes how many partitions that have been flushed before have had several pushes since.
func (e *Engine) SetRevisited(partitions int) { e.revisited.Store(int64(partitions)) }
