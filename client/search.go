package client

import (
	"cmp"
	"context"
	"time"
)

// Search selects retained messages of a queue. A message must match every field that is set.
type Search struct {
	Queue, Partition string
	TransactionID    string
	Header           string // "name", or "name:value"
	Contains         string // text in the payload
	Where            string // a filter, as in [Pop]
	Group            string // the group for which Status is determined
	Status           string // "pending", "processing", "completed" or "dead_letter"
	From, To         time.Time
	After            string // the NextAfter of the previous page
	Limit            int    // the default is 200, and the maximum 1,000
	ScanLimit        int    // messages to examine; the default is 100,000
}

// SearchPage is the result of one request of a search.
type SearchPage struct {
	Messages  []Message
	Scanned   int64
	NextAfter string // empty once the search is complete, which an empty page does not imply
}

// Search finds messages, newest first, without claiming them.
func (c *Client) Search(ctx context.Context, s Search) (SearchPage, error) {
	query := queryOf(map[string]string{
		"partition": s.Partition, "transactionId": s.TransactionID, "header": s.Header, "contains": s.Contains, "where": s.Where,
		"consumerGroup": s.Group, "status": s.Status, "from": timeText(s.From), "to": timeText(s.To), "after": s.After,
		"limit": numberText(s.Limit), "scanLimit": cmp.Or(numberText(s.ScanLimit), "100000"), // which makes any request a search
	})
	query.Set("queue", s.Queue)
	return get[SearchPage](ctx, c, api("messages"), query)
}
