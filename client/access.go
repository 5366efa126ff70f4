package client

import (
	"context"
	"encoding/json"
	"time"
)

// Identity is what the broker makes of the client's token.
type Identity struct {
	TokensEnabled bool     `json:"tokensEnabled"` // false means that everybody may do everything
	Subject       string   `json:"subject,omitempty"`
	Roles         []string `json:"roles"`
	Queues        []string `json:"queues"` // names and * patterns; nil means every queue
	ExpiresAt     string   `json:"expiresAt,omitempty"`
}

// WhoAmI returns the rights of the client's token.
func (c *Client) WhoAmI(ctx context.Context) (Identity, error) {
	return get[Identity](ctx, c, api("whoami"), nil)
}

// AuditQuery selects entries of the audit trail. A zero field matches everything.
type AuditQuery struct {
	Action, Subject, Queue, Group string
	From, To                      time.Time
	After                         string // the NextAfter of the previous page
	Limit                         int    // the default is 100, and the maximum 1,000
}

// AuditEntry is one administrative change.
type AuditEntry struct {
	ID        string          `json:"id"`
	Time      string          `json:"time"`
	Action    string          `json:"action"`
	Subject   string          `json:"subject,omitempty"`
	Address   string          `json:"address"`
	RequestID string          `json:"requestId"`
	Queue     string          `json:"queue,omitempty"`
	Group     string          `json:"consumerGroup,omitempty"`
	Partition string          `json:"partition,omitempty"`
	Details   json.RawMessage `json:"details"`
	Uncertain bool            `json:"uncertain,omitempty"` // the request failed, but may have had an effect
}

// AuditPage is one page of the audit trail.
type AuditPage struct {
	Entries   []AuditEntry
	NextAfter string // empty on the last page
}

// Audit lists administrative changes, newest first.
func (c *Client) Audit(ctx context.Context, q AuditQuery) (AuditPage, error) {
	query := queryOf(map[string]string{
		"action": q.Action, "subject": q.Subject, "queue": q.Queue, "consumerGroup": q.Group,
		"from": timeText(q.From), "to": timeText(q.To), "after": q.After, "limit": numberText(q.Limit),
	})
	return get[AuditPage](ctx, c, api("audit"), query)
}
