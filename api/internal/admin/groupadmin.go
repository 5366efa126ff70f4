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

// SetSubscription handles POST /api/v1/consumer-groups/:group/subscription.
func SetSubscription(r *httpx.Request) {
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

// seekBody is the decoded target of a seek.
type seekBody struct {
	broker.SeekTarget
	timestamp *string // as sent
}

const NoSeekTarget = "Must specify toEnd=true or a timestamp"

// readSeek reads the body of a seek. With endByDefault, a body without members seeks to the end. A
// null member does not, because it is usually a date that the client failed to format. ok is false
// if readSeek has written an error response.
func readSeek(r *httpx.Request, endByDefault bool) (seek seekBody, ok bool) {
	requested := false
	ok = r.ReadExactBody(endByDefault, []string{"toEnd", "timestamp"}, func(key string, v jsonscan.Value) error {
		requested = true
		switch {
		case v.Kind == jsonscan.Null:
			return nil
		case key == "toEnd":
			return httpx.ReadBool(key, v, &seek.ToEnd)
		}
		seek.timestamp = new(httpx.ScalarText(v))
		return httpx.ReadTime(key, v, &seek.At)
	})
	seek.ToEnd = seek.ToEnd || !requested && endByDefault
	switch {
	case !ok:
	case seek.ToEnd && seek.timestamp != nil:
		r.BadRequest(NoSeekTarget + ", not both")
	case !seek.ToEnd && seek.timestamp == nil:
		r.BadRequest(NoSeekTarget)
	default:
		return seek, true
	}
	return seek, false
}

// NoQueueToSeek is the 404 for a seek on a queue that is missing or has no partitions.
type NoQueueToSeek struct {
	Success    bool   `json:"success"`
	Error      string `json:"error"`
	Group      string `json:"consumerGroup"`
	Queue      string `json:"queueName"`
	Partitions int    `json:"partitionsUpdated"`
}

// QueueSought is the response to a seek on a queue.
type QueueSought struct {
	Success    bool    `json:"success"`
	Group      string  `json:"consumerGroup"`
	Queue      string  `json:"queueName"`
	ToEnd      bool    `json:"seekToEnd"`
	Timestamp  *string `json:"targetTimestamp"`
	Partitions int     `json:"partitionsUpdated"`
	Created    bool    `json:"groupCreated,omitempty"` // true often means that the name is mistyped
}

// SeekQueue handles POST /api/v1/consumer-groups/:group/queues/:queue/seek.
func SeekQueue(r *httpx.Request) {
	seek, ok := readSeek(r, false)
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group, queue := groupParam(r), r.Param("queue")
	res, err := r.Broker.Seek(ctx, broker.SeekRequest{Tenant: r.Tenant, Group: group, Queue: queue, To: seek.SeekTarget})
	switch {
	case err != nil:
		r.Refuse(err, "seek")
	case res.Partitions == 0:
		r.Respond(fasthttp.StatusNotFound, NoQueueToSeek{false, "Queue not found or has no partitions", group, queue, 0})
	default:
		r.Respond(fasthttp.StatusOK, QueueSought{true, group, queue, seek.ToEnd, seek.timestamp, res.Partitions, res.GroupCreated})
	}
}

// NoPartitionToSeek is the 404 for a seek on an unknown partition.
type NoPartitionToSeek struct {
	Success bool   `json:"success"`
	Error   string `json:"error"`
}

// PartitionSought is the response to a seek on a partition.
type PartitionSought struct {
	Success   bool    `json:"success"`
	Group     string  `json:"consumerGroup"`
	Queue     string  `json:"queueName"`
	Partition string  `json:"partitionName"`
	ToEnd     bool    `json:"seekToEnd"`
	Timestamp *string `json:"targetTimestamp"`
	Updated   bool    `json:"updated"`
	Created   bool    `json:"groupCreated,omitempty"`
}

// SeekPartition handles POST …/queues/:queue/partitions/:partition/seek.
func SeekPartition(r *httpx.Request) {
	seek, ok := readSeek(r, true)
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group, queue, partition := groupParam(r), r.Param("queue"), r.Param("partition")
	if partition == "" {
		partition = broker.DefaultPartition
	}
	res, err := r.Broker.Seek(ctx, broker.SeekRequest{Tenant: r.Tenant, Group: group, Queue: queue, Partition: &partition, To: seek.SeekTarget})
	switch {
	case err != nil:
		r.Refuse(err, "seek")
	case res.Partitions == 0:
		r.Respond(fasthttp.StatusNotFound, NoPartitionToSeek{false, "Partition not found"})
	default:
		r.Respond(fasthttp.StatusOK, PartitionSought{true, group, queue, partition, seek.ToEnd, seek.timestamp, true, res.GroupCreated})
	}
}

// DeleteGroup handles DELETE /api/v1/consumer-groups/:group.
func DeleteGroup(r *httpx.Request) { deleteGroupOn(r, nil) }

// DeleteGroupOnQueue handles DELETE …/:group/queues/:queue.
func DeleteGroupOnQueue(r *httpx.Request) {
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
	if !r.TakesOnly("deleteMetadata") {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group := groupParam(r)
	n, err := r.Broker.DeleteGroup(ctx, r.Tenant, group, queue, metadata)
	if err != nil {
		r.Refuse(err, "delete")
		return
	}
	r.Respond(fasthttp.StatusOK, GroupDeleted{true, group, queue, n, metadata})
}
