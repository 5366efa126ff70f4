package deadletter

import (
	"queend/internal/engine"
	"queend/internal/produce"
	"queend/internal/scan"
	"queend/internal/store"
)

// Service files, lists, deletes and replays dead letters.
type Service struct {
	*engine.Engine
	store    *store.Store
	scanner  *scan.Scanner
	producer *produce.Service
}

// New returns a Service.
func New(e *engine.Engine, st *store.Store, sc *scan.Scanner, producer *produce.Service) *Service {
	return &Service{Engine: e, store: st, scanner: sc, producer: producer}
}
