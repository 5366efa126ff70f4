package client

import "context"

// Holder says who a worker is. A field is empty if the broker does not know it.
type Holder struct {
	Worker  string `json:"worker,omitempty"` // the Worker of its pops
	Address string `json:"address,omitempty"`
	Subject string `json:"subject,omitempty"` // of its token
}

// PartitionQuery selects a page of a group's partitions.
type PartitionQuery struct {
	Subscription
	State  string // such as "leased"; empty means any
	Prefix string // of the partition's name
	Sort   string // "lag", "age" or "name"
	After  string // the NextAfter of the previous page
	Limit  int    // the default is 100, and the maximum 1,000
}

// GroupPartition is a partition as one group sees it.
type GroupPartition struct {
	Partition        string `json:"partition"`
	PartitionID      string `json:"partitionId"`
	Lag              int64  `json:"lag"`
	OldestAgeSeconds int64  `json:"oldestAgeSeconds"`
	State            string `json:"state"`
	Until            string `json:"until,omitempty"` // when the state ends by itself
	Head             *Head  `json:"head,omitempty"`
	RetryCount       int64  `json:"retryCount"`
	Attempt          int64  `json:"deliveryAttempt"`
	LastError        string `json:"lastError,omitempty"`
	Priority         int    `json:"priority,omitempty"`
	Holder

	Jobs JobCounts `json:"jobs,omitzero"`
}

// JobCounts divides the jobs in a lag. It is zero for an ordered queue.
type JobCounts struct {
	Ready   int64 `json:"ready"`
	Running int64 `json:"running"`
	Delayed int64 `json:"delayed"`
	Failing int64 `json:"failing"` // those of all three kinds that have failed before
}

// Head is the first message of a partition that a group has not completed.
type Head struct {
	Offset        int64  `json:"offset"`
	ID            string `json:"id"`
	TransactionID string `json:"transactionId"`
	CreatedAt     string `json:"createdAt"`
}

// PartitionPage is one page of a group's partitions.
type PartitionPage struct {
	Partitions []GroupPartition
	NextAfter  string // empty on the last page
}

// GroupPartitions lists the partitions of a queue with their state for one group.
func (c *Client) GroupPartitions(ctx context.Context, q PartitionQuery) (PartitionPage, error) {
	query := queryOf(map[string]string{"state": q.State, "prefix": q.Prefix, "sort": q.Sort, "after": q.After, "limit": numberText(q.Limit)})
	return get[PartitionPage](ctx, c, q.path("partitions"), query)
}

// Diagnosis explains why the messages of a queue do or do not reach a group.
type Diagnosis struct {
	Queue            string    `json:"queue"`
	Group            string    `json:"consumerGroup"`
	Healthy          bool      `json:"healthy"` // no finding is a problem
	Lag              int64     `json:"lag"`
	OldestAgeSeconds int64     `json:"oldestAgeSeconds"`
	NeverConsumed    bool      `json:"neverConsumed"` // the group has not received a message yet
	Findings         []Finding `json:"findings"`      // problems first
	Jobs             JobCounts `json:"jobs,omitzero"`
}

// Finding is one reason why messages do not move. The facts that do not apply are zero.
type Finding struct {
	Cause    string `json:"cause"`    // such as "message_failing"
	Severity string `json:"severity"` // "problem", "notice" or "ok"
	Summary  string `json:"summary"`
	Remedy   string `json:"remedy"`

	AdvisesParallel bool `json:"advisesParallel,omitempty"` // the remedy includes the option delivery=parallel

	Partition     string  `json:"partition,omitempty"`
	Key           *string `json:"key,omitempty"` // of a flow policy
	Offset        *int64  `json:"offset,omitempty"`
	TransactionID string  `json:"transactionId,omitempty"` // of the message at Offset, if the group is at it
	Error         string  `json:"error,omitempty"`
	Holder
	LeaseID    string `json:"leaseId,omitempty"`
	Count      int64  `json:"count,omitempty"` // failures, deliveries or expired leases
	Partitions int64  `json:"partitions,omitempty"`
	Messages   int64  `json:"messages,omitempty"`
	Since      string `json:"since,omitempty"`
	Until      string `json:"until,omitempty"`
}

// Diagnose asks the broker what holds a group up.
func (c *Client) Diagnose(ctx context.Context, s Subscription) (Diagnosis, error) {
	return get[Diagnosis](ctx, c, s.path("diagnosis"), nil)
}
