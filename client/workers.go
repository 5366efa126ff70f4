package client

import (
	"context"
	"net/url"
)

// WorkQuery selects a page of leases or workers. An empty Queue or Group matches all.
type WorkQuery struct {
	Queue, Group string
	After        string // the NextAfter of the previous page
	Limit        int    // the default is 100, and the maximum 1,000
}

func (q WorkQuery) values() url.Values {
	return queryOf(map[string]string{"queue": q.Queue, "consumerGroup": q.Group, "after": q.After, "limit": numberText(q.Limit)})
}

// Leases lists who holds which partition.
func (c *Client) Leases(ctx context.Context, q WorkQuery) (LeasePage, error) {
	return get[LeasePage](ctx, c, api("leases"), q.values())
}

// Workers lists the workers that wait, hold leases or have popped recently.
func (c *Client) Workers(ctx context.Context, q WorkQuery) (WorkerPage, error) {
	return get[WorkerPage](ctx, c, api("workers"), q.values())
}
