package api

import "queend"

type streamAddress struct {
	Query     string `json:"query_id"`
	Partition string `json:"partition_id"`
}

type streamRow struct {
	Key     string   `json:"key"`
	Value   anything `json:"value"`
	Updated moment   `json:"updated_at"`
}

type streamStateAnswer struct {
	Success bool        `json:"success"`
	Rows    []streamRow `json:"rows"`
}

type cycleOperation struct {
	Type  string   `json:"type" enum:"upsert delete"`
	Key   string   `json:"key"`
	Value anything `json:"value,omitempty"`
}

type cycleItem struct {
	Queue       string   `json:"queue"`
	Partition   *string  `json:"partition,omitempty"`
	Payload     anything `json:"payload,omitempty"`
	Transaction *string  `json:"transactionId,omitempty"`
	Trace       *string  `json:"traceId,omitempty"`
	Message     *string  `json:"messageId,omitempty"`
}

// cycleBody declares its ack in place, because a schema that has a name cannot be null.
type cycleBody struct {
	streamAddress
	Group  *string           `json:"consumer_group,omitempty"`
	Ops    *[]cycleOperation `json:"state_ops,omitempty"`
	Pushes *[]cycleItem      `json:"push_items,omitempty"`
	Ack    *struct {
		Transaction string  `json:"transactionId"`
		Lease       *string `json:"leaseId,omitempty"`
		Status      string  `json:"status,omitempty" enum:"completed success failed dlq"`
		Count       *int64  `json:"count,omitempty"`
		Error       *string `json:"error,omitempty"`
	} `json:"ack,omitempty"`
	Release *bool `json:"release_lease,omitempty"`
}

type cyclePushResult struct {
	Index       int        `json:"index"`
	Transaction string     `json:"transaction_id"`
	ID          queend.ID  `json:"message_id"`
	Queue       string     `json:"queueName"`
	Status      string     `json:"status" enum:"queued duplicate"`
	Partition   queend.ID  `json:"partition_id,omitzero"`
	Trace       *queend.ID `json:"trace_id,omitempty"`
}

type cycleAnswer struct {
	Success bool   `json:"success"`
	Error   string `json:"error,omitempty"`
	streamAddress
	Queue   *string           `json:"queueName"`
	Applied int               `json:"state_ops_applied"`
	Pushes  []cyclePushResult `json:"push_results"`
	Ack     *struct {
		Success  bool  `json:"success"`
		Count    int64 `json:"count"`
		Released bool  `json:"lease_released"`
		DLQ      bool  `json:"dlq"`
	} `json:"ack_result"`
}
