// Package admin serves the requests that manage queues and groups: configure, flow policies, seek,
// pause, skip, purge, import, deletion and the maintenance switches. Each writes one record, unless a very large
// queue would hold the state lock too long.
package admin

import (
	"queend/internal/engine"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// Service serves administrative requests. It has no state of its own.
type Service struct {
	engine      *engine.Engine
	state       *state.State
	store       *store.Store
	scanner     *store.Scanner
	delivery    *delivery.Dispatcher
	producer    *produce.Service
	deadLetters *deadletter.Service

	// EndRuns moves the finished runs out of memory. The broker sets it, and the caller must not hold the lock.
	EndRuns func(engine.TaskKind)
}

func New(
	e *engine.Engine, st *store.Store, sc *store.Scanner, dl *delivery.Dispatcher, producer *produce.Service,
	deadLetters *deadletter.Service,
) *Service {
	return &Service{
		engine: e, state: e.State, store: st, scanner: sc, delivery: dl, producer: producer, deadLetters: deadLetters,
	}
}
