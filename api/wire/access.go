package wire

import "encoding/json"

// Identity is what the broker makes of the client's token.
type Identity struct {
	TokensEnabled bool      `json:"tokensEnabled"` // false means that everybody may do everything
	Subject       *string   `json:"subject"`
	Roles         []string  `json:"roles"`
	Queues        *[]string `json:"queues"` // null: every queue
	ExpiresAt     *Instant  `json:"expiresAt"`
}

// AuditEntry is one administrative change.
type AuditEntry struct {
	ID        string          `json:"id"`
	Time      ExactInstant    `json:"time"`
	Action    string          `json:"action"`
	Subject   *string         `json:"subject"`
	Address   string          `json:"address"`
	RequestID string          `json:"requestId"`
	Queue     *string         `json:"queue"`
	Group     *string         `json:"consumerGroup"`
	Partition *string         `json:"partition"`
	Details   json.RawMessage `json:"details"`
	Uncertain bool            `json:"uncertain,omitempty"` // the request failed, but may have had an effect
}

// AuditPage is one page of the audit trail.
type AuditPage struct {
	Entries   []AuditEntry `json:"entries"`
	NextAfter *string      `json:"nextAfter"` // null on the last page
}
