package adminapi

import (
	"cmp"
	"context"
	"errors"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/state"
	"queend/internal/timer"
)

// The routes in this file discard messages that were not consumed. They reject a null member,
// because that is usually a value which the client failed to compute, and leaving it out would
// discard more than was meant.

var _ = Routes.Add("POST /api/v1/resources/queues/:queue/purge", httpx.AdminOnly, httpx.ByPath,
	httpx.AnswerBody("purge", purgeQueue), httpx.Strict|httpx.OptionalBody,
	httpx.Audit{Action: "queue.purge", Details: "partition prefix before messages partitions timersCancelled dryRun",
		Effect: "messages timersCancelled"})

func purgeQueue(ctx context.Context, r *httpx.Request, body *wire.PurgeRequest) (*wire.QueuePurged, error) {
	if body.Timers && body.Partition != nil {
		return nil, httpx.Invalid(
			"timers cannot be combined with partition, because it cancels the timers of all partitions")
	}
	if body.Timers && body.Prefix != nil {
		return nil, httpx.Invalid(
			"timers cannot be combined with prefix, because it cancels the timers of all partitions")
	}
	prefix, err := prefixOf(body.Partition, body.Prefix)
	if err != nil {
		return nil, err
	}
	req := admin.PurgeRequest{
		Tenant: r.Tenant, Queue: r.Param("queue"), Partition: body.Partition, Before: (*int64)(body.Before),
		Prefix: prefix, DryRun: body.DryRun,
	}
	if body.Timers && !body.DryRun {
		thaw := r.Broker.Engine.Freeze(state.QueueKey{Tenant: req.Tenant, Name: req.Queue})
		defer thaw()
	}
	selection := timer.Selection{Tenant: req.Tenant, Queue: req.Queue, Before: req.Before, DryRun: req.DryRun}
	settled, before, err := settleTimers(ctx, r, body.Timers, selection, "push to the queue")
	if err != nil {
		return nil, err
	}
	res, err := r.Broker.Admin.Purge(ctx, req)
	refusal, ok := errors.AsType[*engine.Refusal](err)
	if ok && refusal.Code == engine.CodeNotFound && settled.TimersCancelled > 0 {
		res.Before, err = before, nil // only a firing would have created the queue
	}
	out := wire.QueuePurged{
		Success: true, Queue: req.Queue, DryRun: req.DryRun, Messages: res.Messages, Partitions: res.Partitions,
		QueueTimers: settled,
	}
	if req.DryRun {
		out.Before = wire.ExactInstant(res.Before)
	}
	return &out, err
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/skip", httpx.ReadWrite,
	httpx.ByPath, httpx.AnswerBody("skip", skipMessage), httpx.Strict|httpx.OptionalBody,
	httpx.Audit{Action: "group.skip", Details: "offset transactionId deadLetterId dryRun"})

func skipMessage(ctx context.Context, r *httpx.Request, body *wire.SkipRequest) (*wire.MessageSkipped, error) {
	req := admin.SkipRequest{
		Tenant: r.Tenant, Queue: r.Param("queue"), Group: groupParam(r), Partition: cmp.Or(r.Param("partition"), state.DefaultPartition),
		Offset: (*queend.Offset)(body.Offset), DeadLetter: body.DeadLetter, DryRun: body.DryRun,
	}
	res, err := r.Broker.Admin.Skip(ctx, req)
	if err != nil {
		return nil, err
	}
	out := wire.MessageSkipped{
		Success: true, Group: req.Group, Queue: req.Queue, Partition: req.Partition, Offset: int64(res.Offset),
		DryRun: req.DryRun,
	}
	if res.TxnID != nil {
		out.TransactionID = new(string(res.TxnID))
	}
	if !res.DeadLetter.IsZero() {
		out.DeadLetterID = new(res.DeadLetter.String())
	}
	return &out, nil
}
