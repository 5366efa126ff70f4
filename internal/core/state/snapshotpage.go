package state

import (
	"fmt"
	"math/bits"

	"queend"
	"queend/internal/base/codec"
)

// Once PagesRow exists, a checkpoint copies the records of packed partitions, and a start adopts them as they are:
//
//	| KindPageSnapshot | the first number | mask u64 | the base time | the rest of a recordBlock |
//
// Such an entry follows the queues of its partitions. It may have cursors of deleted groups, which are ignored.

// SavePages lets the snapshot that has just begun have such entries, if the data format allows it. A Digest cannot
// read them.
func (s *State) SavePages() { _, s.tracker.savesPages = s.Rows.Get(PagesRow) }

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
	isNew := t.page(page.first) == nil
	for id := range InPage(page.first, page.live) {
		queue, name := page.identity(id)
		q := t.queue(queue)
		if q == nil {
			return errNoQueue(id)
		}
		if isNew {
			q.list(id, name)
			continue
		}
		p := t.copyOf(page, id)
		p.isCopy = false
		if err := s.adoptPartition(p); err != nil {
			return err
		}
	}
	if isNew {
		t.addPage(page)
		t.count += bits.OnesCount64(page.live)
		t.packed += bits.OnesCount64(page.live)
	}
	return t.malformed
}
