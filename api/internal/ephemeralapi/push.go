package ephemeralapi

import (
	"encoding/json"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/ephemeral"
)

type ephemeralPushBody struct {
	Queue     string                            `json:"queue" body:"required"`
	Partition optionalName                      `json:"partition,omitempty"`
	Messages  httpx.List[ephemeralItem, []byte] `json:"messages" body:"required" max:"10000"`
}

type ephemeralItem struct {
	Payload json.RawMessage `json:"payload" body:"required null"`
}

func (m ephemeralItem) Check() ([]byte, error) { return m.Payload, nil }

var _ = Routes.Add("POST /api/v1/ephemeral/push", httpx.WriteOnly, httpx.ByHandler,
	httpx.Plain(push).Reading(ephemeralPushBody{}), traffic)

func push(r *httpx.Request) {
	var body ephemeralPushBody
	err := decode(r, &body, &body.Queue)
	if err == nil {
		err = broker.EphemeralOf(r.Broker).Push(r.Server.Statements.For(r), &ephemeral.PushRequest{
			Tenant: r.Tenant, Queue: body.Queue, Partition: string(body.Partition), Payloads: body.Messages,
		})
	}
	if err != nil {
		r.Refuse(err, "push")
		return
	}
	r.WriteJSON(fasthttp.StatusCreated, func(dst []byte) []byte {
		return append(strconv.AppendInt(append(dst, `{"pushed":`...), int64(len(body.Messages)), 10), '}')
	})
}
