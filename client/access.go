package client

import (
	"context"
	"time"
)

// WhoAmI returns the rights of the client's token.
func (c *Client) WhoAmI(ctx context.Context) (Identity, error) {
	return get[Identity](ctx, c, api("whoami"), nil)
}

// AuditQuery selects entries of the audit trail. A zero field matches everything.
type AuditQuery struct {
	Action, Subject, Queue, Group string
	Partition                     string
	From, To                      time.Time
	After                         string // the NextAfter of the previous page
	Limit                         int    // the default is 100, and the maximum 1,000
}

// Audit lists administrative changes, newest first.
func (c *Client) Audit(ctx context.Context, q AuditQuery) (AuditPage, error) {
	query := queryOf(map[string]string{
		"action": q.Action, "subject": q.Subject, "queue": q.Queue, "consumerGroup": q.Group, "partition": q.Partition,
		"from": timeText(q.From), "to": timeText(q.To), "after": q.After, "limit": numberText(q.Limit),
	})
	return get[AuditPage](ctx, c, api("audit"), query)
}
