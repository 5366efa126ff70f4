package client

import (
	"context"
	"errors"

	"queend/api/wire"
)

// QueueErase is a request to remove all that some partitions hold, and to take it out of the broker's files.
type QueueErase struct {
	Queue     string
	Partition string // one partition or pool of jobs
	Prefix    string // or those whose names begin with it
	All       bool   // or all, which an empty Partition or Prefix never stands for
	DryRun    bool   // only count
}

// EraseQueue begins an erasure, which the broker finishes by itself. The data has left the files only when
// ErasureStatus says so. It needs the role admin.
func (c *Client) EraseQueue(ctx context.Context, e QueueErase) (Erased, error) {
	if choosesNone := e.Partition+e.Prefix == ""; choosesNone != e.All {
		return Erased{}, errors.New("an erasure needs exactly one of Partition, Prefix and All")
	}
	body := wire.EraseRequest{Partition: unlessZero(e.Partition), Prefix: unlessZero(e.Prefix), DryRun: e.DryRun}
	return post[Erased](ctx, c, e.DryRun, api("resources", "queues", e.Queue, "erase"), body)
}

// ErasureStatus returns the progress of the erasure that EraseQueue has begun. It needs the role admin.
func (c *Client) ErasureStatus(ctx context.Context, queue, erasure string) (ErasureStatus, error) {
	return get[ErasureStatus](ctx, c, api("resources", "queues", queue, "erasures", erasure), nil)
}
