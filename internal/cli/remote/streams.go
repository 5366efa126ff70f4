package remote

import (
	"context"

	"github.com/urfave/cli/v3"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
)

var streamColumns = command.Columns{
	{"QUERY", "its name"},
	{"SOURCE", "the queue that it reads"},
	{"SINK", "the queue of its results"},
	{"ROWS", "the rows of its state"},
	{"CREATED", "when it was first registered"},
}

func StreamsCommand(c *command.Console) *cli.Command {
	r := New(c, "streams", "", "list the queries of stream processors",
		"Lists the registered stream queries by name. Exits with 6 if there are none."+streamColumns.Help("Columns"))
	return r.listAction(0, func(n int) int {
		queries, err := collect(r, n, r.StreamPage)
		return printList(r, "stream queries", streamColumns, queries, err, func(q *client.StreamQuery) []any {
			return []any{q.Name, q.SourceQueue, command.OrDash(wire.OrZero(q.SinkQueue)), q.Rows, q.CreatedAt}
		})
	})
}

func (r *Remote) StreamPage(after string, limit int) ([]client.StreamQuery, string, error) {
	page, err := Read(r, func(ctx context.Context) (client.StreamQueryPage, error) { return r.StreamQueries(ctx, after, limit) })
	return page.Queries, wire.OrZero(page.NextAfter), err
}
