package ephemeralapi

import (
	"context"
	"math"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/ephemeral"
)

type ephemeralQueue struct {
	Queue      string              `json:"queue"`
	Tier       string              `json:"tier" enum:"declared implicit"`
	Depth      int64               `json:"depth"`
	Bytes      int64               `json:"bytes"`
	Partitions int                 `json:"partitions"`
	Groups     int                 `json:"groups"`
	Drops      wire.EphemeralDrops `json:"drops"`
	Options    ephemeralOptions    `json:"options"`
}

// EphemeralQueues is the listing of queues. It is written in pieces.
type EphemeralQueues struct {
	Queues []ephemeralQueue `json:"queues"`
	listingEnd
}

type listingEnd struct {
	Count     int   `json:"count"`
	Truncated bool  `json:"truncated"`
	CellBytes int64 `json:"cellBytes"`
}

func tier(declared bool) string {
	if declared {
		return "declared"
	}
	return "implicit"
}

var _ = Routes.Add("GET /api/v1/ephemeral/queues", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("list queues", listQueues), httpx.Params("after limit:integer"))

func listQueues(_ context.Context, r *httpx.Request) (httpx.Streamed, error) {
	after, limit := r.Query.Text("after", ""), r.Query.Limit(math.MaxInt32, math.MaxInt32)
	b, tenant, seesAll := r.Broker, r.Tenant, !r.Scope().Limited() && r.NamedTenant() == nil
	return func(ctx context.Context, o *httpx.Output) error {
		var end listingEnd
		o.Text(`{"queues":[`)
		for q := range broker.EphemeralOf(b).Queues(tenant, engine.ScopeOf(ctx), after) {
			if end.Truncated = end.Count == limit; end.Truncated {
				break
			}
			if err := o.Next(); err != nil {
				return err
			}
			o.Value(ephemeralQueue{
				q.Name, tier(q.Declared), q.Depth, q.Bytes, q.Partitions, q.Groups, wire.EphemeralDrops(q.Drops),
				optionsInForce(&q.Options),
			})
			end.Count++
			end.CellBytes += q.Memory
		}
		if seesAll { // the total would tell anybody else about the queues of others
			end.CellBytes = broker.EphemeralOf(b).Stats().Bytes
		}
		o.Text("]")
		o.Close(end)
		return nil
	}, invalid(r.Query.Err())
}

type ephemeralDepth struct {
	Queue             string                    `json:"queue"`
	Group             *string                   `json:"group"`
	Tier              string                    `json:"tier" enum:"declared implicit"`
	Pending           int64                     `json:"pending"`
	PartitionsPending int                       `json:"partitionsPending"`
	Bytes             int64                     `json:"bytes"`
	Partitions        []wire.EphemeralPartition `json:"partitions"`
	Groups            []wire.EphemeralGroup     `json:"groups"`
	Truncated         bool                      `json:"truncated"`
	Options           ephemeralOptions          `json:"options"`
}

var _ = Routes.Add("GET /api/v1/ephemeral/queues/:queue/depth", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("depth", depth), httpx.Params("group"),
	httpx.BadQuery(invalid))

func depth(ctx context.Context, r *httpx.Request) (*ephemeralDepth, error) {
	queue, group := r.Param("queue"), optionalParam(&r.Query, "group")
	if err := r.Query.Err(); err != nil {
		return nil, invalid(err)
	}
	found, err := broker.EphemeralOf(r.Broker).Depth(ctx, r.Tenant, queue, group)
	if err != nil {
		return nil, err
	}
	return depthPage(queue, r.Query.Optional("group"), found), nil
}

func depthPage(queue string, group *string, d *ephemeral.Depth) *ephemeralDepth {
	page := &ephemeralDepth{
		Queue: queue, Group: group, Tier: tier(d.Declared), Pending: d.Pending, Bytes: d.Bytes, Truncated: d.Truncated,
		Partitions: make([]wire.EphemeralPartition, len(d.Partitions)),
		Groups:     make([]wire.EphemeralGroup, len(d.Groups)), Options: optionsInForce(&d.Options),
	}
	for i, p := range d.Partitions {
		page.Partitions[i] = wire.EphemeralPartition(p)
		if p.Pending > 0 {
			page.PartitionsPending++
		}
	}
	for i, g := range d.Groups {
		page.Groups[i] = wire.EphemeralGroup(g)
	}
	return page
}
