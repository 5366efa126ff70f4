package state

import (
	"fmt"

	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// A checkpoint may have more partitions than would fit into memory as objects, so they are packed as they are loaded.
// Nobody keeps a pointer to them yet, and their objects are used again.

// partitionLoader exists from the first partition of a checkpoint until EndLoad.
type partitionLoader struct {
	spare []*Partition
}

// loadingPages is how many pages wait for further partitions. Their objects fit into the processor's cache.
const loadingPages = 8

// decodeHead reads the fields of a partition's snapshot that precede the local ones.
func (p *Partition) decodeHead(d *codec.Decoder) (queue queend.QueueID) {
	p.ID, queue, p.UUID = decodePartitionID(d), queend.QueueID(d.Uint()), d.ID()
	p.Name, p.Listed = d.Text(), !d.Bool()
	p.Created, p.LastPush, p.LastUse = d.Int(), d.Int(), d.Int()
	p.Start, p.End = d.Offset(), d.Offset()
	return queue
}

func (s *State) loadPartition(d *codec.Decoder) error {
	p, cur := s.loader.takeSpare()
	q := s.Partitions.queue(p.decodeHead(d))
	p.Queue, p.Flushed = q, d.Offset()
	p.setRuns(decodeRuns(d, p.one[:0]))
	for ; d.Err == nil && len(d.Buf) > 0; cur = nil {
		if cur == nil {
			cur = new(Cursor)
		}
		*cur = Cursor{}
		cur.decode(d)
		p.Cursors.put(cur)
	}
	if d.Err != nil {
		return d.Err
	}
	if q == nil {
		return errNoQueue(p.ID)
	}
	return s.adoptPartition(p)
}

func errNoQueue(id queend.PartitionID) error {
	return fmt.Errorf("%w: partition %d is of no queue", codec.ErrDamagedRecord, id)
}

func errRenamed(id queend.PartitionID, name, before string) error {
	return fmt.Errorf("%w: partition %d is called %q, and %q in the file before",
		codec.ErrDamagedRecord, id, name, before)
}

// adoptPartition adds a loaded partition, or replaces that of an earlier file.
func (s *State) adoptPartition(p *Partition) error {
	old := s.Partitions.Get(p.ID)
	if old == nil {
		s.insertPartition(p)
		return nil
	}
	if !p.sameIdentity(old) {
		return errRenamed(p.ID, p.Name, old.Name)
	}
	*old = *p
	s.dropAttachments(p) // the current ones follow this entry
	return nil
}

func (p *Partition) sameIdentity(other *Partition) bool {
	sameKind := p.Queue == other.Queue && p.Listed == other.Listed
	return p.UUID == other.UUID && sameKind && p.Queue.allowsNames(other.Name, p.Name)
}

// decodeRuns uses the memory of buf if that is enough.
func decodeRuns(d *codec.Decoder, buf index.Runs) index.Runs {
	n := d.Count(8)
	if buf == nil || n > cap(buf) {
		buf = make(index.Runs, 0, n)
	}
	for range n {
		file := queend.FileID(d.Uint())
		if d.Err == nil && file == 0 {
			d.Fail("a run is in no file")
		}
		buf = append(buf, decodeRun(d, file))
	}
	return buf
}

// takeSpare returns a zero partition, and the memory for a cursor or nil.
func (l *partitionLoader) takeSpare() (*Partition, *Cursor) {
	last := len(l.spare) - 1
	if last < 0 {
		return new(Partition), nil
	}
	p, cur := l.spare[last], l.spare[last].Cursors.first
	l.spare = l.spare[:last]
	*p = Partition{}
	return p, cur
}

// packLoaded packs all that can be packed, except in some of the latest pages.
func (s *State) packLoaded(keep int) {
	t := &s.Partitions
	for len(t.recent) > keep {
		page, chosen := t.takeRecent(), uint64(0)
		for slot := range InPage(0, page.live&^page.packed) {
			p := page.objects.unpacked[slot]
			if !p.packable() {
				continue
			}
			chosen |= 1 << slot
			if len(s.loader.spare) < loadingPages*PageSize {
				s.loader.spare = append(s.loader.spare, p)
			}
		}
		s.pack(page, chosen)
		if page.live == page.packed {
			page.objects = nil
		}
	}
	t.open = t.open[:0] // finishPartitions lists them
}

// finishPartitions ends the loading of partitions.
func (s *State) finishPartitions() {
	s.countDeadLetters()
	s.packLoaded(0)
	s.loader = partitionLoader{}
	t := &s.Partitions
	for masks := range t.PagesFrom(0) {
		if page := t.page(masks.First); page.objects != nil {
			t.open = append(t.open, page)
		}
	}
}

// countDeadLetters counts them for each partition, which a checkpoint may have after them.
func (s *State) countDeadLetters() {
	for _, q := range s.Queues {
		for l := range q.DeadLetters.All() {
			s.countDeadLetter(l, 1)
			s.packLoaded(loadingPages)
		}
	}
}
