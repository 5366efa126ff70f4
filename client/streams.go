package client

import "context"

// StreamQuery is a registered query of a stream processor.
type StreamQuery struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	SourceQueue string `json:"sourceQueue"`
	SinkQueue   string `json:"sinkQueue,omitempty"`
	ConfigHash  string `json:"configHash"`
	Rows        int64  `json:"rows"` // of its state
	CreatedAt   string `json:"createdAt"`
	UpdatedAt   string `json:"updatedAt"`
}

// StreamQueryPage holds queries in the order of their names.
type StreamQueryPage struct {
	Queries   []StreamQuery
	NextAfter string // empty on the last page
}

// StreamQueries lists up to limit queries. after is "" or the NextAfter of the previous page.
func (c *Client) StreamQueries(ctx context.Context, after string, limit int) (StreamQueryPage, error) {
	var out StreamQueryPage
	err := c.Get(ctx, api("resources", "streams"), queryOf(map[string]string{"after": after, "limit": numberText(limit)}), &out)
	return out, err
}
