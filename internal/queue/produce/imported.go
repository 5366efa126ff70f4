package produce

import "queend"

// An import plans a push and changes of cursors in one record, with the functions here.

// SkipDedup makes a push store an item whatever its transaction id.
func SkipDedup(it *PushItem) { it.unchecked = true }

// AddImported plans all items as a push does. The limits of a queue refuse them only if it would otherwise drop older
// messages.
func (p *PushPlan) AddImported(items []PushItem) (results []PushResult, ready bool, refused error) {
	p.imported = true
	results = make([]PushResult, len(items))
	if !p.addAll(items, results) {
		return nil, false, nil
	}
	p.failTooLarge(items, results)
	if err := p.CheckMemory(); err != nil {
		return nil, true, err
	}
	for _, tg := range p.targets.all {
		if tg.queue.opts.DropOldest {
			return results, true, p.checkRoom(false)
		}
	}
	return results, true, p.refused
}

// PartitionOf returns the number that the partition of a planned item has or will get. The item must keep its
// partition.
func (p *PushPlan) PartitionOf(it *PushItem) queend.PartitionID { return p.findTarget(it).id }
