package broker

import (
	"context"

	"queend/internal/engine"
	"queend/internal/inspect/query"
	"queend/internal/inspect/telemetry"

	"queend"
)

// The audit trail, and the owners of ids.
type (
	AuditEntry = telemetry.AuditEntry
	AuditQuery = telemetry.AuditQuery
	AuditPage  = telemetry.AuditPage
	Location   = query.Location
)

// RecordAudit logs an administrative change and adds it to the tenant's audit trail. The methods
// that make such changes do not call it, because only their caller knows who asked.
func (b *Broker) RecordAudit(ctx context.Context, tenant queend.ID, entry AuditEntry) error {
	return b.telemetry.RecordAudit(ctx, tenant, entry)
}

// Audit lists the entries of an audit trail, the newest first.
func (b *Broker) Audit(ctx context.Context, q AuditQuery) (AuditPage, error) {
	return b.telemetry.Audit(ctx, q)
}

// LocatePartition finds the queue and the name of a partition by its id.
func (b *Broker) LocatePartition(tenant, id queend.ID) (at Location, found bool) {
	return b.query.LocatePartition(tenant, id)
}

// LocateDeadLetter finds the queue, partition and group of a dead letter.
func (b *Broker) LocateDeadLetter(tenant, id queend.ID) (at Location, found bool) {
	return b.query.LocateDeadLetter(tenant, id)
}

// LeasedQueues returns the queue of each partition that a lease holds.
func (b *Broker) LeasedQueues(tenant queend.ID, lease string) []string {
	return b.consumer.LeasedQueues(tenant, lease)
}

// WithScope returns a context that hides the queues outside a scope from listings, counts, traces
// and the audit trail, and from changes to a group on all of its queues. It does not check a queue
// or an id that a call names, which is the caller's job. A discovery pop takes PopRequest.Scope.
func WithScope(ctx context.Context, scope queend.Scope) context.Context {
	return engine.WithScope(ctx, scope)
}

// WithChangeTime returns a context in which the first CancelTimers, Purge or DeleteQueue sets *at to the last steady
// time before its change, for AuditEntry.At.
func WithChangeTime(ctx context.Context, at *int64) context.Context {
	return engine.WithChangeTime(ctx, at)
}
