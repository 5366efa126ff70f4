package wire

// BacklogPage is one page of queues with their condition.
type BacklogPage struct {
	Now             Instant        `json:"now"`
	Matched         int            `json:"matched"` // queues on all pages
	PopMaintenance  bool           `json:"popMaintenance"`
	PushMaintenance bool           `json:"pushMaintenance"`
	MemoryWarning   string         `json:"memoryWarning,omitempty"`
	Totals          BacklogTotals  `json:"totals"`
	Queues          []QueueBacklog `json:"queues"`
}

// BacklogFigures has the figures that a queue and the totals share.
type BacklogFigures struct {
	Partitions       int     `json:"partitions"`
	Backlog          int64   `json:"backlog"`
	OldestAgeSeconds *int64  `json:"oldestAgeSeconds"`
	DeadLetters      int     `json:"deadLetters"`
	StoredBytes      int64   `json:"storedBytes"`
	Offloaded        int64   `json:"offloadedBytes,omitempty"`
	Pushed           int64   `json:"pushed"`
	Consumed         int64   `json:"consumed"`
	PushRate         Rounded `json:"pushPerSecond"`
	ConsumeRate      Rounded `json:"consumePerSecond"`
	Drain            *int64  `json:"drainSeconds"`
}

// BacklogTotals sums up the queues on all pages.
type BacklogTotals struct {
	Queues int `json:"queues"`
	BacklogFigures
	NeedAttention int `json:"needAttention"`
	Unmeasured    int `json:"unmeasured,omitempty"` // queues whose status is not known yet
}

// QueueBacklog is the condition of a queue.
type QueueBacklog struct {
	Queue string `json:"queue"`
	// Status is that of its worst group, or without one "no_group" or "full".
	Status string `json:"status" enum:"blocked no_worker paused full stalled behind started_late no_group flowing idle"`

	Retained int64 `json:"retained"`
	BacklogFigures
	MeasuredAt        *Instant       `json:"measuredAt"`        // null if the broker has not measured it yet
	Groups            []GroupBacklog `json:"groups"`            // the worst first
	RemovedUnconsumed []QueueLoss    `json:"removedUnconsumed"` // the latest first
}

// QueueLoss counts the messages that were removed before a group had consumed them, since the broker
// started. Reason is the option of the queue that removed them.
type QueueLoss struct {
	Group    *string `json:"consumerGroup"` // null if the queue had no group
	Reason   string  `json:"reason" enum:"retentionSeconds maxWaitTimeSeconds dropOldest deadLetterRetentionSeconds"`
	Messages int64   `json:"messages"`
	LastAt   Instant `json:"lastAt"`
}

// GroupBacklog is the condition of a group on a queue.
type GroupBacklog struct {
	Group  string `json:"consumerGroup"`
	Status string `json:"status" enum:"blocked no_worker paused full stalled behind started_late flowing idle"`

	Lag              int64     `json:"lag"`
	OldestAgeSeconds *int64    `json:"oldestAgeSeconds"`
	Leased           int       `json:"leasedPartitions"`
	Blocked          int       `json:"blockedPartitions"`
	DeadLetters      int       `json:"deadLetters"`
	Waiting          int       `json:"waiting"`
	Paused           bool      `json:"paused"`
	PausedUntil      *Instant  `json:"pausedUntil"`
	Where            string    `json:"where,omitempty"` // its filter
	Jobs             JobCounts `json:"jobs,omitzero"`
}
