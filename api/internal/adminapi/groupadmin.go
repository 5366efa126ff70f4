package adminapi

import (
	"context"
	"strings"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/queue/consume"
)

// subscriptionSet has At and Rows for a new start, and Queue and Where for a new filter.
type subscriptionSet struct {
	Success bool    `json:"success"`
	Group   string  `json:"consumerGroup"`
	At      string  `json:"newTimestamp,omitempty"`
	Rows    *int    `json:"rowsUpdated,omitempty"`
	Queue   *string `json:"queueName,omitempty"`
	Where   string  `json:"where,omitempty"`
}

type subscriptionBody struct {
	At    jsonscan.Value `json:"subscriptionTimestamp,omitempty" schema:"string"`
	Queue *string        `json:"queue,omitempty"`
	Where filterText     `json:"where,omitempty" schema:"any"`
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/subscription", httpx.ReadWrite, httpx.Filtered,
	httpx.AnswerBody("subscription", setSubscription), httpx.Strict|httpx.OptionalBody,
	httpx.Audit{Action: "group.subscription", Details: "subscriptionTimestamp rowsUpdated queue", Effect: "rowsUpdated"})

func setSubscription(ctx context.Context, r *httpx.Request, body *subscriptionBody) (*subscriptionSet, error) {
	if body.Queue != nil || body.Where != "" {
		return setFilter(ctx, r, body)
	}
	text := httpx.ScalarText(body.At)
	if strings.TrimSpace(text) == "" {
		return nil, httpx.Invalid("subscriptionTimestamp is required")
	}
	at, ok := consume.ParseTime(text)
	if !ok {
		return nil, httpx.Invalid("subscriptionTimestamp is " + httpx.NotATime)
	}
	group := groupParam(r)
	rows, err := r.Broker.Admin.SetSubscription(ctx, r.Tenant, group, at)
	return &subscriptionSet{Success: true, Group: group, At: text, Rows: &rows}, err
}

var deleteGroupAudit = httpx.Audit{Action: "group.delete", Details: "deletedPartitions metadataDeleted"}

var _ = Routes.Add("DELETE /api/v1/consumer-groups/:group", httpx.AdminOnly, httpx.Filtered,
	httpx.Answer("delete", deleteGroup), httpx.Params("deleteMetadata:boolean"), deleteGroupAudit)
var _ = Routes.Add("DELETE /api/v1/consumer-groups/:group/queues/:queue", httpx.AdminOnly, httpx.ByPath,
	httpx.Answer("delete", deleteGroup), httpx.Params("deleteMetadata:boolean"), deleteGroupAudit)

func deleteGroup(ctx context.Context, r *httpx.Request) (*wire.GroupDeleted, error) {
	metadata := r.Query.Flag("deleteMetadata", true)
	if err := r.TakesOnly(); err != nil {
		return nil, err
	}
	group, queue := groupParam(r), r.OptionalParam("queue")
	n, existed, err := r.Broker.Admin.DeleteGroup(ctx, r.Tenant, group, queue, metadata)
	if err != nil {
		return nil, err
	}
	r.Unchanged = !existed
	return &wire.GroupDeleted{Success: true, Group: group, Queue: queue, Partitions: n, Metadata: metadata}, nil
}
