package broker

import (
	"context"
	"iter"

	"queend"
	"queend/internal/kv"
	"queend/internal/state"
)

// Requests and results of the key-value store.
type (
	KVKind      = kv.Kind
	KVOp        = kv.Op
	KVRow       = state.Row
	KVResult    = kv.Result
	KVOutcome   = kv.Outcome
	KVListing   = kv.Listing
	KVPage      = kv.Page
	KVNamespace = kv.Namespace
	KVStats     = kv.Stats
	Switches    = state.Switches
)

// The values of KVKind.
const (
	KVGet         = kv.Get
	KVGetMany     = kv.GetMany
	KVGetPrefix   = kv.GetPrefix
	KVPut         = kv.Put
	KVPutIfAbsent = kv.PutIfAbsent
	KVDelete      = kv.Delete
	KVIncr        = kv.Incr
	KVCheck       = kv.Check
)

// KVForever is the expiry of a row that does not expire.
const KVForever = state.Never

// KVTimeLayout is how the key-value and lock routes write a time in UTC.
const KVTimeLayout = kv.TimeLayout

// KV carries out operations on the key-value store atomically. A failed precondition is an outcome,
// not an error. An invalid call gets a *Rejection.
func (b *Broker) KV(ctx context.Context, tenant queend.ID, ops []KVOp) (KVOutcome, error) {
	return b.rows.Run(ctx, tenant, ops)
}

// KVLimits returns how many operations a call may have, and how many keys they may name.
func (b *Broker) KVLimits(inTransaction bool) (ops, keys int) { return b.rows.Limits(inTransaction) }

// ListKV returns a page of the rows of a namespace, and the time at which it was read.
func (b *Broker) ListKV(ctx context.Context, tenant queend.ID, q KVListing) (page KVPage, now int64, err error) {
	return b.rows.List(ctx, tenant, q)
}

// KVNamespaces returns the namespaces that have rows, in byte order.
func (b *Broker) KVNamespaces(ctx context.Context, tenant queend.ID) (iter.Seq[KVNamespace], error) {
	return b.rows.Namespaces(ctx, tenant)
}

// KVStats describes the key-value store of all tenants.
func (b *Broker) KVStats() KVStats { return b.rows.Stats() }

// SetSwitches lets change edit the switches of the key-value store and the timers, and returns them.
// change runs under the state lock, and may leave them as they are.
func (b *Broker) SetSwitches(ctx context.Context, change func(*Switches)) (Switches, error) {
	return b.rows.SetSwitches(ctx, change)
}
