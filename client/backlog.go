package client

import "context"

// BacklogQuery selects a page of queues.
type BacklogQuery struct {
	Queue  string // empty means all, each with at most its 20 worst groups
	Sort   string // "worst" (the default), "name", "backlog", "age" or "deadLetters"
	Limit  int    // the default is 50, and the maximum 1,000
	Offset int
}

// Backlog reports the condition of queues and their groups.
func (c *Client) Backlog(ctx context.Context, q BacklogQuery) (BacklogPage, error) {
	query := queryOf(map[string]string{"queue": q.Queue, "sort": q.Sort, "limit": numberText(q.Limit), "offset": numberText(q.Offset)})
	return get[BacklogPage](ctx, c, api("backlog"), query)
}
