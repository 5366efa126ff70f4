package query

import (
	"queend/internal/deadletter"
	"queend/internal/delivery"
	"queend/internal/engine"
	"queend/internal/scan"
	"queend/internal/store"
	"queend/internal/traffic"
)

// Service answers the requests that change nothing.
type Service struct {
	*engine.Engine
	store       *store.Store
	scanner     *scan.Scanner
	traffic     *traffic.Recorder
	delivery    *delivery.Dispatcher
	deadLetters *deadletter.Service
}

// New returns a Service.
func New(e *engine.Engine, st *store.Store, sc *scan.Scanner, tr *traffic.Recorder, dl *delivery.Dispatcher, deadLetters *deadletter.Service) *Service {
	return &Service{Engine: e, store: st, scanner: sc, traffic: tr, delivery: dl, deadLetters: deadLetters}
}
