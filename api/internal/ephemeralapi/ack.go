package ephemeralapi

import (
	"encoding/json"
	"fmt"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/ephemeral"
)

type ephemeralAckBody struct {
	Queue string                                  `json:"queue" body:"required"`
	Group optionalName                            `json:"group,omitempty"`
	Acks  httpx.List[ephemeralAck, ephemeral.Ack] `json:"acks" body:"required" max:"10000"`
}

type ephemeralAck struct {
	ID     httpx.Text      `json:"id" body:"required"`
	Status *httpx.Text     `json:"status,omitempty"`
	Error  json.RawMessage `json:"error,omitempty"` // not stored (E9)
}

func (a ephemeralAck) Check() (ephemeral.Ack, error) {
	ack := ephemeral.Ack{ID: string(a.ID)}
	if a.Status == nil {
		if httpx.ReportsError(a.Error) {
			return ack, httpx.ErrErrorWithoutStatus
		}
		return ack, nil
	}
	switch *a.Status {
	case "completed":
	case "failed", "retry", "dlq":
		ack.Failed = true
	default:
		return ack, fmt.Errorf("status %.64q is not known: use completed or failed", string(*a.Status))
	}
	return ack, nil
}

var _ = Routes.Add("POST /api/v1/ephemeral/ack", httpx.ReadWrite, httpx.ByHandler,
	httpx.Plain(ack).Reading(ephemeralAckBody{}), traffic)

func ack(r *httpx.Request) {
	var body ephemeralAckBody
	if err := decode(r, &body, &body.Queue); err != nil {
		r.Refuse(err, "ack")
		return
	}
	outcomes, err := broker.EphemeralOf(r.Broker).Ack(r.Server.Statements.For(r), &ephemeral.AckRequest{
		Tenant: r.Tenant, Queue: body.Queue, Group: string(body.Group), Acks: body.Acks,
	})
	if err != nil {
		r.Refuse(err, "ack")
		return
	}
	r.WriteJSON(fasthttp.StatusOK, func(dst []byte) []byte {
		dst = httpx.AppendList(append(dst, `{"results":`...), len(outcomes), func(dst []byte, i int) []byte {
			dst = httpx.AppendString(append(dst, `{"id":`...), body.Acks[i].ID)
			return append(httpx.AppendText(dst, "outcome", string(outcomes[i])), '}')
		})
		return append(dst, '}')
	})
}
