package client

import "context"

// BacklogQuery selects a page of queues.
type BacklogQuery struct {
	Queue  string // empty means all, each with at most its 20 worst groups
	Sort   string // "worst" (the default), "name", "backlog", "age" or "deadLetters"
	Limit  int    // the default is 50, and the maximum 1,000
	Offset int
}

// BacklogPage is one page of queues with their condition.
type BacklogPage struct {
	Matched         int            `json:"matched"` // queues on all pages
	PopMaintenance  bool           `json:"popMaintenance"`
	PushMaintenance bool           `json:"pushMaintenance"`
	MemoryWarning   string         `json:"memoryWarning,omitempty"`
	Queues          []QueueBacklog `json:"queues"`
}

// QueueBacklog is the condition of a queue.
type QueueBacklog struct {
	Queue            string         `json:"queue"`
	Status           string         `json:"status"` // that of its worst group, or "no_group"
	Backlog          int64          `json:"backlog"`
	OldestAgeSeconds int64          `json:"oldestAgeSeconds"`
	MeasuredAt       string         `json:"measuredAt"` // empty if the broker has not measured it yet
	Groups           []GroupBacklog `json:"groups"`     // the worst first

	RemovedUnconsumed []Loss `json:"removedUnconsumed"` // the latest first
}

// Loss counts the messages that an option of a queue has removed before a group had consumed them,
// since the broker started.
type Loss struct {
	Group    string `json:"consumerGroup"` // empty if the queue had no group
	Reason   string `json:"reason"`        // the option, such as "maxWaitTimeSeconds", or "dropOldest"
	Messages int64  `json:"messages"`
	LastAt   string `json:"lastAt"`
}

// GroupBacklog is the condition of a group on a queue.
type GroupBacklog struct {
	Group            string `json:"consumerGroup"`
	Status           string `json:"status"` // "blocked", "no_worker", "paused", "behind", "flowing" or "idle"
	Lag              int64  `json:"lag"`
	OldestAgeSeconds int64  `json:"oldestAgeSeconds"`
	Where            string `json:"where,omitempty"` // its filter
}

// Backlog reports the condition of queues and their groups.
func (c *Client) Backlog(ctx context.Context, q BacklogQuery) (BacklogPage, error) {
	query := queryOf(map[string]string{"queue": q.Queue, "sort": q.Sort, "limit": numberText(q.Limit), "offset": numberText(q.Offset)})
	return get[BacklogPage](ctx, c, api("backlog"), query)
}
