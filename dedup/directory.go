package dedup

import "queend"

// directory is an extendible hash table: the top depth bits of a hash select a page, and a full
// page is split by the next bit. Growing therefore moves only one page at a time, and the only
// large allocation is the array of pages.
type directory struct {
	depth   uint8
	pages   []*page // 1<<depth pointers, 1<<(depth-d) to a page of depth d; nil if empty
	first   int     // initial groups of a page that is created on demand
	count   int     // distinct pages, excluding overflow pages
	entries int
	bytes   int
}

const (
	minGroups = 2   // a page starts small and doubles
	maxGroups = 512 // then it is split

	// maxSpread limits the pointers per distinct page. Crafted hashes with a long common prefix
	// would otherwise double the directory without bound; they go to overflow pages instead.
	maxSpread = 16
)

// find yields the offsets under a hash, and reports whether yield wants more.
func (d *directory) find(hash uint64, yield func(queend.Offset) bool) bool {
	if d.pages == nil {
		return true
	}
	for p := d.pages[d.index(hash)]; p != nil; p = p.older {
		if !p.find(hash, yield) {
			return false
		}
	}
	return true
}

// index returns the index in pages for a hash. At depth 0 the shift by 64 gives 0, as needed.
func (d *directory) index(hash uint64) uint64 { return hash >> (64 - d.depth) }

// expect presizes an empty directory, because growing would move each entry about once. Pages are
// still allocated on demand.
func (d *directory) expect(entries int) {
	for entries>>d.depth > maxGroups*(groupLoad-1) { // leave headroom for uneven pages
		d.depth++
	}
	d.first = groupsFor(entries >> d.depth)
	d.count = 1 << d.depth
	d.pages = make([]*page, d.count)
	d.bytes = 8 * d.count
}

// prefetch reads the home groups of some hashes. The loads are independent, so their cache misses
// overlap. The sum is returned only so that the compiler keeps the loads.
//
//go:noinline
func (d *directory) prefetch(hashes []uint64) (sum uint64) {
	if d.pages == nil {
		return 0
	}
	for _, hash := range hashes {
		if p := d.pages[d.index(hash)]; p != nil {
			sum += p.group(hash).tags
		}
	}
	return sum
}

func (d *directory) add(hash uint64, off queend.Offset) {
	if d.pages == nil {
		d.expect(0)
	}
	i := d.index(hash)
	if d.pages[i] == nil {
		d.pages[i] = newPage(d.first, d.depth)
		d.bytes += d.pages[i].bytes()
	}
	p := d.pages[i]
	for p.full() {
		p = d.grow(hash, p)
	}
	p.put(tableEntry{hash, off})
	d.entries++
}

// grow enlarges, chains or splits a full page and returns the new page for hash. That page may
// still be full, if all entries went to one side of a split.
func (d *directory) grow(hash uint64, p *page) *page {
	switch {
	case len(p.groups) < maxGroups:
		bigger := newPage(2*len(p.groups), p.depth)
		bigger.older = p.older
		p.move(func(uint64) *page { return bigger })
		d.bytes += bigger.bytes() - p.bytes()
		d.replace(hash, p.depth, bigger)
	case p.older != nil || p.depth == d.depth && 2*len(d.pages) > maxSpread*d.count:
		fresh := newPage(minGroups, p.depth)
		fresh.older = p
		d.bytes += fresh.bytes()
		d.replace(hash, p.depth, fresh)
	default:
		if p.depth == d.depth {
			d.double()
		}
		d.split(hash, p)
	}
	return d.pages[d.index(hash)]
}

// split divides a page in two by the first bit after its common prefix.
func (d *directory) split(hash uint64, p *page) {
	bit := uint64(1) << (63 - p.depth)
	ones := 0
	for _, e := range p.entries {
		if e.hash&bit != 0 {
			ones++
		}
	}
	zero, one := newPage(groupsFor(len(p.entries)-ones), p.depth+1), newPage(groupsFor(ones), p.depth+1)
	p.move(func(h uint64) *page {
		if h&bit != 0 {
			return one
		}
		return zero
	})
	d.replace(hash&^bit, p.depth+1, zero)
	d.replace(hash|bit, p.depth+1, one)
	d.count++
	d.bytes += zero.bytes() + one.bytes() - p.bytes()
}

// groupsFor returns the smallest page size that n entries do not fill, at most maxGroups.
func groupsFor(n int) int {
	groups := minGroups
	for groups < maxGroups && n >= groups*groupLoad {
		groups *= 2
	}
	return groups
}

// replace points all indexes that share the first depth bits of hash to p.
func (d *directory) replace(hash uint64, depth uint8, p *page) {
	spread := uint64(1) << (d.depth - depth)
	first := d.index(hash) &^ (spread - 1)
	for i := range spread {
		d.pages[first+i] = p
	}
}

// double doubles the array of pages without moving any entry.
func (d *directory) double() {
	pages := make([]*page, 2*len(d.pages))
	for i, p := range d.pages {
		pages[2*i], pages[2*i+1] = p, p
	}
	d.bytes += 8 * len(d.pages)
	d.pages = pages
	d.depth++
}
