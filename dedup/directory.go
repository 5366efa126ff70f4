package dedup

import "queend"

// directory is an extendible hash table: the top depth bits of a hash select a page, and a full
// page is split by the next bit. Growing therefore moves only one page at a time, and the only
// large allocation is the array of pages.
type directory struct {
	depth   uint8
	pages   []*page // 1<<depth pointers, 1<<(depth-d) to a page of depth d; nil if empty
	first   int     // initial slots of a page that is created on demand
	count   int     // distinct pages, excluding overflow pages
	entries int
	bytes   int
}

const (
	minSlots = 16   // a page starts small and doubles
	maxSlots = 4096 // then it is split

	slotBytes = 16
	pageBytes = 48 // size of the page struct

	// maxSpread limits the pointers per distinct page. Crafted hashes with a long common prefix
	// would otherwise double the directory without bound; they go to overflow pages instead.
	maxSpread = 16
)

// page is an open-addressing table with linear probing by the low bits of the
// hash. A zero hash is a free slot. A page never loses entries.
type page struct {
	slots []slot
	used  int
	depth uint8
	older *page // full overflow pages with the same prefix
}

// slot keeps hash and offset together, so that a lookup costs one cache miss.
type slot struct {
	hash uint64
	off  queend.Offset
}

func newPage(slots int, depth uint8) *page { return &page{slots: make([]slot, slots), depth: depth} }

func (p *page) bytes() int { return pageBytes + len(p.slots)*slotBytes }

// full reports a load of 14/16, at which a miss still reads few cache lines.
func (p *page) full() bool { return p.used >= len(p.slots)/16*14 }

// put adds an entry to a page that is not full.
func (p *page) put(hash uint64, off queend.Offset) {
	mask := uint64(len(p.slots) - 1)
	i := hash & mask
	for p.slots[i].hash != 0 {
		i = (i + 1) & mask
	}
	p.slots[i] = slot{hash, off}
	p.used++
}

// find yields the offsets under a hash, and reports whether yield wants more.
func (p *page) find(hash uint64, yield func(queend.Offset) bool) bool {
	mask := uint64(len(p.slots) - 1)
	for i := hash & mask; p.slots[i].hash != 0; i = (i + 1) & mask {
		if p.slots[i].hash == hash && !yield(p.slots[i].off) {
			return false
		}
	}
	return true
}

// key maps hash 0, which marks a free slot, to 1. The collision costs only a comparison of ids.
func key(hash uint64) uint64 {
	if hash == 0 {
		return 1
	}
	return hash
}

// find yields the offsets under a hash, and reports whether yield wants more.
func (d *directory) find(hash uint64, yield func(queend.Offset) bool) bool {
	if d.pages == nil {
		return true
	}
	hash = key(hash)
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
	for entries>>d.depth > maxSlots/16*12 { // leave headroom for uneven pages
		d.depth++
	}
	d.first = slotsFor(entries >> d.depth)
	d.count = 1 << d.depth
	d.pages = make([]*page, d.count)
	d.bytes = 8 * d.count
}

// prefetch reads the home slots of some hashes. The loads are independent, so their cache misses
// overlap. The sum is returned only so that the compiler keeps the loads.
//
//go:noinline
func (d *directory) prefetch(hashes []uint64) (sum uint64) {
	if d.pages == nil {
		return 0
	}
	for _, hash := range hashes {
		if p := d.pages[d.index(hash)]; p != nil {
			sum += p.slots[hash&uint64(len(p.slots)-1)].hash
		}
	}
	return sum
}

func (d *directory) add(hash uint64, off queend.Offset) {
	hash = key(hash)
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
	p.put(hash, off)
	d.entries++
}

// grow enlarges, chains or splits a full page and returns the new page for hash. That page may
// still be full, if all entries went to one side of a split.
func (d *directory) grow(hash uint64, p *page) *page {
	switch {
	case len(p.slots) < maxSlots:
		bigger := newPage(2*len(p.slots), p.depth)
		bigger.older = p.older
		p.move(func(uint64) *page { return bigger })
		d.bytes += bigger.bytes() - p.bytes()
		d.replace(hash, p.depth, bigger)
	case p.older != nil || p.depth == d.depth && 2*len(d.pages) > maxSpread*d.count:
		fresh := newPage(minSlots, p.depth)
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
	for i := range p.slots {
		if p.slots[i].hash&bit != 0 {
			ones++
		}
	}
	zero, one := newPage(slotsFor(p.used-ones), p.depth+1), newPage(slotsFor(ones), p.depth+1)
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

// slotsFor returns the smallest page size that n entries do not fill, at most maxSlots.
func slotsFor(n int) int {
	slots := minSlots
	for slots < maxSlots && n >= slots/16*14 {
		slots *= 2
	}
	return slots
}

func (p *page) move(to func(hash uint64) *page) {
	for _, s := range p.slots {
		if s.hash != 0 {
			to(s.hash).put(s.hash, s.off)
		}
	}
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
