package client

import (
	"cmp"
	"context"
)

// SetFilter replaces the filter of a group, which then applies to all messages that the group has not examined yet.
// It fails with [ErrNotFound] if the group has no filter on the queue. Pops that still send the old one are rejected.
func (c *Client) SetFilter(ctx context.Context, s Subscription, where string) error {
	path := api("consumer-groups", cmp.Or(s.Group, DefaultGroup), "subscription")
	_, err := post[struct{}](ctx, c, true, path, map[string]string{"queue": s.Queue, "where": where})
	return err
}
