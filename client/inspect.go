package client

import "context"

// PartitionQuery selects a page of a group's partitions.
type PartitionQuery struct {
	Subscription
	State  string // such as "leased"; empty means any
	Prefix string // of the partition's name
	Sort   string // "lag", "age" or "name"
	After  string // the NextAfter of the previous page
	Limit  int    // the default is 100, and the maximum 1,000
}

// GroupPartitions lists the partitions of a queue with their state for one group.
func (c *Client) GroupPartitions(ctx context.Context, q PartitionQuery) (PartitionPage, error) {
	query := queryOf(map[string]string{"state": q.State, "prefix": q.Prefix, "sort": q.Sort, "after": q.After, "limit": numberText(q.Limit)})
	return get[PartitionPage](ctx, c, q.path("partitions"), query)
}

// Diagnose asks the broker what holds a group up.
func (c *Client) Diagnose(ctx context.Context, s Subscription) (Diagnosis, error) {
	return get[Diagnosis](ctx, c, s.path("diagnosis"), nil)
}
