package produce

import (
	"slices"

	"queend"
	"queend/internal/queue/retention"
	"queend/internal/state"
)

// CheckRoom refuses the plan if it would take a queue beyond its limits, or has an item with bad options
// or one that cannot become a timer. Duplicates need no room, so a client that repeats a stored push is not
// refused. A delayed item needs room only when it fires.
func (p *PushPlan) CheckRoom() error { return p.checkRoom(true) }

// checkRoom is CheckRoom. Without mayDrop it also refuses a queue that drops its overflow.
func (p *PushPlan) checkRoom(mayDrop bool) error {
	if p.refused != nil || !p.svc.Capacity.Limits() {
		return p.refused
	}
	sizes := p.sizes()
	for _, tg := range p.targets.all { // in order, so that the error is always the same
		if err := p.svc.Capacity.Check(tg.queue.live, sizes[tg.queue.live], mayDrop); err != nil {
			return err
		}
	}
	return nil
}

// sizes returns what the plan adds to each queue.
func (p *PushPlan) sizes() map[*state.Queue]retention.Size {
	sizes := map[*state.Queue]retention.Size{}
	for _, tg := range p.targets.all {
		size := sizes[tg.queue.live]
		for i := range tg.items {
			size.Add(retention.Size{Messages: 1, Bytes: int64(p.encodedBytes(&tg.items[i]))})
		}
		sizes[tg.queue.live] = size
	}
	return sizes
}

// NeverFits reports whether a queue would have no room for the plan even if it were empty.
func (p *PushPlan) NeverFits() bool {
	exceeds := func(n, limit int64) bool { return limit > 0 && n > limit }
	for q, size := range p.sizes() {
		if q == nil {
			continue
		}
		if exceeds(size.Messages, q.Options.MaxMessages) || exceeds(size.Bytes, q.Options.MaxBytes) {
			return true
		}
	}
	return false
}

// checkRoomAhead is CheckRoom for a push that is stored in parts. It must be refused before its
// first part, when its duplicates are not known yet.
func (svc *Service) checkRoomAhead(tenant queend.ID, producer *string, items []PushItem) (err error) {
	limited := false
	svc.engine.Locked(func() { limited = svc.Capacity.Limits() && !svc.state.Maintenance })
	if !limited {
		return nil
	}
	p, sizes := svc.NewPushPlan(nil, nil, tenant, producer), map[string]retention.Size{}
	for i := range items {
		it := &items[i]
		if it.Delay != nil {
			continue
		}
		size := sizes[it.Queue]
		size.Add(retention.Size{Messages: 1, Bytes: int64(p.encodedBytes(&plannedItem{PushItem: it, txn: it.TxnID, payload: it.Payload}))})
		sizes[it.Queue] = size
	}
	for name, size := range sizes {
		svc.engine.Locked(func() { err = svc.Capacity.Check(svc.state.Queue(tenant, name), size, true) })
		if err != nil {
			return err
		}
	}
	return nil
}

// checkItemsAhead checks the delays and options of a push that is stored in parts, which must be refused before
// its first part.
func (svc *Service) checkItemsAhead(tenant queend.ID, items []PushItem) (err error) {
	for part := range slices.Chunk(items, PartItems) {
		if !slices.ContainsFunc(part, PushItem.delayed) && !slices.ContainsFunc(part, PushItem.hasOptions) {
			continue
		}
		svc.engine.Locked(func() {
			now := svc.engine.Now()
			for i := 0; i < len(part) && err == nil; i++ {
				err = svc.checkItem(tenant, svc.state.Queue(tenant, part[i].Queue), &part[i], now)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkItem checks the options and the delay of an item for a queue, which is nil if it is missing.
func (svc *Service) checkItem(tenant queend.ID, q *state.Queue, it *PushItem, now int64) error {
	if _, err := svc.optionsOfItem(tenant, it); err != nil || !it.delayed() {
		return err
	}
	return svc.checkDelayed(q, it, now)
}
