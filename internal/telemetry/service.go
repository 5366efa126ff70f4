package telemetry

import (
	"queend/internal/admin"
	"queend/internal/delivery"
	"queend/internal/engine"
	"queend/internal/produce"
	"queend/internal/scan"
	"queend/internal/store"
	"queend/internal/traffic"
)

// Service keeps traces and the traffic history, and reports health and metrics.
type Service struct {
	*engine.Engine
	store    *store.Store
	scanner  *scan.Scanner
	traffic  *traffic.Recorder
	delivery *delivery.Dispatcher
	producer *produce.Service
	admin    *admin.Service

	traceNames traceNames
	BootTime   int64 // how long the start took, in microseconds
}

// New returns a Service.
func New(e *engine.Engine, st *store.Store, sc *scan.Scanner, tr *traffic.Recorder, dl *delivery.Dispatcher, producer *produce.Service, ad *admin.Service) *Service {
	return &Service{Engine: e, store: st, scanner: sc, traffic: tr, delivery: dl, producer: producer, admin: ad}
}
