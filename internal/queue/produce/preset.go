package produce

import (
	"cmp"

	"queend"
	"queend/internal/state"
)

// EnsureJobQueues creates the job queues that items ask for, unless any item is invalid (P10). The caller holds the
// lock and has not begun a record.
func (svc *Service) EnsureJobQueues(tenant queend.ID, items []PushItem) error {
	for i := range items {
		isKnown := i > 0 && items[i-1].Jobs && items[i-1].Queue == items[i].Queue
		if !isKnown && svc.LacksJobQueue(tenant, &items[i]) {
			return svc.createJobQueues(tenant, items)
		}
	}
	return nil
}

// LacksJobQueue reports whether an item asks for a job queue that does not exist. The caller holds the lock.
func (svc *Service) LacksJobQueue(tenant queend.ID, it *PushItem) bool {
	return it.Jobs && svc.state.Queue(tenant, it.Queue) == nil
}

func (svc *Service) createJobQueues(tenant queend.ID, items []PushItem) (err error) {
	var names []string
	previews := map[string]*state.Queue{}
	for i := range items {
		if name := items[i].Queue; previews[name] == nil && svc.LacksJobQueue(tenant, &items[i]) {
			names = append(names, name)
			if previews[name], err = svc.engine.PreviewJobQueue(tenant, name); err != nil {
				return err
			}
		}
	}
	now := svc.engine.Now()
	for i := 0; i < len(items) && err == nil; i++ {
		it := &items[i]
		err = svc.checkItem(tenant, cmp.Or(previews[it.Queue], svc.state.Queue(tenant, it.Queue)), it, now)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		err = svc.engine.EnsureJobQueue(tenant, names[i])
	}
	return err
}
