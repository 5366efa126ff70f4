package produce

import (
	"cmp"
	"iter"

	"queend"
	"queend/internal/state"
)

// EnsureJobQueues creates the job queues that items ask for, unless any item is invalid (P10). The caller holds the
// lock and has not begun a record.
func (svc *Service) EnsureJobQueues(tenant queend.ID, items iter.Seq[*PushItem]) error {
	var last *PushItem
	for it := range items {
		isKnown := last != nil && last.Queue == it.Queue
		if !it.Jobs || isKnown {
			continue
		}
		last = it
		if svc.state.Queue(tenant, it.Queue) == nil {
			return svc.createJobQueues(tenant, items)
		}
	}
	return nil
}

func (svc *Service) createJobQueues(tenant queend.ID, items iter.Seq[*PushItem]) (err error) {
	var names []string
	previews := map[string]*state.Queue{}
	for it := range items {
		if it.Jobs && previews[it.Queue] == nil && svc.state.Queue(tenant, it.Queue) == nil {
			names = append(names, it.Queue)
			if previews[it.Queue], err = svc.engine.PreviewJobQueue(tenant, it.Queue); err != nil {
				return err
			}
		}
	}
	now := svc.engine.Now()
	for it := range items {
		q := cmp.Or(previews[it.Queue], svc.state.Queue(tenant, it.Queue))
		if err := svc.checkItem(tenant, q, it, now); err != nil {
			return err
		}
	}
	for i := 0; i < len(names) && err == nil; i++ {
		err = svc.engine.EnsureJobQueue(tenant, names[i])
	}
	return err
}
