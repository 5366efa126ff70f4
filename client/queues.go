package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"queend/api/wire"
)

// QueueSummary is Queue without the partitions, of which there may be millions.
func (c *Client) QueueSummary(ctx context.Context, name string) (QueueDetail, error) {
	var out QueueDetail
	err := c.Get(ctx, api("resources", "queues", name), url.Values{"limit": {"1"}}, &out)
	out.Partitions = nil
	return out, err
}

// DeleteQueue deletes a queue with its messages, groups and dead letters, and reports
// whether it existed. It needs the role admin.
func (c *Client) DeleteQueue(ctx context.Context, name string) (existed bool, err error) {
	var out wire.QueueDeleted
	err = c.decode(ctx, http.MethodDelete, api("resources", "queues", name), nil, nil, &out)
	return out.Existed, err
}

// DeleteQueueAndTimers is DeleteQueue that first cancels the queue's timers and delayed messages, which
// would create it again. It also returns their number.
func (c *Client) DeleteQueueAndTimers(ctx context.Context, name string) (existed bool, cancelled int64, err error) {
	var out wire.QueueDeleted
	err = c.decode(ctx, http.MethodDelete, api("resources", "queues", name), url.Values{"timers": {"true"}}, nil, &out)
	return out.Existed, out.TimersCancelled, err
}

// SetPushMaintenance makes the broker buffer all pushes, or ends that. It needs the role
// admin.
func (c *Client) SetPushMaintenance(ctx context.Context, on bool) error {
	return c.exchange(ctx, true, http.MethodPost, api("system", "maintenance"), map[string]bool{"enabled": on}, &struct{}{})
}

// SetPopMaintenance makes the broker deliver no messages, or ends that. It needs the role
// admin.
func (c *Client) SetPopMaintenance(ctx context.Context, on bool) error {
	return c.exchange(ctx, true, http.MethodPost, api("system", "maintenance", "pop"), map[string]bool{"enabled": on}, &struct{}{})
}

// QueuePurge is a request to remove stored messages for all groups.
type QueuePurge struct {
	Queue     string
	Partition string    // empty means all partitions
	Before    time.Time // only messages pushed before this time; zero means all
	DryRun    bool      // only count them
	Timers    bool      // also cancel the timers and delayed messages; not with Partition or Prefix
	Prefix    string    // instead of Partition, those whose names begin with it
}

// PurgeQueue removes messages, and keeps the queue, its groups and its dead letters. It
// needs the role admin.
func (c *Client) PurgeQueue(ctx context.Context, p QueuePurge) (Purged, error) {
	body := wire.PurgeRequest{
		Timers: p.Timers, Partition: unlessZero(p.Partition), Prefix: unlessZero(p.Prefix), Before: instantOf(p.Before),
		DryRun: p.DryRun,
	}
	return post[Purged](ctx, c, p.DryRun, api("resources", "queues", p.Queue, "purge"), body)
}
