package admin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// The routes in this file discard messages that were not consumed. They reject a null member,
// because that is usually a value which the client failed to compute, and leaving it out would
// discard more than was meant.

// QueuePurged is the response to a purge.
type QueuePurged struct {
	Success    bool   `json:"success"`
	Queue      string `json:"queue"`
	DryRun     bool   `json:"dryRun"`
	Messages   int64  `json:"messages"`
	Partitions int    `json:"partitions"`
	Before     string `json:"before,omitempty"` // of a dry run
	QueueTimers
}

var _ = Routes.Add("POST /api/v1/resources/queues/:queue/purge", httpx.AdminOnly, httpx.ByPath, httpx.Plain(purgeQueue),
	httpx.Audit{Action: "queue.purge", Details: "partition before messages partitions timersCancelled dryRun",
		Effect: "messages timersCancelled"})

func purgeQueue(r *httpx.Request) {
	req := broker.PurgeRequest{Tenant: r.Tenant, Queue: r.Param("queue")}
	var timers bool
	ok := r.ReadExactBody(true, []string{"partition", "before", "timers", "dryRun"}, func(key string, v jsonscan.Value) error {
		switch {
		case key == "dryRun":
			return httpx.ReadBool(key, v, &req.DryRun)
		case key == "timers":
			return httpx.ReadBool(key, v, &timers)
		case v.Kind == jsonscan.Null || httpx.ScalarText(v) == "":
			return errors.New(key + " is " + httpx.EmptyFilter)
		case key == "partition":
			req.Partition = new(string)
			return httpx.ReadText(key, v, req.Partition)
		}
		req.Before = new(int64)
		return httpx.ReadTime(key, v, req.Before)
	})
	if !ok {
		return
	}
	if timers && req.Partition != nil {
		r.BadRequest("timers cannot be combined with partition, because it cancels the timers of all partitions")
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	out, err := purge(ctx, r, req, timers)
	if err != nil {
		r.Refuse(err, "purge")
		return
	}
	r.Respond(fasthttp.StatusOK, out)
}

func purge(ctx context.Context, r *httpx.Request, req broker.PurgeRequest, timers bool) (QueuePurged, error) {
	selection := broker.TimerSelection{Tenant: req.Tenant, Queue: req.Queue, Before: req.Before, DryRun: req.DryRun}
	settled, before, err := settleTimers(ctx, r, timers, selection, "push to the queue")
	if err != nil {
		return QueuePurged{}, err
	}
	res, err := r.Broker.Purge(ctx, req)
	if refusal, ok := errors.AsType[*broker.Refusal](err); ok && refusal.Code == broker.CodeNotFound && settled.Cancelled > 0 {
		res.Before, err = before, nil // only a firing would have created the queue
	}
	out := QueuePurged{Success: true, Queue: req.Queue, DryRun: req.DryRun, Messages: res.Messages, Partitions: res.Partitions, QueueTimers: settled}
	if req.DryRun {
		out.Before = time.UnixMicro(res.Before).UTC().Format(httpx.LayoutMicros)
	}
	return out, err
}

// MessageSkipped is the response to a skip.
type MessageSkipped struct {
	Success    bool    `json:"success"`
	Group      string  `json:"consumerGroup"`
	Queue      string  `json:"queue"`
	Partition  string  `json:"partition"`
	Offset     int64   `json:"offset"`
	TxnID      *string `json:"transactionId"` // null if the message is damaged
	DeadLetter *string `json:"deadLetterId"`
	DryRun     bool    `json:"dryRun"`
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/skip", httpx.ReadWrite,
	httpx.ByPath, httpx.Plain(skipMessage),
	httpx.Audit{Action: "group.skip", Details: "offset transactionId deadLetterId dryRun"})

func skipMessage(r *httpx.Request) {
	req := broker.SkipRequest{
		Tenant: r.Tenant, Queue: r.Param("queue"), Group: groupParam(r), Partition: cmp.Or(r.Param("partition"), broker.DefaultPartition),
	}
	ok := r.ReadExactBody(true, []string{"deadLetter", "offset", "dryRun"}, func(key string, v jsonscan.Value) error {
		switch key {
		case "deadLetter":
			return httpx.ReadBool(key, v, &req.DeadLetter)
		case "dryRun":
			return httpx.ReadBool(key, v, &req.DryRun)
		}
		req.Offset = new(queend.Offset)
		return httpx.ReadInt(key, v, (*int64)(req.Offset))
	})
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	res, err := r.Broker.Skip(ctx, req)
	if err != nil {
		r.Refuse(err, "skip")
		return
	}
	out := MessageSkipped{Success: true, Group: req.Group, Queue: req.Queue, Partition: req.Partition, Offset: int64(res.Offset), DryRun: req.DryRun}
	if res.TxnID != nil {
		out.TxnID = new(string(res.TxnID))
	}
	if !res.DeadLetter.IsZero() {
		out.DeadLetter = new(res.DeadLetter.String())
	}
	r.Respond(fasthttp.StatusOK, out)
}
