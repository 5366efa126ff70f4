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
	// ampleShare divides the memory beyond that. A step would make a higher limit leave less for the state.
	ampleShare = 32
)

// TailLimit returns the usual bound of all tails in bytes. A flush begins at half of it, and pushes wait at twice as
// much. It needs no lock.
func (e *Engine) TailLimit() int64 {
	return min(max(e.revisited.Load()*revisitedBytes, e.Config.TailBytes), e.Config.MostTailBytes())
}

// MostTailBytes returns the highest value of Engine.TailLimit.
func (c *Config) MostTailBytes() int64 {
	most := mostTailFactor * c.TailBytes
	if c.MemoryBytes <= 0 {
		return most
	}
	return min(c.TailBytes+max(c.MemoryBytes-ampleTailFactor*c.TailBytes, 0)/ampleShare, most)
}

// NoteRevisited notes how many partitions of a flush had been flushed before, and have had several pushes since. The
// limit falls only slowly, because a checkpoint may cause a small flush at any time.
func (e *Engine) NoteRevisited(partitions int) {
	e.revisited.Store(max(int64(partitions), e.revisited.Load()*3/4))
}
