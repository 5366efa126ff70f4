package wire

import "encoding/json"

// EphemeralPopped is the response to a pop of an ephemeral queue.
type EphemeralPopped struct {
	Queue    string             `json:"queue"`
	Messages []EphemeralMessage `json:"messages"`
}

// EphemeralMessage is a message of an ephemeral queue.
type EphemeralMessage struct {
	ID        string          `json:"id"`
	Partition string          `json:"partition"`
	Attempts  int64           `json:"attempts"`
	Payload   json.RawMessage `json:"payload"`
}

// EphemeralAcked has a result for each ack of a request.
type EphemeralAcked struct {
	Results []EphemeralOutcome `json:"results"`
}

// EphemeralOutcome is the result of one ack.
type EphemeralOutcome struct {
	ID      string `json:"id"`
	Outcome string `json:"outcome" enum:"acked redelivered stale unknown"`
}

// EphemeralSwitchBody switches ephemeral queues on or off.
type EphemeralSwitchBody struct {
	Enabled bool `json:"enabled" body:"required"`
}

// EphemeralReset is the result of dropping the messages of a queue.
type EphemeralReset struct {
	Queue   string `json:"queue"`
	Dropped int64  `json:"dropped"`
}

// EphemeralDeleted is the result of deleting a queue.
type EphemeralDeleted struct {
	Queue    string `json:"queue"`
	Deleted  bool   `json:"deleted"`
	Declared bool   `json:"declared"`
}

// EphemeralSwitch says whether ephemeral queues are switched on.
type EphemeralSwitch struct {
	Enabled bool `json:"ephemeralEnabled"`
}

// EphemeralDrops counts the messages that a queue has dropped, by cause.
type EphemeralDrops struct {
	Bounds int64 `json:"bounds"`
	TTL    int64 `json:"ttl"`
	Retry  int64 `json:"retry"`
}

// EphemeralPartition is a partition in the depth of its queue.
type EphemeralPartition struct {
	Name    string `json:"partition"`
	Pending int64  `json:"pending"`
	Bytes   int64  `json:"bytes"`
}

// EphemeralGroup is a group in the depth of its queue.
type EphemeralGroup struct {
	Name    string `json:"group"`
	Pending int64  `json:"pending"`
	Skipped int64  `json:"skipped"` // dropped before the group had read them
}
