// Package deadletter files, lists, deletes and replays dead letters. [Redriver] empties a dead-letter queue of SQS.
//
// A dead letter is a message in an internal partition of its queue. Its payload is therefore
// logged, flushed and merged like any other, and memory holds only a small [state.DeadLetter].
//
// # Limits
//
//   - The first page of a filtered list of dead letters examines all dead letters of the queue, and every new queue
//     is compared with all labels.
package deadletter

import (
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// Service files, lists, deletes and replays dead letters. [Redriver] empties a dead-letter queue of SQS.
type Service struct {
	engine   *engine.Engine
	state    *state.State
	store    *store.Store
	scanner  *store.Scanner
	producer *produce.Service
}

func New(e *engine.Engine, st *store.Store, sc *store.Scanner, producer *produce.Service) *Service {
	return &Service{engine: e, state: e.State, store: st, scanner: sc, producer: producer}
}
