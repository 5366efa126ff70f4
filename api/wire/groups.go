package wire

// GroupPaused says whether a group receives the messages of a queue.
type GroupPaused struct {
	Success bool     `json:"success"`
	Group   string   `json:"consumerGroup"`
	Queue   string   `json:"queue"`
	Paused  bool     `json:"paused"`
	Until   *Instant `json:"until"` // null unless the pause ends by itself
}

// MessageSkipped is the result of skipping one message.
type MessageSkipped struct {
	Success       bool    `json:"success"`
	Group         string  `json:"consumerGroup"`
	Queue         string  `json:"queue"`
	Partition     string  `json:"partition"`
	Offset        int64   `json:"offset"`
	TransactionID *string `json:"transactionId"` // null if the message is damaged
	DeadLetterID  *string `json:"deadLetterId"`
	DryRun        bool    `json:"dryRun"`
}

// QueueSought is the result of a seek on a queue.
type QueueSought struct {
	Success           bool    `json:"success"`
	Group             string  `json:"consumerGroup"`
	Queue             string  `json:"queueName"`
	ToEnd             bool    `json:"seekToEnd"`
	Timestamp         *string `json:"targetTimestamp"`
	PartitionsUpdated int     `json:"partitionsUpdated"`
	SeekEffect
}

// SeekEffect is the part that both responses to a seek have.
type SeekEffect struct {
	GroupCreated bool  `json:"groupCreated,omitempty"` // true often means that the name is mistyped
	Repeated     int64 `json:"repeated"`               // messages that the group receives again
	Skipped      int64 `json:"skipped"`                // messages that it passes over
	DryRun       bool  `json:"dryRun"`
}

// GroupPartitionsPage is one page of a group's partitions.
type GroupPartitionsPage struct {
	Partitions []PartitionStanding `json:"partitions"`
	NextAfter  *string             `json:"nextAfter"` // null on the last page
}

// PartitionStanding is a partition as one group sees it.
type PartitionStanding struct {
	Partition        string         `json:"partition"`
	PartitionID      string         `json:"partitionId"`
	Start            int64          `json:"startOffset"`
	Next             int64          `json:"nextOffset"`
	Leased           int64          `json:"leasedMessages"`
	End              int64          `json:"endOffset"`
	Lag              int64          `json:"lag"`
	OldestAgeSeconds *int64         `json:"oldestAgeSeconds"`
	State            PartitionState `json:"state"`
	Until            *Instant       `json:"until"` // when the state ends by itself
	Head             HeadMessage    `json:"head,omitzero"`
	Priority         int64          `json:"priority,omitempty"`
	RetryCount       int64          `json:"retryCount"`
	Attempt          int64          `json:"deliveryAttempt"`
	LastError        *string        `json:"lastError"`
	Jobs             JobCounts      `json:"jobs,omitzero"`
	Holder
}

// PartitionState says whether a group can receive the messages of a partition, and if not, why.
type PartitionState string

// Enum returns the values, which are too many for the tag enum.
func (PartitionState) Enum() string {
	return "ready leased retry_delay delayed window isolated key_paused rate_limited concurrency_limited paused " +
		"damaged storage_unavailable idle"
}

// HeadMessage is the first message of a partition that a group has not completed.
type HeadMessage struct {
	Offset        int64   `json:"offset"`
	ID            string  `json:"id"`
	TransactionID string  `json:"transactionId"`
	CreatedAt     Instant `json:"createdAt"`
}

// JobCounts divides the jobs in a lag. It is zero for an ordered queue.
type JobCounts struct {
	Ready   int64 `json:"ready"`
	Running int64 `json:"running"`
	Delayed int64 `json:"delayed"`
	Failing int64 `json:"failing"` // those of all three kinds that have failed before
}

