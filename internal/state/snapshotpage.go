package state

import (
	"fmt"

	"queend"
	"queend/internal/disk/codec"
)

// A checkpoint copies the records of packed partitions, and a start adopts them as they are:
//
//	| KindPageSnapshot | the first number | mask u64 | the base time | the rest of a recordBlock |
//
// Such an entry follows the queues of its partitions. It may have cursors of deleted groups, which are ignored.

// SavePages lets the snapshot that has just begun have such entries. A Digest cannot read them.
func (s *State) SavePages() { s.tracker.savesPages = true }

// savePage saves those of some partitions whose records say everything about them, and returns their mask.
func (w *walk) savePage(first queend.PartitionID, mask uint64) (saved uint64) {
	table, t := &w.state.Partitions, &w.state.tracker
	page := table.page(first)
	if page == nil || !t.savesPages {
		return 0
	}
	saved = mask & page.packed &^ page.attached &^ t.changed.partitions.maskOf(first)
	if saved == 0 {
		return 0
	}
	block := page.records
	if saved != block.mask {
		table.buffer = block.rewrite(table.buffer, saved, new([PageSize]*Partition))
	}
	t.entries.Entry(func(e *codec.Encoder) {
		e.Byte(KindPageSnapshot)
		e.Uint(uint64(first))
		e.Fixed64(saved)
		e.Int(block.base)
		e.Buf = append(e.Buf, block.data...)
	})
	return saved
}

// decodePage reads an entry. It checks only where the records lie, because Derive decodes them anyway.
func decodePage(d *codec.Decoder) *partitionPage {
	page := &partitionPage{first: queend.PartitionID(d.Uint())}
	page.records = recordBlock{mask: d.Fixed64(), base: d.Int()}
	page.records.data = string(d.Buf)
	page.live, page.packed = page.records.mask, page.records.mask
	hasZero := page.first == 0 && page.live&1 != 0
	validNumbers := page.first%PageSize == 0 && page.first < maxPartitionID && !hasZero
	valid := validNumbers && page.records.wellFormed()
	if d.Err == nil && !valid {
		d.Fail(fmt.Sprintf("the page of partition %d is malformed", page.first))
	}
	return page
}

// PageQueues returns the queues to which an entry of KindPageSnapshot refers.
func PageQueues(entry []byte) (queues []queend.QueueID) {
	d := codec.Decoder{Buf: entry[1:]}
	page := decodePage(&d)
	if d.Err == nil {
		for id := range InPage(page.first, page.live) {
			queue, _ := page.identity(id)
			queues = append(queues, queue)
		}
	}
	return queues
}

func (s *State) loadPage(d *codec.Decoder) error {
	t, page := &s.Partitions, decodePage(d)
	if d.Err != nil {
		return d.Err
	}
	old := t.page(page.first)
	if old == nil {
		old = &partitionPage{first: page.first}
		t.addPage(old)
	}
	if !old.takesRecordsOf(page) {
		return s.adoptEach(page)
	}
	for id := range InPage(page.first, page.live) {
		queue, name := page.identity(id)
		_, bit := PageOf(id)
		switch q := t.queue(queue); {
		case q == nil:
			return errNoQueue(id)
		case old.live&bit == 0:
			q.list(id, name)
			t.count++
			t.packed++
		default:
			if oldQueue, oldName := old.identity(id); oldQueue != queue || !q.allowsNames(oldName, name) {
				return errRenamed(id, name, oldName)
			}
		}
	}
	t.buffer = old.records.overlay(t.buffer, old.packed, &page.records)
	old.live |= page.live
	old.packed |= page.live
	old.fragmented &^= page.live // Derive sets it again
	return nil
}

// takesRecordsOf reports whether the records of a later checkpoint can replace those of a page as they are. Merges move
// the runs of most partitions, and a start should not have to unpack all those.
func (page *partitionPage) takesRecordsOf(later *partitionPage) bool {
	onlyRecords := page.live&later.live&^(page.packed&^page.attached) == 0
	sameBase := page.packed&^later.live == 0 || page.records.base == later.records.base
	return onlyRecords && sameBase
}

// adoptEach loads the partitions of a page as objects.
func (s *State) adoptEach(page *partitionPage) error {
	t := &s.Partitions
	for id := range InPage(page.first, page.live) {
		if queue, _ := page.identity(id); t.queue(queue) == nil {
			return errNoQueue(id)
		}
		p := t.copyOf(page, id)
		p.isCopy = false
		if err := s.adoptPartition(p); err != nil {
			return err
		}
	}
	return t.malformed
}
