package inspect

import (
	"context"

	"queend"
	"queend/internal/state"
)

// Reader names a group on a queue. An empty Group is the default one, or its heir.
type Reader struct{ Queue, Group string }

// Busy returns the queues in which a reader has a job that runs or could start, or has not popped yet. If it returns
// none, that was true of all at one instant.
func (svc *Service) Busy(ctx context.Context, tenant queend.ID, readers []Reader) (queues []string, err error) {
	for {
		before := svc.engine.Log.Last()
		for _, r := range readers {
			busy, err := svc.isBusy(ctx, tenant, r)
			if err != nil {
				return nil, err
			}
			if busy {
				queues = append(queues, r.Queue)
			}
		}
		// Or else a job may have moved to a queue that was passed.
		if len(queues) > 0 || svc.engine.Log.Last() == before {
			return queues, nil
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

func (svc *Service) isBusy(ctx context.Context, tenant queend.ID, r Reader) (busy bool, err error) {
	var g *state.Group
	svc.engine.Locked(func() {
		if q := svc.state.Queue(tenant, r.Queue); q != nil {
			g = q.GroupOrHeir(state.OrQueueMode(r.Group))
		}
		busy = g == nil || !g.Popped
	})
	if busy {
		return true, nil
	}
	v, err := svc.survey(ctx, g)
	held := v.rateLimited.partitions + v.concurrencyLimited.partitions + v.isolated.partitions
	return v.ready.partitions+v.leased.partitions+held > 0 || v.jobs.Running > 0, err
}
