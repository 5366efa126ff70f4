package produce

import (
	"context"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// maxDrainingTargets is how many partitions a worker's transaction may always unpack at MemoryExhausted.
const maxDrainingTargets = 1000

// CheckMemory refuses the plan of a request if the memory gate does not allow what it adds (A20). Duplicates add
// nothing.
func (p *PushPlan) CheckMemory() error {
	exhausted := p.svc.engine.Memory.Level() == engine.MemoryExhausted
	if !exhausted && !slices.ContainsFunc(p.targets.all, (*target).addsEntities) {
		return nil // the usual case
	}
	allowance := p.svc.engine.Memory.AllowanceFor(p.rec)
	passes := p.rec.Drains && len(p.targets.all) <= max(maxDrainingTargets, allowance)
	entities := 0
	var refused *target
	unconsumed := map[*state.Queue]int{}
	for _, tg := range p.targets.all {
		entities += len(tg.delayed) + tg.groupEntities()
		if tg.createsPartition() && !inDefaultPool(tg.queue.live, tg.name) {
			entities++
			if engine.AwaitsScheduler(tg.queue.live) {
				unconsumed[tg.queue.live]++
			}
		}
		overflows := exhausted && len(tg.items) > 0 && !passes
		tooMuch := overflows || entities > allowance
		if refused == nil && tooMuch {
			refused = tg
		}
	}
	if refused != nil {
		return p.svc.engine.Memory.GrowthRefusal(refused.queue.name, entities)
	}
	return p.svc.engine.Memory.CheckUnconsumed(unconsumed)
}

// CheckMemoryReserve is CheckMemory for messages that were acknowledged earlier. They pass a closed gate. At
// MemoryExhausted their new partitions are slowed but not stopped, because what waits behind them may free memory.
// It must be the last check of a plan.
func (p *PushPlan) CheckMemoryReserve() error {
	if p.svc.engine.Memory.Level() < engine.MemoryExhausted {
		return nil
	}
	partitions, queue := 0, ""
	for _, tg := range p.targets.all {
		if tg.createsPartition() {
			partitions++
			queue = tg.queue.name
		}
	}
	if partitions > 0 && !p.svc.engine.Memory.TakeReserve(partitions) {
		return p.svc.engine.Memory.Refusal(queue)
	}
	return nil
}

func (tg *target) createsPartition() bool { return tg.live == nil && len(tg.items) > 0 }

func (tg *target) addsEntities() bool {
	return tg.createsPartition() || len(tg.delayed) > 0 || tg.groupEntities() > 0
}

func (tg *target) groupEntities() int {
	if len(tg.items) == 0 {
		return 0
	}
	return engine.GroupEntities(tg.queue.live, tg.live)
}

// inDefaultPool reports whether a partition takes the messages of a queue that name none. Those partitions are
// bounded in number, and an idle queue loses them (R94), so the gate lets them return. q may be nil.
func inDefaultPool(q *state.Queue, partition string) bool {
	if q == nil {
		return false
	}
	if q.Options.Parallel {
		return state.InPoolNamed(partition, state.DefaultPartition)
	}
	return partition == "" || partition == state.DefaultPartition
}

// checkMemoryAhead is CheckMemory for a push that is spooled or stored in parts, and so has no plan as a whole.
func (svc *Service) checkMemoryAhead(tenant queend.ID, items []PushItem) error {
	allowance := svc.engine.Memory.GrowthAllowance()
	if len(items)*(1+svc.mostGroupEntities(tenant, items)) <= allowance {
		return svc.checkUnconsumedAhead(tenant, items)
	}
	if svc.engine.Memory.Level() == engine.MemoryExhausted {
		return svc.engine.Memory.Refusal(items[0].Queue)
	}
	entities, seen := 0, map[partKey]bool{}
	var refused *PushItem
	most := svc.engine.Memory.MostGrowth()
	for part := range slices.Chunk(items, PartItems) {
		svc.engine.Locked(func() {
			for i := range part {
				it := &part[i]
				entities += svc.expectedEntities(tenant, it, seen)
				if refused == nil && entities > allowance {
					refused = it
				}
			}
		})
		statusKnown := len(items) <= most || entities > most
		if refused != nil && statusKnown {
			break
		}
	}
	if refused != nil {
		return svc.engine.Memory.GrowthRefusal(refused.Queue, entities)
	}
	return svc.checkUnconsumedAhead(tenant, items)
}

// mostGroupEntities returns the most that the groups add for any one of some items.
func (svc *Service) mostGroupEntities(tenant queend.ID, items []PushItem) (most int) {
	for part := range slices.Chunk(items, PartItems) {
		svc.engine.Locked(func() {
			for i := range part {
				if i == 0 || part[i].Queue != part[i-1].Queue {
					most = max(most, engine.GroupEntities(svc.state.Queue(tenant, part[i].Queue), nil))
				}
			}
		})
	}
	return most
}

// expectedEntities returns what an item adds, unless its partition is among those seen. The caller holds the lock.
func (svc *Service) expectedEntities(tenant queend.ID, it *PushItem, seen map[partKey]bool) (entities int) {
	if it.delayed() {
		return 1
	}
	name, exists := svc.expectedPartition(tenant, it)
	if q := svc.state.Queue(tenant, it.Queue); engine.GroupEntities(q, nil) > 0 {
		entities = engine.GroupEntities(q, svc.state.Partition(q, name))
	}
	if !exists {
		entities++
	}
	key := partKey{queue: it.Queue, partition: name}
	if entities == 0 || seen[key] {
		return 0
	}
	seen[key] = true
	return entities
}

// checkUnconsumedAhead applies Engine.CheckUnconsumed to such a push.
func (svc *Service) checkUnconsumedAhead(tenant queend.ID, items []PushItem) (err error) {
	seen, added := map[partKey]bool{}, map[*state.Queue]int{}
	for part := range slices.Chunk(items, PartItems) {
		svc.engine.Locked(func() {
			var q *state.Queue
			for i := range part {
				it := &part[i]
				if q == nil || q.Name != it.Queue {
					q = svc.state.Queue(tenant, it.Queue)
				}
				if !engine.AwaitsScheduler(q) {
					continue
				}
				name, exists := svc.expectedPartition(tenant, it)
				if key := (partKey{queue: it.Queue, partition: name}); !exists && !seen[key] {
					seen[key] = true
					added[q]++
				}
			}
			err = svc.engine.Memory.CheckUnconsumed(added)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// expectedPartition is partitionFor without a plan. The default pool counts as existing. The caller
// holds the lock.
func (svc *Service) expectedPartition(tenant queend.ID, it *PushItem) (name string, exists bool) {
	q := svc.state.Queue(tenant, it.Queue)
	if q == nil {
		return it.Partition, false
	}
	name, _ = it.partitionIn(&q.Options)
	return name, svc.state.Partition(q, name) != nil || inDefaultPool(q, name)
}

// spoolRequest is spoolPush for a whole request. The gate refuses it now, because it cannot when the spool drains.
func (svc *Service) spoolRequest(
	ctx context.Context, tenant queend.ID, producer *string, items []PushItem,
) ([]PushResult, error) {
	if err := svc.checkMemoryAhead(tenant, items); err != nil {
		return nil, err
	}
	return svc.spoolPush(ctx, tenant, producer, items)
}
