package timers

import (
	"errors"
	"time"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

var _ = Routes.Add("GET /api/v1/resources/timers/:queue", httpx.ReadOnly, httpx.ByPath, httpx.Plain(search),
	httpx.FamilyTimers, httpx.Params("prefix contains sort after limit:integer"))

// search follows rule T32.
func search(r *httpx.Request) {
	q := broker.TimerQuery{
		Tenant: r.Tenant, Queue: r.Param("queue"), Prefix: r.Query.Text("prefix", ""), Contains: r.Query.Text("contains", ""),
		ByDue: r.Query.OneOf("sort", "key", "key", "due") == "due", After: r.Query.Text("after", ""),
		Limit: int(min(r.Query.Int("limit", defaultPageTimers), broker.MaxPageTimers)),
	}
	if !r.BadQuery() {
		respondWithPage(r, q)
	}
}

// TimersCancelled is the response of CancelMany.
type TimersCancelled struct {
	Queue     string `json:"queue"`
	DryRun    bool   `json:"dryRun"`
	Cancelled int    `json:"cancelled"`
	Remaining int    `json:"remaining"`
	Before    string `json:"before,omitempty"` // of a dry run
}

var _ = Routes.Add("POST /api/v1/resources/timers/:queue/cancel", httpx.AdminOnly, httpx.ByPath,
	httpx.Plain(cancelMany), httpx.FamilyTimers,
	httpx.Audit{Action: "timer.purge", Details: "prefix before cancelled dryRun", Effect: "cancelled"})

// cancelMany cancels the selected timers of a queue (T30). Its route is not a DELETE of the queue's timers,
// because the cancel of one timer would become that if its key were empty.
func cancelMany(r *httpx.Request) {
	s := broker.TimerSelection{Tenant: r.Tenant, Queue: r.Param("queue")}
	ok := r.ReadExactBody(true, []string{"prefix", "before", "dryRun"}, func(key string, v jsonscan.Value) error {
		switch {
		case key == "dryRun":
			return httpx.ReadBool(key, v, &s.DryRun)
		case v.Kind == jsonscan.Null || httpx.ScalarText(v) == "":
			return errors.New(key + " is " + httpx.EmptyFilter)
		case key == "prefix":
			return httpx.ReadText(key, v, &s.Prefix)
		}
		s.Before = new(int64)
		return httpx.ReadTime(key, v, s.Before)
	})
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	res, err := r.Broker.CancelTimers(ctx, s)
	if err != nil {
		r.Reject(err)
		return
	}
	out := TimersCancelled{Queue: s.Queue, DryRun: s.DryRun, Cancelled: res.Cancelled, Remaining: res.Remaining}
	if s.DryRun {
		out.Before = formatTime(res.Before)
	}
	r.Respond(200, out)
}

// TimerFired is the response of Fire.
type TimerFired struct {
	Status    string `json:"status" enum:"fired duplicate"`
	Queue     string `json:"queue"`
	Key       string `json:"timerKey"`
	Txn       string `json:"txn"`
	MessageID string `json:"messageId,omitempty"` // if a message was stored
	DeliverAt string `json:"deliverAt,omitempty"` // the next slot of a recurring timer
}

var _ = Routes.Add("POST /api/v1/resources/timers/:queue/fire", httpx.ReadWrite, httpx.ByPath, httpx.Plain(fire),
	httpx.FamilyTimers, httpx.Audit{Action: "timer.fire", Details: "timerKey status messageId"})

// fire follows rule T31.
func fire(r *httpx.Request) {
	out := TimerFired{Status: "duplicate", Queue: r.Param("queue")}
	if !r.ReadExactBody(false, []string{"timerKey"}, func(key string, v jsonscan.Value) error { return httpx.ReadText(key, v, &out.Key) }) {
		return
	}
	if out.Key == "" {
		r.BadRequest("timerKey is required")
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	fired, err := r.Broker.FireTimerNow(ctx, r.Tenant, out.Queue, out.Key)
	if err != nil {
		r.Reject(err)
		return
	}
	out.Txn = string(fired.TxnID)
	if !fired.Duplicate {
		out.Status, out.MessageID = "fired", fired.MessageID.String()
	}
	if fired.Next != 0 {
		out.DeliverAt = formatTime(fired.Next)
	}
	r.Respond(200, out)
}

func formatTime(micros int64) string { return time.UnixMicro(micros).UTC().Format(httpx.LayoutMicros) }
