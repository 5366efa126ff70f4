package wire

import "encoding/json"

// The handlers append these responses by hand. The conformance suite validates what they write
// against the schemas of these types.

// PushResult is the result of pushing one item.
type PushResult struct {
	Index         int    `json:"index"`
	MessageID     string `json:"message_id" schema:"uuid"`
	TransactionID string `json:"transaction_id"`
	QueueName     string `json:"queueName"`
	Status        string `json:"status" enum:"queued duplicate buffered failed scheduled"`
	Offset        *int64 `json:"offset,omitempty" schema:"integer"`
	Error         string `json:"error,omitempty"`

	// A delayed item has these, the Status "scheduled" and no Offset.
	TimerKey  string `json:"timerKey,omitempty"`
	DeliverAt string `json:"deliverAt,omitempty" schema:"time"`

	// Partition is set if the broker has chosen it, which it does for the jobs of a parallel queue.
	Partition string `json:"partition,omitempty"`
}

// AckAnswer is the result of one ack.
type AckAnswer struct {
	Index         int    `json:"index"`
	TransactionID string `json:"transactionId"`
	Success       bool   `json:"success"`
	Error         string `json:"error" schema:"string or null"` // the reason if Success is false
	LeaseReleased bool   `json:"leaseReleased"`
	DeadLetter    bool   `json:"dlq"`
	Dropped       bool   `json:"dropped,omitempty"`
	Noop          bool   `json:"noop"` // the message was completed before
	Conflated     int64  `json:"conflated,omitempty"`
}

// ReleaseAnswer is the result of releasing a lease.
type ReleaseAnswer struct {
	LeaseID  string `json:"leaseId"`
	Success  bool   `json:"success"`
	Released int    `json:"released"`
}

// FetchAnswer has a result for each entry of a fetch.
type FetchAnswer struct {
	Entries []FetchedEntry `json:"entries"`
}

// FetchedEntry is the result of reading a partition from an offset.
type FetchedEntry struct {
	Queue     string        `json:"queue"`
	Partition string        `json:"partition"`
	Records   []FetchRecord `json:"records"`
	FetchMarks
}

// FetchMarks has the bounds of a partition, or the code of the error that kept it from being read.
type FetchMarks struct {
	HighWatermark  int64 `json:"highWatermark"`
	LogStartOffset int64 `json:"logStartOffset"`

	Error string `json:"error,omitempty" enum:"UNKNOWN_TOPIC_OR_PARTITION OFFSET_OUT_OF_RANGE OFFSET_DIVERGED"`
}

// FetchRecord is a message read by offset.
type FetchRecord struct {
	Offset        int64           `json:"offset"`
	TransactionID string          `json:"transactionId"`
	Payload       json.RawMessage `json:"payload"`
	Time          string          `json:"ts" schema:"time"`
	Headers       json.RawMessage `json:"headers,omitempty" schema:"headers"`
	Priority      int             `json:"priority,omitempty"`
	ExpiresAt     string          `json:"expiresAt,omitempty" schema:"time"`
	OriginalID    string          `json:"originalId,omitempty"`

	OriginalTransactionID string `json:"originalTransactionId,omitempty"`
}

// OffsetsAnswer has a result for each entry of a search for offsets by time.
type OffsetsAnswer struct {
	Entries []FoundEntry `json:"entries"`
}

// FoundEntry is the first message of a partition at or after a time. Offset is null if there is no such message.
type FoundEntry struct {
	Queue     string `json:"queue"`
	Partition string `json:"partition"`
	Offset    *int64 `json:"offset"`
	Time      string `json:"ts" schema:"time or null"`
	FetchMarks
}

// ReplayAnswer is the result of replaying one dead letter.
type ReplayAnswer struct {
	Success    bool       `json:"success"`
	Queue      string     `json:"queue"`
	Partition  string     `json:"partition"`
	ReplayedAs PushResult `json:"replayedAs"`
	Removed    bool       `json:"dlqRowRemoved"`
	Result     string     `json:"result" enum:"moved duplicate"`
	Group      string     `json:"consumerGroup"`
	ID         string     `json:"dlqId" schema:"uuid"`
	Original   string     `json:"originalTransactionId"`
}
