package dedup

import "queend"

// directory is an extendible hash table: the top depth bits of a hash choose a
// page, and a page that is full is split in two by its next bit. So growing
// never moves more than one page, and needs no large piece of memory but the
// array of pages.
type directory struct {
	depth   uint8
	pages   []*page // 1<<depth, a page of depth d stands 1<<(depth-d) times; nil: empty
	first   int     // slots of a page that is made for a place that is empty
	count   int     // different pages, not counting overflow
	entries int
	bytes   int
}

const (
	minSlots = 16   // a page starts small and doubles
	maxSlots = 4096 // then it is split

	slotBytes = 16
	pageBytes = 48 // the page itself

	// A directory may grow to this many times its pages. Hashes that differ
	// late, which only a client can make on purpose, would double it for ever;
	// beyond this they go into overflow pages.
	maxSpread = 16
)

// page is an open-addressing table with linear probing by the low bits of the
// hash. A zero hash is a free slot. A page never loses entries.
type page struct {
	slots []slot
	used  int
	depth uint8
	older *page // overflow: full pages of the same hashes
}

// slot has hash and offset side by side: most are far from every cache.
type slot struct {
	hash uint64
	off  queend.Offset
}

func newPage(slots int, depth uint8) *page { return &page{slots: make([]slot, slots), depth: depth} }

func (p *page) bytes() int { return pageBytes + len(p.slots)*slotBytes }

// full reports a load of 14/16, where a miss still looks at few cache lines.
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

// key makes room for the mark of a free slot: two hashes become one, which
// costs a comparison of ids, once in 2^64.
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

// index is the place of a hash's page. A shift by 64 gives 0 in Go, as depth 0
// needs.
func (d *directory) index(hash uint64) uint64 { return hash >> (64 - d.depth) }

// expect lets an empty directory begin with room for so many entries: growing would
// move each about once. Their pages are made when they are needed.
func (d *directory) expect(entries int) {
	for entries>>d.depth > maxSlots/16*12 { // some pages get more than their share
		d.depth++
	}
	d.first = slotsFor(entries >> d.depth)
	d.count = 1 << d.depth
	d.pages = make([]*page, d.count)
	d.bytes = 8 * d.count
}

// prefetch reads the slots at which these entries belong. Nothing depends on what is
// in them, so the processor waits for all at once and not for one after the other.
// The sum is returned only so that the compiler keeps the reads.
//
//go:noinline
func (d *directory) prefetch(entries []slot) (sum uint64) {
	if d.pages == nil {
		return 0
	}
	for _, e := range entries {
		if p := d.pages[d.index(e.hash)]; p != nil {
			sum += p.slots[e.hash&uint64(len(p.slots)-1)].hash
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
		p = d.makeRoom(hash, p)
	}
	p.put(hash, off)
	d.entries++
}

// makeRoom gives a full page more room and returns the page that now takes the
// hash; it may be full still, when all entries went to one side of a split.
func (d *directory) makeRoom(hash uint64, p *page) *page {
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

// split puts the entries of a page into two, by the first bit that the page
// does not yet have in common.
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

// slotsFor is the smallest page that holds n entries and has room for more,
// where one exists.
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

// replace puts a page at every place of the hashes that have depth bits in
// common with hash.
func (d *directory) replace(hash uint64, depth uint8, p *page) {
	spread := uint64(1) << (d.depth - depth)
	first := d.index(hash) &^ (spread - 1)
	for i := range spread {
		d.pages[first+i] = p
	}
}

// double gives every page twice as many places.
func (d *directory) double() {
	pages := make([]*page, 2*len(d.pages))
	for i, p := range d.pages {
		pages[2*i], pages[2*i+1] = p, p
	}
	d.bytes += 8 * len(d.pages)
	d.pages = pages
	d.depth++
}
