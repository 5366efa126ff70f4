package broker

// telemetryService keeps traces and the traffic history, and reports health and metrics.
type telemetryService struct {
	*engine
	store    *storage
	scanner  *scanner
	traffic  *trafficRecorder
	delivery *dispatcher
	producer *produceService
	admin    *adminService

	traceNames traceNames
	bootTime   int64 // how long the start took, in microseconds
}

// newTelemetryService returns a telemetryService.
func newTelemetryService(e *engine, st *storage, sc *scanner, tr *trafficRecorder, dl *dispatcher, producer *produceService, ad *adminService) *telemetryService {
	return &telemetryService{engine: e, store: st, scanner: sc, traffic: tr, delivery: dl, producer: producer, admin: ad}
}
