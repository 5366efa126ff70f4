package scan

import "queend/internal/core/state"

// RetainedBytes returns the stored size of a partition's tail and runs, and the number of runs. A
// run counts in full while any of it is retained.
func RetainedBytes(p *state.Partition) (n int64, runs int) {
	stored := p.Stored()
	for i := stored.At(p.Start); i < stored.Len(); i++ {
		n += int64(stored.Get(i).Bytes)
		runs++
	}
	return n + p.CurrentTail().BytesFrom(p.LocalStart()), runs
}

// OffloadedBytes returns the part of RetainedBytes that is in objects.
func OffloadedBytes(p *state.Partition) (n int64) {
	for _, run := range p.Cold() {
		n += int64(run.Bytes)
	}
	return n
}
