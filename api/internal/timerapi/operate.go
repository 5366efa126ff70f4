package timerapi

import (
	"context"
	"time"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/timer"
)

var _ = Routes.Add("GET /api/v1/resources/timers/:queue", httpx.ReadOnly, httpx.ByPath, httpx.Answer("timers", search),
	httpx.Bulky, httpx.FamilyTimers, httpx.Params("prefix contains sort after limit:integer"), httpx.Strict)

// search follows rule T32.
func search(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	q := timer.Query{
		Tenant: r.Tenant, Queue: r.Param("queue"), Prefix: r.Query.Text("prefix", ""), Contains: r.Query.Text("contains", ""),
		ByDue: r.Query.OneOf("sort", "key", "key", "due") == "due", After: r.Query.Text("after", ""),
		Limit: int(min(r.Query.Int("limit", defaultPageTimers), timer.MaxPageTimers)),
	}
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	return pageOf(ctx, r, q)
}

var _ = Routes.Add("POST /api/v1/resources/timers/:queue/cancel", httpx.AdminOnly, httpx.ByPath,
	httpx.AnswerBody("timers", cancelMany), httpx.Strict|httpx.OptionalBody, httpx.FamilyTimers,
	httpx.Audit{Action: "timer.purge", Details: "prefix contains before cancelled dryRun", Effect: "cancelled"})

// cancelMany cancels the selected timers of a queue (T30). Its route is not a DELETE of the queue's timers,
// because the cancel of one timer would become that if its key were empty.
func cancelMany(ctx context.Context, r *httpx.Request, body *wire.TimerSelection) (*wire.TimersCancelled, error) {
	s := timer.Selection{
		Tenant: r.Tenant, Queue: r.Param("queue"), Prefix: body.Prefix, Before: (*int64)(body.Before),
		Contains: body.Contains, DryRun: body.DryRun,
	}
	res, err := r.Broker.Timers.CancelMany(ctx, s)
	if err != nil {
		return nil, err
	}
	out := wire.TimersCancelled{
		Queue: s.Queue, DryRun: s.DryRun, Cancelled: int64(res.Cancelled), Remaining: int64(res.Remaining),
	}
	if s.DryRun {
		out.Before = wire.ExactInstant(res.Before)
	}
	return &out, nil
}

type timerFired struct {
	Status    string `json:"status" enum:"fired duplicate"`
	Queue     string `json:"queue"`
	Key       string `json:"timerKey"`
	Txn       string `json:"txn"`
	MessageID string `json:"messageId,omitempty"` // if a message was stored
	DeliverAt string `json:"deliverAt,omitempty"` // the next slot of a recurring timer
}

var _ = Routes.Add("POST /api/v1/resources/timers/:queue/fire", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("timers", fire), httpx.Strict, httpx.FamilyTimers,
	httpx.Audit{Action: "timer.fire", Details: "timerKey status messageId"})

// fire follows rule T31.
func fire(ctx context.Context, r *httpx.Request, body *wire.TimerToFire) (*timerFired, error) {
	out := timerFired{Status: "duplicate", Queue: r.Param("queue"), Key: body.Key}
	if out.Key == "" {
		return nil, httpx.Invalid("timerKey is required")
	}
	fired, err := r.Broker.Timers.FireNow(ctx, r.Tenant, out.Queue, out.Key)
	if err != nil {
		return nil, err
	}
	out.Txn = string(fired.TxnID)
	if !fired.Duplicate {
		out.Status, out.MessageID = "fired", fired.MessageID.String()
	}
	if fired.Next != 0 {
		out.DeliverAt = formatTime(fired.Next)
	}
	return &out, nil
}

func formatTime(micros int64) string { return time.UnixMicro(micros).UTC().Format(wire.LayoutMicros) }
