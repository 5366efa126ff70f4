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

// Lease is a live lease on one partition. A lease on several has one for each.
type Lease struct {
	ID        string `json:"leaseId"`
	Queue     string `json:"queue"`
	Group     string `json:"consumerGroup"`
	Partition string `json:"partition"`
	Holder
	Since    string `json:"since"`
	Until    string `json:"until"`
	Offset   int64  `json:"offset"` // of its first message
	Messages int64  `json:"messages"`
	Attempt  int64  `json:"deliveryAttempt"`
}

// LeasePage is one page of leases.
type LeasePage struct {
	Leases    []Lease
	NextAfter string // empty on the last page
}

// Leases lists who holds which partition.
func (c *Client) Leases(ctx context.Context, q WorkQuery) (LeasePage, error) {
	return get[LeasePage](ctx, c, api("leases"), q.values())
}

// Worker is one worker of one group on one queue.
type Worker struct {
	Queue string `json:"queue"`
	Group string `json:"consumerGroup"`
	Holder
	LastPollAt       string `json:"lastPollAt,omitempty"`
	Waiting          int64  `json:"waiting"` // pops that wait for messages
	Leases           int64  `json:"leases"`
	OldestLeaseSince string `json:"oldestLeaseSince,omitempty"`
	ExpiredLeases    int64  `json:"expiredLeases"`
}

// WorkerPage is one page of workers.
type WorkerPage struct {
	Workers   []Worker
	NextAfter string // empty on the last page
}

// Workers lists the workers that wait, hold leases or have popped recently.
func (c *Client) Workers(ctx context.Context, q WorkQuery) (WorkerPage, error) {
	return get[WorkerPage](ctx, c, api("workers"), q.values())
}
