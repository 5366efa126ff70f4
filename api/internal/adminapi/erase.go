package adminapi

import (
	"context"
	"strconv"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/queue/erase"
)

var _ = Routes.Add("POST /api/v1/resources/queues/:queue/erase", httpx.AdminOnly, httpx.ByPath,
	httpx.AnswerBody("erase", eraseQueue), httpx.Strict|httpx.OptionalBody,
	httpx.Audit{
		Action:  "queue.erase",
		Details: "partition prefix erasure partitions messages deadLetters timers results traces dryRun",
	})

func eraseQueue(ctx context.Context, r *httpx.Request, body *wire.EraseRequest) (*wire.QueueErased, error) {
	prefix, err := prefixOf(body.Partition, body.Prefix)
	if err != nil {
		return nil, err
	}
	req := erase.Request{
		Tenant: r.Tenant, Queue: r.Param("queue"), Partition: body.Partition, Prefix: prefix, DryRun: body.DryRun,
	}
	res, err := r.Broker.Eraser.Erase(ctx, req)
	out := wire.QueueErased{
		Success: true, Queue: req.Queue, DryRun: req.DryRun, Partitions: res.Partitions, Messages: res.Messages,
		DeadLetters: res.DeadLetters, Timers: res.Timers, Results: res.Results, Traces: res.Traces,
		Partial: res.Partial,
	}
	if !req.DryRun {
		out.Erasure = strconv.FormatInt(res.ID, 10)
	}
	return &out, err
}

// prefixOf returns the prefix of a request that chooses partitions, or "".
func prefixOf(partition, prefix *string) (string, error) {
	switch {
	case prefix == nil:
		return "", nil
	case partition != nil:
		return "", httpx.Invalid("prefix cannot be combined with partition")
	}
	return *prefix, nil
}

var _ = Routes.Add("GET /api/v1/resources/queues/:queue/erasures/:erasure", httpx.AdminOnly, httpx.ByPath,
	httpx.Answer("erasure", showErasure), httpx.Strict)

func showErasure(ctx context.Context, r *httpx.Request) (*wire.ErasureStatus, error) {
	id, err := strconv.ParseInt(r.Param("erasure"), 10, 64)
	if err != nil {
		return nil, httpx.Invalid("the id of an erasure is the number that its request has returned")
	}
	status, err := r.Broker.Eraser.Status(ctx, r.Tenant, r.Param("queue"), id)
	out := wire.ErasureStatus{Done: status.Done, Doing: status.Doing, Pending: []wire.ErasingMember{}}
	for _, m := range status.Pending {
		out.Pending = append(out.Pending, wire.ErasingMember{
			ID: m.ID, Address: m.Address, Reachable: m.Reachable, Doing: m.Doing,
		})
	}
	if status.BucketUntil != 0 {
		out.BucketUntil = new(wire.Instant(status.BucketUntil))
	}
	return &out, err
}
