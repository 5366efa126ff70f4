package broker

import (
	"context"

	"queend"
	"queend/internal/queue/erase"
)

// The request and the results of an erasure.
type (
	EraseRequest    = erase.Request
	EraseResult     = erase.Result
	ErasureStatus   = erase.Status
	ErasureProgress = erase.Progress
	ErasureMember   = erase.Member
)

// Erase removes all that some partitions hold. ErasureStatus says when that has left the files too.
func (b *Broker) Erase(ctx context.Context, r EraseRequest) (EraseResult, error) {
	return b.eraser.Erase(ctx, r)
}

// ErasureStatus says how far the erasure with the ID of an EraseResult is.
func (b *Broker) ErasureStatus(ctx context.Context, tenant queend.ID, queue string, id int64) (ErasureStatus, error) {
	return b.eraser.Status(ctx, tenant, queue, id)
}

// ErasureProgress says how far this replica has scrubbed its files. It may be called at any time.
func (r *Replica) ErasureProgress() ErasureProgress { return r.eraser.Progress() }

// SetErasureMembers tells a leader how far all members are. It may be called at any time.
func (r *Replica) SetErasureMembers(members []ErasureMember) { r.eraser.SetMembers(members) }
