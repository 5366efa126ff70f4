package adminapi

import (
	"context"
	"time"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/state"
)

// These routes are for the tests of applications, and work only on a temporary broker.

var errNotTemporary = &engine.Refusal{
	Code: engine.CodeConflict,
	Text: `this broker keeps its data, and so has no routes for tests; start one with "queend serve -temporary"`,
}

// maxAdvanceMS is ten years, which keeps the clock far from an overflow.
const maxAdvanceMS = 3650 * 86_400_000

type clockRequest struct {
	AdvanceMS int64 `json:"advanceMs"`
}

type clockAdvanced struct {
	Now wire.Instant `json:"now"`
}

var _ = Routes.Add("POST /api/v1/test/clock", httpx.AdminOnly, httpx.BrokerWide,
	httpx.AnswerBody("clock", advanceClock), httpx.Strict)

func advanceClock(_ context.Context, r *httpx.Request, body *clockRequest) (*clockAdvanced, error) {
	if r.Server.AdvanceClock == nil {
		return nil, errNotTemporary
	}
	if body.AdvanceMS < 0 || body.AdvanceMS > maxAdvanceMS {
		return nil, httpx.Invalid("advanceMs must be between 0 and ten years")
	}
	r.Server.AdvanceClock(body.AdvanceMS * state.Millisecond)
	return &clockAdvanced{wire.Instant(r.Server.Now())}, r.Broker.CatchUp()
}

type drainRequest struct {
	Queues    httpx.List[drainedQueue, inspect.Reader] `json:"queues" max:"1024"`
	TimeoutMS int64                                    `json:"timeoutMs,omitempty"`
}

type drainedQueue struct {
	Queue string `json:"queue" body:"required"`
	Group string `json:"group,omitempty"`
}

func (q drainedQueue) Check() (inspect.Reader, error) { return inspect.Reader(q), nil }

type drained struct {
	Empty bool     `json:"empty"`
	Busy  []string `json:"busy,omitempty"`
}

const drainPause = 5 * time.Millisecond

var _ = Routes.Add("POST /api/v1/test/drain", httpx.AdminOnly, httpx.BrokerWide,
	httpx.AnswerBody("drain", awaitEmpty), httpx.Strict)

func awaitEmpty(ctx context.Context, r *httpx.Request, body *drainRequest) (*drained, error) {
	if r.Server.AdvanceClock == nil {
		return nil, errNotTemporary
	}
	if len(body.Queues) == 0 {
		return nil, httpx.Invalid("queues must name at least one queue")
	}
	end := time.Now().Add(time.Duration(min(body.TimeoutMS, 60_000)) * time.Millisecond)
	if deadline, has := ctx.Deadline(); has && deadline.Add(-time.Second).Before(end) {
		end = deadline.Add(-time.Second)
	}
	for ; ; time.Sleep(drainPause) {
		before := r.Broker.Jobs.Activity()
		if err := r.Broker.CatchUp(); err != nil {
			return nil, err
		}
		busy, err := r.Broker.Inspect.Busy(ctx, r.Tenant, body.Queues)
		isEmpty := len(busy) == 0 && r.Broker.Jobs.Activity() == before
		if err != nil || isEmpty || time.Now().After(end) || r.Server.Closing.Load() {
			return &drained{Empty: isEmpty, Busy: busy}, err
		}
	}
}
