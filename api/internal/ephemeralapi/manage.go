package ephemeralapi

import (
	"context"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
)

type ephemeralConfigureBody struct {
	Queue   string           `json:"queue" body:"required"`
	Options ephemeralOptions `json:"options,omitempty" body:"null"`
}

type ephemeralConfigured struct {
	Queue    string           `json:"queue"`
	Options  ephemeralOptions `json:"options"` // as they were sent
	Declared bool             `json:"declared"`
}

var _ = Routes.Add("POST /api/v1/ephemeral/configure", httpx.ReadWrite, httpx.ByHandler,
	httpx.Answer("configure", configure).Reading(ephemeralConfigureBody{}), httpx.Awaits,
	httpx.Audit{Action: "ephemeral.configure", Details: "queue"})

func configure(ctx context.Context, r *httpx.Request) (*ephemeralConfigured, error) {
	var body ephemeralConfigureBody
	if err := decode(r, &body, &body.Queue); err != nil {
		return nil, err
	}
	r.AuditDetails = map[string]any{"options": body.Options}
	r.Ctx.SetStatusCode(fasthttp.StatusCreated)
	err := broker.EphemeralOf(r.Broker).Configure(ctx, r.Tenant, body.Queue, body.Options.forBroker())
	return &ephemeralConfigured{body.Queue, body.Options, true}, err
}

type ephemeralResetBody struct {
	Queue string `json:"queue" body:"required"`
}

var _ = Routes.Add("POST /api/v1/ephemeral/reset", httpx.ReadWrite, httpx.ByHandler,
	httpx.Answer("reset", reset).Reading(ephemeralResetBody{}), httpx.Strict,
	httpx.Audit{Action: "ephemeral.reset", Details: "queue dropped", Effect: "dropped"})

func reset(_ context.Context, r *httpx.Request) (*wire.EphemeralReset, error) {
	var body ephemeralResetBody
	if err := decode(r, &body, &body.Queue); err != nil {
		return nil, err
	}
	dropped, err := broker.EphemeralOf(r.Broker).Reset(r.Tenant, body.Queue)
	return &wire.EphemeralReset{Queue: body.Queue, Dropped: dropped}, err
}

var _ = Routes.Add("DELETE /api/v1/ephemeral/queue/:queue", httpx.ReadWrite, httpx.ByPath,
	httpx.Answer("delete", deleteQueue), httpx.Strict|httpx.Awaits,
	httpx.Audit{Action: "ephemeral.delete", Details: "declared", Effect: "deleted"})

func deleteQueue(ctx context.Context, r *httpx.Request) (*wire.EphemeralDeleted, error) {
	queue := r.Param("queue")
	deleted, declared, err := broker.EphemeralOf(r.Broker).Delete(ctx, r.Tenant, queue)
	r.Unchanged = err == nil && !declared && !r.ByOperator() // an application that deletes its inbox (E21)
	return &wire.EphemeralDeleted{Queue: queue, Deleted: deleted, Declared: declared}, err
}

var _ = Routes.Add("GET /api/v1/system/ephemeral", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("switch", getSwitch), httpx.Awaits)

func getSwitch(ctx context.Context, r *httpx.Request) (*wire.EphemeralSwitch, error) {
	enabled, err := broker.EphemeralOf(r.Broker).Enabled(), r.Broker.Confirm(ctx)
	return &wire.EphemeralSwitch{Enabled: enabled}, err
}

var _ = Routes.Add("POST /api/v1/system/ephemeral", httpx.AdminOnly, httpx.BrokerWide,
	httpx.AnswerBody("switch", setSwitch), httpx.Awaits, httpx.Audit{Action: "maintenance.ephemeral", Details: "enabled"})

func setSwitch(ctx context.Context, r *httpx.Request, body *wire.EphemeralSwitchBody) (*wire.EphemeralSwitch, error) {
	return &wire.EphemeralSwitch{Enabled: body.Enabled}, broker.EphemeralOf(r.Broker).SetEnabled(ctx, body.Enabled)
}
