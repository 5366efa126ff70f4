package admin

import (
	"strings"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// SubscriptionSet is the response to POST …/:group/subscription.
type SubscriptionSet struct {
	Success bool   `json:"success"`
	Group   string `json:"consumerGroup"`
	At      string `json:"newTimestamp"`
	Rows    int    `json:"rowsUpdated"`
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/subscription", httpx.ReadWrite, httpx.Filtered,
	httpx.Plain(setSubscription),
	httpx.Audit{Action: "group.subscription", Details: "subscriptionTimestamp rowsUpdated", Effect: "rowsUpdated"})

func setSubscription(r *httpx.Request) {
	text := ""
	ok := r.ReadExactBody(true, []string{"subscriptionTimestamp"}, func(_ string, v jsonscan.Value) error {
		if v.Kind != jsonscan.Null {
			text = httpx.ScalarText(v)
		}
		return nil
	})
	if !ok {
		return
	}
	if strings.TrimSpace(text) == "" {
		r.BadRequest("subscriptionTimestamp is required")
		return
	}
	at, ok := broker.ParseTime(text)
	if !ok {
		r.BadRequest("subscriptionTimestamp is " + httpx.NotATime)
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group := groupParam(r)
	rows, err := r.Broker.SetSubscription(ctx, r.Tenant, group, at)
	if err != nil {
		r.Refuse(err, "subscription")
		return
	}
	r.Respond(fasthttp.StatusOK, SubscriptionSet{true, group, text, rows})
}

var deleteGroupAudit = httpx.Audit{Action: "group.delete", Details: "deletedPartitions metadataDeleted"}

var _ = Routes.Add("DELETE /api/v1/consumer-groups/:group", httpx.AdminOnly, httpx.Filtered, httpx.Plain(deleteGroup),
	httpx.Params("deleteMetadata:boolean"), deleteGroupAudit)

func deleteGroup(r *httpx.Request) { deleteGroupOn(r, nil) }

var _ = Routes.Add("DELETE /api/v1/consumer-groups/:group/queues/:queue", httpx.AdminOnly, httpx.ByPath,
	httpx.Plain(deleteGroupOnQueue), httpx.Params("deleteMetadata:boolean"), deleteGroupAudit)

func deleteGroupOnQueue(r *httpx.Request) {
	queue := r.Param("queue")
	deleteGroupOn(r, &queue)
}

// GroupDeleted is the response to the deletion of a group.
type GroupDeleted struct {
	Success    bool    `json:"success"`
	Group      string  `json:"consumerGroup"`
	Queue      *string `json:"queueName,omitempty"`
	Partitions int     `json:"deletedPartitions"`
	Metadata   bool    `json:"metadataDeleted"`
}

func deleteGroupOn(r *httpx.Request, queue *string) {
	metadata := r.Query.Flag("deleteMetadata", true)
	if !r.TakesOnly() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group := groupParam(r)
	n, existed, err := r.Broker.RemoveGroup(ctx, r.Tenant, group, queue, metadata)
	if err != nil {
		r.Refuse(err, "delete")
		return
	}
	r.Unchanged = !existed
	r.Respond(fasthttp.StatusOK, GroupDeleted{true, group, queue, n, metadata})
}
