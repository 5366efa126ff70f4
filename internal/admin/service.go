package admin

import (
	"queend/internal/deadletter"
	"queend/internal/engine"
	"queend/internal/produce"
	"queend/internal/scan"
	"queend/internal/spool"
	"queend/internal/store"
)

// Service carries out administrative changes.
type Service struct {
	*engine.Engine
	spool       *spool.Spool
	store       *store.Store
	scanner     *scan.Scanner
	producer    *produce.Service
	deadLetters *deadletter.Service
}

// New returns a Service.
func New(e *engine.Engine, sp *spool.Spool, st *store.Store, sc *scan.Scanner, producer *produce.Service, deadLetters *deadletter.Service) *Service {
	return &Service{Engine: e, spool: sp, store: st, scanner: sc, producer: producer, deadLetters: deadLetters}
}
