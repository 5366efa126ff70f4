package broker

import (
	"context"

	"queend"
	"queend/internal/kv/lock"
)

// Requests and results of locks and semaphores.
type (
	LockKind   = lock.Kind
	LockOp     = lock.Op
	LockResult = lock.Result
	LockHolder = lock.Holder
	LockStats  = lock.Stats
)

// The values of LockKind.
const (
	LockAcquire = lock.Acquire
	LockRenew   = lock.Renew
	LockRelease = lock.Release
	LockGet     = lock.Get
)

// LockNamespace is the namespace of the key-value store that holds the permits.
const LockNamespace = lock.Namespace

// MaxLockOps bounds the operations of one call of Locks.
const MaxLockOps = lock.MaxOps

// LockKey returns the key of the row that holds one slot of a lock.
func LockKey(name string, slot int64) string { return lock.Key(name, slot) }

// Locks acquires, renews, releases and reads permits. An invalid call gets a *Rejection.
func (b *Broker) Locks(ctx context.Context, tenant queend.ID, ops []LockOp) ([]LockResult, error) {
	return b.locks.Run(ctx, tenant, ops)
}

// LockStats counts the operations on locks.
func (b *Broker) LockStats() LockStats { return b.locks.Stats() }
