package scan

import "queend/internal/core/state"

// RetainedBytes returns the stored size of a partition's tail and runs, and the number of runs. A
// run counts in full while any of it is retained.
func RetainedBytes(p *state.Partition) (n int64, runs int) {
	n, runs = p.ColdBytes(), len(p.Cold())
	for i := p.Runs().At(p.LocalStart()); i < len(p.Runs()); i++ {
		n += int64(p.Runs()[i].Bytes)
		runs++
	}
	return n + p.CurrentTail().BytesFrom(p.LocalStart()), runs
}
