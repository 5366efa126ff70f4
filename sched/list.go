package sched

// entry is a Key and its due time in 24 bytes. when holds the time in µs, shifted left by
// kindBits, and the kind in its low bits.
type entry struct{ when, a, b uint64 }

func (e entry) due() int64 { return int64(e.when >> kindBits) }

// chunkEntries makes a chunk 1000 bytes, which with the allocator's 8-byte header fits the 1024
// size class. The overhead is about a byte per entry, plus at most one partial chunk per slot.
const chunkEntries = 41

// chunk is a node of a list. next comes first, so the garbage collector scans only one word.
type chunk struct {
	next    *chunk
	used    int
	entries [chunkEntries]entry
}

// list is an unordered list of entries. Only its head chunk can be partly filled.
type list struct{ head *chunk }

func (l *list) add(e entry, spare *pool) {
	c := l.head
	if c == nil || c.used == chunkEntries {
		c = spare.get()
		c.next = l.head
		l.head = c
	}
	c.entries[c.used] = e
	c.used++
}

// spareChunks bounds the pool to about 1 MiB, so that the memory of a burst is freed.
const spareChunks = 1024

// pool keeps emptied chunks for reuse.
type pool struct {
	head  *chunk
	count int
}

func (p *pool) get() *chunk {
	c := p.head
	if c == nil {
		return new(chunk)
	}
	p.head = c.next
	p.count--
	return c
}

func (p *pool) put(c *chunk) {
	if p.count == spareChunks {
		return
	}
	c.used = 0
	c.next = p.head
	p.head = c
	p.count++
}

// soonest is a min-heap of entries by due time. It holds at most the entries of one tick.
type soonest struct{ entries []entry }

func (h *soonest) len() int     { return len(h.entries) }
func (h *soonest) first() entry { return h.entries[0] }

func (h *soonest) push(e entry) {
	h.entries = append(h.entries, e)
	i := len(h.entries) - 1
	for i > 0 {
		up := (i - 1) / 2
		if h.entries[up].when <= e.when {
			break
		}
		h.entries[i] = h.entries[up]
		i = up
	}
	h.entries[i] = e
}

// soonestKeep is the capacity, in entries, that an emptied heap may always keep.
const soonestKeep = 4096

// trim frees an empty heap, unless the entries that wait in the wheel could fill it again.
func (h *soonest) trim(waiting int) {
	if len(h.entries) == 0 && cap(h.entries) > max(soonestKeep, waiting) {
		h.entries = nil
	}
}

func (h *soonest) pop() entry {
	top := h.entries[0]
	end := len(h.entries) - 1
	last := h.entries[end]
	h.entries = h.entries[:end]
	if end == 0 {
		return top
	}
	i := 0
	for {
		child := 2*i + 1
		if child >= end {
			break
		}
		if child+1 < end && h.entries[child+1].when < h.entries[child].when {
			child++
		}
		if h.entries[child].when >= last.when {
			break
		}
		h.entries[i] = h.entries[child]
		i = child
	}
	h.entries[i] = last
	return top
}
