package inspect

import (
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/job"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// The code in query*.go serves the requests that only read: listings, depth, lag and fetches.
//
// Listings release the state lock between partitions, and respond only once the state they show is
// durable. A function that returns ready == false must be called again after its store.IDLookup
// has loaded from disk. Timestamps are in microseconds.
//
// Only the requests for messages and for their offsets read the bucket. The others estimate (OS27).

// Queries serves read-only requests. It has no state of its own.
type Queries struct {
	engine      *engine.Engine
	state       *state.State
	store       *store.Store
	scanner     *store.Scanner
	traffic     *traffic.Recorder
	delivery    *delivery.Dispatcher
	deadLetters *deadletter.Service
	jobs        *job.Service
}

func NewQueries(
	e *engine.Engine, st *store.Store, sc *store.Scanner, tr *traffic.Recorder, dl *delivery.Dispatcher,
	deadLetters *deadletter.Service, jobs *job.Service,
) *Queries {
	return &Queries{
		engine: e, state: e.State, store: st, scanner: sc, traffic: tr, delivery: dl, deadLetters: deadLetters,
		jobs: jobs,
	}
}
