package adminapi

import (
	"context"
	"errors"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/internal/engine"
	"queend/internal/queue/admin"
)

// filterText is a filter in a body: a string in either form, or the list form itself. The broker parses it.
type filterText string

func (t *filterText) Decode(f httpx.Field) error {
	*t = filterText(httpx.ScalarText(f.Value))
	return nil
}

// NoFilterToReplace is the response for a group that has no filter on the queue.
type NoFilterToReplace struct {
	Success bool   `json:"success"`
	Error   string `json:"error"`
	Code    string `json:"code"`
}

// shownFilter is empty if the group has no filter.
type shownFilter struct {
	Where string `json:"where,omitempty"`
}

var _ = Routes.Add("GET /api/v1/consumer-groups/:group/queues/:queue/filter", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("subscription", getFilter), httpx.Strict)

func getFilter(ctx context.Context, r *httpx.Request) (*shownFilter, error) {
	at := admin.FilterTarget{Tenant: r.Tenant, Queue: r.Param("queue"), Group: groupParam(r), If: new(admin.Condition)}
	text, err := r.Broker.Admin.Filter(ctx, at)
	showTag(r, at.If)
	return &shownFilter{Where: text}, err
}

// setFilter serves the form of the subscription route that replaces a filter (G4).
func setFilter(ctx context.Context, r *httpx.Request, body *subscriptionBody) (*subscriptionSet, error) {
	switch {
	case len(body.At.Raw) > 0:
		return nil, httpx.Invalid("send subscriptionTimestamp, which applies to all queues, or queue and where, not both")
	case body.Queue == nil:
		return nil, httpx.Invalid("where needs a queue")
	case !r.MayUse(*body.Queue):
		return nil, httpx.ErrResponded
	}
	if err := httpx.CheckFilter(string(body.Where), *body.Queue); err != nil {
		return nil, err
	}
	group := groupParam(r)
	r.AuditDetails = map[string]any{"where": httpx.ShortDetail(string(body.Where))}
	at := admin.FilterTarget{Tenant: r.Tenant, Queue: *body.Queue, Group: group, If: conditionOf(r)}
	err := r.Broker.Admin.SetFilter(ctx, at, string(body.Where))
	if refusal, ok := errors.AsType[*engine.Refusal](err); ok && refusal.Code == engine.CodeNotFound {
		r.Code = string(refusal.Code)
		return nil, r.Fail(fasthttp.StatusNotFound, NoFilterToReplace{Error: refusal.Text, Code: r.Code})
	}
	return &subscriptionSet{Success: true, Group: group, Queue: body.Queue, Where: "set"}, err
}
