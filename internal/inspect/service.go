package inspect

import (
	"fmt"
	"sync/atomic"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/delivery"
	"queend/internal/queue/retention"
	"queend/internal/state"
	"queend/internal/store"
)

// Service serves the requests of this package. It is safe for concurrent use.
type Service struct {
	engine   *engine.Engine
	state    *state.State
	store    *store.Store
	scanner  *store.Scanner
	traffic  *traffic.Recorder
	delivery *delivery.Dispatcher
	capacity *retention.Capacity
	losses   *retention.LossCounter

	measured      map[queend.QueueID]*measurement // guarded by the state lock
	refreshWanted atomic.Bool
	ration        ration
	Signal        chan struct{} // receives when RefreshGauges has work
}

func New(
	e *engine.Engine, st *store.Store, sc *store.Scanner, tr *traffic.Recorder, dl *delivery.Dispatcher,
	cp *retention.Capacity, losses *retention.LossCounter,
) *Service {
	return &Service{
		engine: e, state: e.State, store: st, scanner: sc, traffic: tr, delivery: dl, capacity: cp, losses: losses,
		measured: map[queend.QueueID]*measurement{}, Signal: make(chan struct{}, 1),
	}
}

// groupNamed returns the registration of a group on a queue, or a refusal that names what is
// missing.
func (svc *Service) groupNamed(tenant queend.ID, queue, group string) (g *state.Group, err error) {
	group = state.OrQueueMode(group)
	svc.engine.Locked(func() {
		q := svc.state.Queue(tenant, queue)
		if q == nil || q.IsInternal() {
			err = errNoQueue(queue)
		} else if g = q.Groups[group]; g == nil {
			err = engine.Refuse(engine.CodeNotFound, fmt.Sprintf("consumer group %.411q has never popped from queue %q, or was deleted", group, queue))
		}
	})
	return g, err
}

func errNoQueue(name string) error {
	return engine.Refuse(engine.CodeNotFound, fmt.Sprintf("queue %.411q does not exist", name))
}
