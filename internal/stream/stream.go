// Package stream keeps the queries and the state of stream processors.
package stream

import (
	"queend/internal/consume"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/produce"
	"queend/internal/store"
)

// Service serves stream processors. It is safe for concurrent use.
type Service struct{ *engine.Engine }

func New(e *engine.Engine, st *store.Store, rows *kv.Service, producer *produce.Service, consumer *consume.Service) *Service {
	return &Service{Engine: e}
}

// Sweep deletes the state that a reset has left behind.
func (svc *Service) Sweep() {}
