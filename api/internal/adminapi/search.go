package adminapi

import (
	"cmp"
	"context"

	"queend/api/internal/httpx"
	"queend/internal/inspect"
)

// Default and maximum of the messages that one request of a search examines.
const (
	scanLimit    = 100_000
	maxScanLimit = 1_000_000
)

// searchParameters are those of GET /api/v1/messages that make it a search.
var searchParameters = []string{"transactionId", "header", "contains", "where", "consumerGroup", "scanLimit", "after"}

// searchMessages serves a search, with the filters that a listing has too. It is strict about its
// parameters, because an ignored or empty one would present other messages as matches.
func searchMessages(ctx context.Context, r *httpx.Request, filter inspect.MessagesQuery) (httpx.Streamed, error) {
	q := &r.Query
	search := inspect.SearchQuery{
		MessagesQuery: filter, Group: q.Text("consumerGroup", ""), After: q.Text("after", ""),
		TxnID: q.Text("transactionId", ""), Header: string(q.Args.Peek("header")), Contains: string(q.Args.Peek("contains")),
		Where: string(q.Args.Peek("where")), Budget: int(min(max(q.Int("scanLimit", scanLimit), 1), maxScanLimit)),
	}
	q.RequireValues("transactionId", "header", "contains", "where", "consumerGroup")
	if filter.Offset > 0 {
		q.Reject("offset", "a search is continued with after")
	}
	if err := cmp.Or(r.TakesOnly(), httpx.CheckFilter(search.Where, q.Text("queue", ""))); err != nil {
		return nil, err
	}
	page, err := r.Broker.Query.SearchMessages(ctx, search)
	if err != nil {
		r.Refuse(err, "search")
		return nil, httpx.ErrResponded
	}
	clock := r.Clock()
	return func(_ context.Context, o *httpx.Output) error {
		err := openMessages(o, clock, &page.MessagesPage)
		o.Buf = httpx.AppendInt(o.Buf, "scanned", int64(page.Scanned))
		o.Buf = append(httpx.AppendTextIf(o.Buf, "nextAfter", page.Next != "", page.Next), '}')
		return err
	}, nil
}
