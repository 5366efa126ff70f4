package dedup

import "math"

// plentifulBits is the size of the largest filter for each entry, while memory is plentiful. About
// one new id in 3,000 then passes it.
const plentifulBits = 20

// reserveFilter returns the filter for a new generation of n entries, and makes room for it. It
// gets its share of two thirds of the memory, because a compaction needs more while the filters of
// its sources are still in use. A small generation gets extra bits, because it has as many false
// positives as a large one and they cost less to avoid.
func (x *Index) reserveFilter(n int, sources []*diskGeneration) *filter {
	x.mu.Lock()
	defer x.mu.Unlock()
	own := float64(max(n, 1))
	total := own + float64(x.Stats().Entries-countEntries(sources))
	bitsPerEntry := min(8*float64(x.maxBytes)*2/3/total, plentifulBits) + 1.5*math.Log2(total/own)
	f := newFilter(n, min(int(own*bitsPerEntry/8)+blockBytes, x.maxBytes*2/3, x.maxBytes-x.reserved))
	x.reserved += f.bytes()
	for x.Stats().FilterBytes+x.reserved > x.maxBytes {
		g := x.cheapestToHalve()
		g.filter.Store(g.filter.Load().halved())
	}
	if x.OnGrow != nil {
		x.OnGrow(x.Stats().FilterBytes + x.reserved)
	}
	return f
}

// cheapestToHalve returns the generation whose filter adds the fewest false positives for each byte
// that halving it frees. At least one filter must have blocks.
func (x *Index) cheapestToHalve() (cheapest *diskGeneration) {
	least := math.Inf(1)
	for _, g := range x.list() {
		f := g.filter.Load()
		if f.bytes() == 0 {
			continue
		}
		added := falsePositives(g.entries, f.bytes()/2, f.probes) - falsePositives(g.entries, f.bytes(), f.probes)
		if cost := added / float64(f.bytes()); cost < least {
			cheapest, least = g, cost
		}
	}
	return cheapest
}

func countEntries(generations []*diskGeneration) (n int) {
	for _, g := range generations {
		n += g.entries
	}
	return n
}
