package api

import (
	"queend/api/internal/adminapi"
	"queend/api/wire"
)

type depthCounts struct {
	Pending    int64 `json:"pending"`
	Processing int64 `json:"processing"`
	Ready      int64 `json:"ready"`
	Delayed    int64 `json:"delayed,omitempty"`
}

// The types of responses that are streamed part by part.

type statusQueuePage struct {
	Queue      adminapi.StatusQueueHead `json:"queue"`
	Partitions []statusPartition        `json:"partitions"`
	Totals     adminapi.StatusTotals    `json:"totals"`
}

type groupQueue struct {
	Conflation bool             `json:"conflation"`
	Where      string           `json:"where,omitempty"`
	Partitions []groupPartition `json:"partitions"`
}

type queueOpsPage struct {
	adminapi.WindowHead
	Series []adminapi.QueueOps `json:"series"`
	Queues []string            `json:"queues"`
}

type depthRow struct {
	Partition string `json:"partition"`
	depthCounts
}

type depthAnswer struct {
	Queue string  `json:"queue"`
	Group *string `json:"group"`
	depthCounts
	PartitionsPending int        `json:"partitionsPending"`
	PartitionsReady   int        `json:"partitionsReady"`
	Conflation        bool       `json:"conflation"`
	EffectivePending  int64      `json:"effectivePending"`
	EffectiveReady    int64      `json:"effectiveReady"`
	Partitions        []depthRow `json:"partitions"`
}

type labelCounts struct {
	Queues     int `json:"queues"`
	Partitions int `json:"partitions"`
	Messages   struct {
		Total   int64 `json:"total"`
		Pending int64 `json:"pending"`
	} `json:"messages"`
}

type namespaceRow struct {
	Namespace string `json:"namespace"`
	labelCounts
}

type namespacesAnswer struct {
	Namespaces []namespaceRow `json:"namespaces"`
}

type taskRow struct {
	Task string `json:"task"`
	labelCounts
}

type tasksAnswer struct {
	Tasks []taskRow `json:"tasks"`
}

// lagRow is a group on one partition as GET /consumer-groups/lagging lists it.
type lagRow struct {
	Group       string        `json:"consumer_group"`
	Queue       string        `json:"queue_name"`
	Partition   string        `json:"partition_name"`
	PartitionID string        `json:"partition_id"`
	Worker      *string       `json:"worker_id"`
	Lag         int64         `json:"offset_lag"`
	Seconds     int64         `json:"time_lag_seconds"`
	Hours       float64       `json:"lag_hours"`
	Oldest      *wire.Instant `json:"oldest_unconsumed_at"`
	Consumed    *wire.Instant `json:"last_consumed_at"` // not kept: always null
}

// groupPartition is one partition in GET /consumer-groups/:group.
type groupPartition struct {
	Partition    string        `json:"partition"`
	Worker       *string       `json:"workerId"`
	LastConsumed *wire.Instant `json:"lastConsumedAt"` // not kept: always null
	Consumed     int64         `json:"totalConsumed"`
	Lag          int64         `json:"offsetLag"`
	ForOthers    int64         `json:"reservedForOthers,omitempty"`
	Seconds      int64         `json:"timeLagSeconds"`
	Leased       bool          `json:"leaseActive"`
}

// statusPartition is a partition in the status of its queue.
type statusPartition struct {
	ID       string              `json:"id"`
	Name     string              `json:"name"`
	Created  wire.Instant        `json:"createdAt"`
	Messages adminapi.FiveCounts `json:"messages"`
	Stats    wire.Counts         `json:"stats"`
	Cursor   struct {
		Consumed int64 `json:"totalConsumed"`
		Batches  int64 `json:"batchesConsumed"` // not kept: always 0
	} `json:"cursor"`
	Activity *wire.Instant `json:"lastActivity"`
	Oldest   *wire.Instant `json:"oldestMessage"`
	Newest   *wire.Instant `json:"newestMessage"`
}
