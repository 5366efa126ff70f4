package state

import (
	"math/bits"
	"weak"

	"queend"
)

const (
	// A partition is dormant when it has had no push for as long as it was in use before, within these bounds. An
	// order is then packed soon, and a customer with steady traffic never.
	minDormancy = 2 * Second
	maxDormancy = 10 * Minute

	// maxPackedItems bounds the runs and cursors of a record, and so the cost of unpacking it.
	maxPackedItems = 256

	// recentPages bounds what a bulk change leaves unpacked until the next round, to about 3 MB.
	recentPages = 128

	// useGrace keeps a partition that is being consumed from being packed between its pops.
	useGrace = Second

	// Former objects are looked for at intervals that double up to this, because a scheduler may keep them for long.
	maxPruneInterval = 32 * Second

	// packStep is about how many partitions Pack examines between two pauses.
	packStep = 1024
)

// packer is the part of the table that finds the partitions to pack.
type packer struct {
	open    []*partitionPage // the pages that have objects
	recent  []*partitionPage // those that have gained one since the last round, the oldest first
	roundAt int64            // the time of the last round
	packed  int              // the number of packed partitions
	buffer  []byte           // for rewriting blocks
}

// Packed counts the packed partitions.
func (t *PartitionTable) Packed() int { return t.packed }

// place makes an object the current form of its partition.
func (t *PartitionTable) place(page *partitionPage, p *Partition) {
	if page.objects == nil {
		page.objects = new(pageObjects)
		t.open = append(t.open, page)
	}
	o := page.objects
	o.unpacked[p.ID%PageSize] = p
	o.packAt = 0
	if !o.recent {
		o.recent = true
		t.recent = append(t.recent, page)
	}
}

// unpack returns the former object of a packed partition, or else a new one. The two do not differ, so that no
// behaviour depends on the garbage collector.
func (t *PartitionTable) unpack(page *partitionPage, id queend.PartitionID) (p *Partition) {
	if page.objects != nil {
		p = page.objects.former[id%PageSize].Value()
	}
	if p == nil {
		p = t.Peek(id)
	}
	p.forgetCaches()
	_, bit := PageOf(id)
	page.packed &^= bit
	page.fragmented &^= bit
	page.attached &^= bit
	t.packed--
	t.place(page, p)
	return p
}

// forgetCaches clears what a record leaves out.
func (p *Partition) forgetCaches() {
	p.transient = transient{}
	p.Oldest = max(p.Oldest, p.Created)
	p.KeepExpiring(Timestamps{})
	for i := range p.Runs() {
		p.Runs()[i].Low, p.Runs()[i].High = 0, 0
	}
	for i := range p.Cold() {
		p.Cold()[i].Low, p.Cold()[i].High = 0, 0
	}
}

// packable reports whether a record can hold the partition. It may have a backlog, but no delivery in progress.
func (p *Partition) packable() bool {
	flushed := p.Tail == nil && p.Flushed == p.End && !p.AwaitsFlush
	if !p.Listed || !flushed {
		return false
	}
	for cur := range p.Cursors.All() {
		if cur.Inflight != nil && !cur.finished(p) {
			return false
		}
	}
	return len(p.Runs())+len(p.Cold())+p.Cursors.Len() <= maxPackedItems
}

func (p *Partition) fragmented() bool { return len(p.Runs()) >= FragmentedRuns }

func (p *Partition) dormantAt() int64 {
	quiet := min(max(p.LastPush-p.Created, minDormancy), maxDormancy)
	return max(p.LastPush+quiet, p.LastUse+useGrace)
}

// Pack does a round of packing the partitions that are dormant at a time. It calls pause now and then, which may
// release the lock.
func (s *State) Pack(now int64, pause func()) {
	t := &s.Partitions
	t.roundAt = now
	for len(t.recent) > 0 {
		t.takeRecent()
	}
	pages, work := t.open, 0
	t.open = make([]*partitionPage, 0, len(pages))
	for _, page := range pages {
		if now >= page.objects.packAt || s.PackEagerly {
			s.packDormant(page, now)
			work += PageSize
		}
		if now >= page.objects.pruneAt {
			page.prune(now)
			work += PageSize / 4
		}
		if page.objects != nil {
			t.open = append(t.open, page)
		}
		work++
		if work >= packStep {
			work = 0
			pause()
		}
	}
}

