package client

import "context"

// StreamQueries lists up to limit queries. after is "" or the NextAfter of the previous page.
func (c *Client) StreamQueries(ctx context.Context, after string, limit int) (StreamQueryPage, error) {
	var out StreamQueryPage
	err := c.Get(ctx, api("resources", "streams"), queryOf(map[string]string{"after": after, "limit": numberText(limit)}), &out)
	return out, err
}
