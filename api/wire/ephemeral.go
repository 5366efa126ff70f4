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
