package broker

import (
	"context"

	"queend/internal/engine"
	"queend/internal/inspect/telemetry"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
	"queend/internal/store"

	"queend"
)

// Health, metrics, traffic history and traces.
type (
	Health         = telemetry.Health
	TrafficQuery   = telemetry.TrafficQuery
	QueueSeries    = telemetry.QueueSeries
	Timings        = engine.Timings
	Stats          = telemetry.Stats
	QueueStats     = telemetry.QueueStats
	TracePage      = telemetry.TracePage
	TraceName      = telemetry.TraceName
	TraceNamePage  = telemetry.TraceNamePage
	TraceEntry     = telemetry.TraceEntry
	Trace          = telemetry.Trace
	Counters       = traffic.Counters
	Traffic        = traffic.Traffic
	TrafficPoint   = traffic.TrafficPoint
	Totals         = state.Totals
	StorageStats   = store.StorageStats
	AdmissionStats = engine.AdmissionStats
	JobStatus      = engine.JobStatus
)

// DiskFull reports whether pushes are refused for lack of space, and how full the disk is.
func (b *Broker) DiskFull() (full bool, percent int64) { return b.engine.DiskFull() }

// Health reports the condition of the broker, without waiting for the log.
func (b *Broker) Health() Health { return b.telemetry.Health() }

// Stats returns the metrics of the whole broker.
func (b *Broker) Stats() Stats { return b.telemetry.Stats() }

// Timings returns the times of the background jobs and the requests' waits for the state lock. Unlike Stats, it does
// not need that lock.
func (b *Broker) Timings() Timings { return b.engine.Timings() }

// QueueStats returns the metrics of every queue.
func (b *Broker) QueueStats() []QueueStats { return b.telemetry.QueueStats() }

// ScanTraffic passes the traffic history of each matching queue to visit.
func (b *Broker) ScanTraffic(ctx context.Context, query TrafficQuery, visit func(*QueueSeries) error) error {
	return b.telemetry.ScanTraffic(ctx, query, visit)
}

// RecordTrace stores a trace of a message.
func (b *Broker) RecordTrace(ctx context.Context, tenant queend.ID, in TraceEntry) (queend.ID, error) {
	return b.telemetry.RecordTrace(ctx, tenant, in)
}

// ScanTraces passes a page of a message's traces to visit, the oldest first.
func (b *Broker) ScanTraces(ctx context.Context, tenant queend.ID, partitionID, txn string, page Page, visit func(*Trace) error) error {
	return b.telemetry.ScanTraces(ctx, tenant, partitionID, txn, page, visit)
}

// ScanTracesByName passes a page of the traces with a name to visit, the newest first.
func (b *Broker) ScanTracesByName(ctx context.Context, tenant queend.ID, name string, limit, offset int, visit func(*Trace) error) (total int, err error) {
	return b.telemetry.ScanTracesByName(ctx, tenant, name, limit, offset, visit)
}

// TraceNames lists the names of traces, the most recently used first.
func (b *Broker) TraceNames(ctx context.Context, tenant queend.ID, limit, offset int) (TraceNamePage, error) {
	return b.telemetry.TraceNames(ctx, tenant, limit, offset)
}
