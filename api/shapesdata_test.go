package api

import (
	"queend"
	"queend/api/internal/data"
	"queend/api/wire"
)

type pushedItem struct {
	Queue       string      `json:"queue"`
	Payload     anything    `json:"payload"`
	Partition   *string     `json:"partition,omitempty"`
	Transaction *string     `json:"transactionId,omitempty"`
	Trace       anything    `json:"traceId,omitempty"`
	Headers     *object     `json:"headers,omitempty"`
	Priority    anything    `json:"priority,omitempty"` // a queue without priorities ignores any value
	TTL         *int64      `json:"ttlSeconds,omitempty"`
	DelayMS     *float64    `json:"delayMs,omitempty"`
	DeliverAt   *momentSent `json:"deliverAt,omitempty"`
	Preset      *string     `json:"preset,omitempty" enum:"jobs"`
	Replace     *bool       `json:"replace,omitempty"`
}

// txnItem is a message in a transaction. Without a payload it is {}.
type txnItem struct {
	pushedItem
	Payload anything `json:"payload,omitempty"`
	Data    anything `json:"data,omitempty"`
}

type pushBody struct {
	Items []pushedItem `json:"items"`
}

type poppedMessage struct {
	ID          queend.ID  `json:"id"`
	Transaction string     `json:"transactionId"`
	Trace       *queend.ID `json:"traceId"`
	Data        anything   `json:"data"`
	Producer    *string    `json:"producerSub"`
	Created     moment     `json:"createdAt"`
	Queue       string     `json:"queue"`
	PartitionID queend.ID  `json:"partitionId"`
	Partition   string     `json:"partition"`
	Offset      int64      `json:"offset"`
	Lease       string     `json:"leaseId"`
	Group       string     `json:"consumerGroup"`
	Attempt     int        `json:"deliveryAttempt"`
	Journal     bool       `json:"journal,omitempty"`
	Headers     object     `json:"headers,omitempty"`
	OriginalID  string     `json:"originalId,omitempty"`
	OriginalTxn string     `json:"originalTransactionId,omitempty"`
	Priority    int64      `json:"priority,omitempty"`
	Expires     moment     `json:"expiresAt,omitempty"`
}

type popKnobs struct {
	Partitions int   `json:"partitions"`
	Batch      int   `json:"batch"`
	WaitMS     int64 `json:"waitMs"`
}

// popAnswer has only messages and what conflation asks for while pops are
// paused.
type popAnswer struct {
	Success     bool            `json:"success,omitempty"`
	Queue       string          `json:"queue,omitempty"`
	Partition   *string         `json:"partition,omitempty"`
	PartitionID *queend.ID      `json:"partitionId,omitempty"`
	Lease       string          `json:"leaseId,omitempty"`
	Group       string          `json:"consumerGroup,omitempty"`
	Messages    []poppedMessage `json:"messages"`
	Claimed     int             `json:"partitionsClaimed,omitempty"`
	MaxRun      int64           `json:"maxRunSeconds,omitempty"`
	Conflation  bool            `json:"conflation,omitempty"`
	Conflict    bool            `json:"conflationConflict,omitempty"`
	Filtered    bool            `json:"filtered,omitempty"`
	Paused      bool            `json:"paused,omitempty"`
	Autopilot   popKnobs        `json:"autopilot,omitzero"`
}

type popRefusal struct {
	Success  bool            `json:"success,omitempty"`
	Error    string          `json:"error"`
	Code     string          `json:"code,omitempty"`
	Messages []poppedMessage `json:"messages,omitempty"`
}

// ackItem is an ack in a batch, which has one group for all.
type ackItem struct {
	wire.AckBody
	Group struct{} `json:"-" schema:"-"`
}

type ackBatchBody struct {
	Group *string   `json:"consumerGroup,omitempty"`
	Acks  []ackItem `json:"acknowledgments"`
}

// txnOperation is an ack, or a push of items or of one item inline.
type txnOperation struct {
	Type        string    `json:"type" enum:"push ack"`
	Items       []txnItem `json:"items,omitempty"`
	Queue       *string   `json:"queue,omitempty"`
	Partition   *string   `json:"partition,omitempty"`
	Payload     anything  `json:"payload,omitempty"`
	Data        anything  `json:"data,omitempty"`
	Headers     *object   `json:"headers,omitempty"`
	Priority    anything  `json:"priority,omitempty"` // a queue without priorities ignores any value
	TTL         *int64    `json:"ttlSeconds,omitempty"`
	Trace       anything  `json:"traceId,omitempty"`
	Transaction *string   `json:"transactionId,omitempty"`
	PartitionID *string   `json:"partitionId,omitempty"`
	Group       *string   `json:"consumerGroup,omitempty"`
	Lease       *string   `json:"leaseId,omitempty"`
	Status      *string   `json:"status,omitempty"`
	Error       *string   `json:"error,omitempty"`
	DelayMS     *int64    `json:"delayMs,omitempty"`
	RetryLimit  *int64    `json:"retryLimit,omitempty"`
	Preset      *string   `json:"preset,omitempty" enum:"jobs"`
	Result      anything  `json:"result,omitempty"`
}

type txnBody struct {
	Operations  []txnOperation            `json:"operations,omitempty"`
	Required    *[]string                 `json:"requiredLeases,omitempty"`
	KV          *[]kvOperation            `json:"kv,omitempty"`
	Timers      *[]wire.TimerOperation    `json:"timers,omitempty"`
	Positions   *[]data.PositionOperation `json:"positions,omitempty"`
	OnDuplicate *string                   `json:"onDuplicate,omitempty" enum:"rollback drop"`
}

type txnResult struct {
	Index       int       `json:"index"`
	Type        string    `json:"type" enum:"push ack kv timer position"`
	Success     bool      `json:"success,omitempty"`
	Transaction string    `json:"transactionId,omitempty"`
	MessageID   queend.ID `json:"messageId,omitzero"`
	Queue       string    `json:"queueName,omitempty"`
	Partition   string    `json:"partition,omitempty"`
	Duplicate   bool      `json:"duplicate,omitempty"`
	Error       *string   `json:"error,omitempty"`
	DLQ         bool      `json:"dlq,omitempty"`
	riderFindings
}

type txnAnswer struct {
	ID      queend.ID   `json:"transactionId"`
	Success bool        `json:"success"`
	Reason  string      `json:"reason,omitempty"`
	Error   string      `json:"error,omitempty"`
	Code    string      `json:"code,omitempty"`
	Results []txnResult `json:"results"`
	Version int64       `json:"version,omitempty"`
	Value   anything    `json:"value,omitempty"`
	kvLost
}

type txnRefusal struct {
	ID      queend.ID   `json:"transactionId,omitzero"`
	Success bool        `json:"success,omitempty"`
	Reason  string      `json:"reason,omitempty"`
	Error   string      `json:"error"`
	Code    string      `json:"code,omitempty"`
	Detail  string      `json:"detail,omitempty"`
	Results []txnResult `json:"results,omitempty"`
}