// PackSurplus packs what has been unpacked faster than the rounds follow, even if it was just used. It must not be
// called during an event.
func (s *State) PackSurplus() {
	t := &s.Partitions
	for len(t.recent) > recentPages {
		s.packDormant(t.takeRecent(), max(t.roundAt, s.LastTimestamp)+useGrace)
	}
	if s.PackEagerly {
		s.Pack(s.LastTimestamp, func() {})
	}
}

// packDuringReplay takes the place of the rounds, so that a start needs no more memory than the run before it.
func (s *State) packDuringReplay() {
	if s.Observer != Observer(noObserver{}) { // a follower has rounds
		return
	}
	if s.LastTimestamp >= s.Partitions.roundAt+Second {
		s.Pack(s.LastTimestamp, func() {})
	}
	s.PackSurplus()
}

func (t *PartitionTable) takeRecent() *partitionPage {
	page := t.recent[0]
	t.recent[0] = nil
	t.recent = t.recent[1:]
	page.objects.recent = false
	return page
}

// packDormant packs the dormant partitions of a page, and notes when the others may be.
func (s *State) packDormant(page *partitionPage, now int64) {
	o, chosen := page.objects, uint64(0)
	o.packAt = Never
	for id := range InPage(page.first, page.live&^page.packed) {
		p := o.unpacked[id%PageSize]
		dormantAt := p.dormantAt()
		if now < dormantAt && !s.PackEagerly {
			o.packAt = min(o.packAt, dormantAt)
			continue
		}
		s.dropOrphanCursors(p)
		if !p.packable() {
			o.packAt = min(o.packAt, now+min((now-dormantAt)/4, Minute))
			continue
		}
		p.Settle()
		s.Observer.PartitionPacking(p)
		o.former[id%PageSize] = weak.Make(p)
		o.pruneAt, o.pruneInterval = now+1, 0
		chosen |= 1 << (id % PageSize)
	}
	s.pack(page, chosen)
}

// dropOrphanCursors drops the cursors of deleted groups, as a restart would.
func (s *State) dropOrphanCursors(p *Partition) {
	var gone []queend.GroupID
	for cur := range p.Cursors.All() {
		if !s.existedAtCut(cur.Group) {
			gone = append(gone, cur.Group)
		}
	}
	for _, g := range gone {
		p.Cursors.remove(g)
	}
}

// pack replaces some objects of a page by records. It also drops the outdated records, if those are many.
func (s *State) pack(page *partitionPage, chosen uint64) {
	outdated := bits.OnesCount64(page.records.mask &^ page.packed)
	if chosen == 0 && outdated <= bits.OnesCount64(page.packed)/8 {
		return
	}
	t, objects := &s.Partitions, &page.objects.unpacked
	page.packed |= chosen
	t.buffer = page.records.rewrite(t.buffer, page.packed, objects)
	for slot := range InPage(0, chosen) {
		p := objects[slot]
		if p.DeadLetters > 0 || s.hasAttachments(p) {
			page.attached |= 1 << slot
		}
		if p.fragmented() {
			page.fragmented |= 1 << slot
		}
		objects[slot] = nil
		t.packed++
	}
}

// prune forgets the former objects that have been collected, and drops page.objects if nothing is left there.
func (page *partitionPage) prune(now int64) {
	o := page.objects
	o.pruneInterval = min(max(2*o.pruneInterval, Second/2), maxPruneInterval)
	o.pruneAt = now + o.pruneInterval
	inUse := o.recent || page.live != page.packed
	for slot, former := range &o.former {
		if page.packed&(1<<slot) != 0 && former.Value() != nil {
			inUse = true
		} else {
			o.former[slot] = weak.Pointer[Partition]{}
		}
	}
	if !inUse {
		page.objects = nil
	}
}
