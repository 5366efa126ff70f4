// Package deadletter files, lists, deletes and replays dead letters.
//
// A dead letter is a message in an internal partition of its queue. Its payload is therefore
// logged, flushed and merged like any other, and memory holds only a small [state.DeadLetter].
package deadletter

import (
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/store"
	"queend/internal/store/scan"
)

// Service files, lists, deletes and replays dead letters.
type Service struct {
	*engine.Engine
	store    *store.Store
	scanner  *scan.Scanner
	producer *produce.Service
}

func New(e *engine.Engine, st *store.Store, sc *scan.Scanner, producer *produce.Service) *Service {
	return &Service{Engine: e, store: st, scanner: sc, producer: producer}
}