// DiagnosisPage explains why the messages of a queue do or do not reach a group.
type DiagnosisPage struct {
	Queue            string `json:"queue"`
	Group            string `json:"consumerGroup"`
	Healthy          bool   `json:"healthy"` // no finding is a problem
	Lag              int64  `json:"lag"`
	OldestAgeSeconds *int64 `json:"oldestAgeSeconds"`
	NeverConsumed    bool   `json:"neverConsumed"` // the group has not received a message yet

	// Status is that of the group in the backlog report.
	Status string `json:"status" enum:"blocked no_worker paused full stalled behind started_late flowing idle"`

	Jobs     JobCounts `json:"jobs,omitzero"`
	Findings []Finding `json:"findings"` // problems first
}

// Finding is one reason why messages do not move. The facts that do not apply are left out. The
// causes are not an enum, so that a generated client accepts those of a later version.
type Finding struct {
	Cause    string `json:"cause"` // such as "message_failing"
	Severity string `json:"severity" enum:"problem notice ok"`
	Summary  string `json:"summary"`
	Remedy   string `json:"remedy"`

	Partition       *string `json:"partition,omitempty"`
	Key             *string `json:"key,omitempty"` // of a flow policy
	Offset          *int64  `json:"offset,omitempty"`
	TransactionID   string  `json:"transactionId,omitempty"` // of the message at Offset, if the group is at it
	Error           string  `json:"error,omitempty"`
	Worker          string  `json:"worker,omitempty"`
	Address         string  `json:"address,omitempty"`
	LeaseID         string  `json:"leaseId,omitempty"`
	Count           int64   `json:"count,omitempty"` // failures, deliveries or expired leases
	Partitions      int     `json:"partitions,omitempty"`
	Messages        int64   `json:"messages,omitempty"`
	Since           Instant `json:"since,omitempty"`
	Until           Instant `json:"until,omitempty"`
	AdvisesParallel bool    `json:"advisesParallel,omitempty"` // the remedy includes the option delivery=parallel
}

// SkipRequest asks to move a group past the next message of a partition.
type SkipRequest struct {
	DeadLetter bool   `json:"deadLetter,omitempty" body:"null"`
	Offset     *int64 `json:"offset,omitempty" body:"null"`
	DryRun     bool   `json:"dryRun,omitempty" body:"null"`
}

// GroupRow is a consumer group on a queue (docs/rules/rules.md, S7).
type GroupRow struct {
	Name                  string   `json:"name"`
	Topics                []string `json:"topics"`
	QueueName             string   `json:"queueName"`
	Members               int      `json:"members"`
	PartitionCursors      int      `json:"partitionCursors"`
	PartitionsWithLag     int      `json:"partitionsWithLag"`
	TotalLag              int64    `json:"totalLag"`
	MaxTimeLag            float64  `json:"maxTimeLag" schema:"integer"` // in seconds
	State                 string   `json:"state"`
	Storage               string   `json:"storage"`
	SubscriptionMode      string   `json:"subscriptionMode"`
	SubscriptionTimestamp *string  `json:"subscriptionTimestamp" schema:"time or null"`
	CreatedAt             string   `json:"subscriptionCreatedAt" schema:"time"`
	Conflation            bool     `json:"conflation"`
	Consumers             int      `json:"consumers"` // parked pops; members counts cursors

	// The filter as text, and in the list form. Only the latter can express every filter.
	Where           string   `json:"where,omitempty"`
	WhereConditions JSONText `json:"whereConditions,omitempty" schema:"any"`
}

// GroupDeleted is the result of deleting a group, on one queue or on all.
type GroupDeleted struct {
	Success    bool    `json:"success"`
	Group      string  `json:"consumerGroup"`
	Queue      *string `json:"queueName,omitempty"`
	Partitions int     `json:"deletedPartitions"`
	Metadata   bool    `json:"metadataDeleted"`
}

// FlowGroups is a page of the groups that have a flow policy on a queue.
type FlowGroups struct {
	Groups []string `json:"consumerGroups"`
	Next   *string  `json:"next"` // the value of after for the next page, or null
}

// FlowDeleted is the result of deleting a flow policy.
type FlowDeleted struct {
	Success bool `json:"success"`
	Existed bool `json:"existed"`
}
