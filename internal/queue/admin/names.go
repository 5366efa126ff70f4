package admin

import (
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// The functions here find what a request names, or refuse it by name. The caller holds the lock.

func (svc *Service) findQueue(tenant queend.ID, name string) (*state.Queue, error) {
	q := svc.state.Queue(tenant, name)
	if q == nil || q.IsInternal() {
		return nil, engine.NoSuchQueue(name)
	}
	return q, nil
}

func (svc *Service) findGroup(tenant queend.ID, queue, name string) (*state.Group, error) {
	q, err := svc.findQueue(tenant, queue)
	if err != nil {
		return nil, err
	}
	return groupOf(q, state.OrQueueMode(name))
}

func groupOf(q *state.Queue, name string) (*state.Group, error) {
	if q.Groups[name] == nil {
		text := fmt.Sprintf("there is no group %.200q on queue %q", name, q.Name)
		return nil, engine.Refuse(engine.CodeNotFound, text)
	}
	return q.Groups[name], nil
}

func (svc *Service) findPartition(q *state.Queue, name string) (*state.Partition, error) {
	p := svc.state.Partition(q, name)
	if p == nil {
		return nil, engine.Refuse(engine.CodeNotFound, fmt.Sprintf("there is no partition %.200q in queue %q", name, q.Name))
	}
	return p, nil
}

// nextInPool peeks at the next n partitions of a walk, and returns those of one pool, or all if that is nil. Only a
// walk finds the partitions over which a pool was once spread.
func (svc *Service) nextInPool(walk *state.Walk, n int, pool *string) []*state.Partition {
	outside := func(p *state.Partition) bool { return pool != nil && !p.BelongsTo(*pool) }
	return slices.DeleteFunc(svc.state.Partitions.PeekAll(walk.Next(n)), outside)
}
