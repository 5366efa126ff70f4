package api

import (
	"strings"

	"github.com/valyala/fasthttp"

	"queend/api/jsonscan"
	"queend/broker"
)

// subscriptionSet is the answer of POST …/:group/subscription.
type subscriptionSet struct {
	Success bool   `json:"success"`
	Group   string `json:"consumerGroup"`
	At      string `json:"newTimestamp"`
	Rows    int    `json:"rowsUpdated"`
}

// setSubscription answers POST /api/v1/consumer-groups/:group/subscription.
func setSubscription(r *request) {
	text := ""
	ok := r.readExactBody(true, []string{"subscriptionTimestamp"}, func(_ string, v jsonscan.Value) error {
		if v.Kind != jsonscan.Null {
			text = scalarText(v)
		}
		return nil
	})
	if !ok {
		return
	}
	if strings.TrimSpace(text) == "" {
		r.badRequest("subscriptionTimestamp is required")
		return
	}
	at, ok := broker.ParseTime(text)
	if !ok {
		r.badRequest("subscriptionTimestamp is " + notATime)
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	group := groupParam(r)
	rows, err := r.broker.SetSubscription(ctx, r.tenant, group, at)
	if err != nil {
		r.refuse(err, "subscription")
		return
	}
	r.respond(fasthttp.StatusOK, subscriptionSet{true, group, text, rows})
}

// seekBody is where a seek goes, as sent.
type seekBody struct {
	broker.SeekTarget
	timestamp *string // as sent
}

const noSeekTarget = "Must specify toEnd=true or a timestamp"

// readSeek reads the body of a seek; one without members means the end where
// endByDefault is set. A member that is null does not: it is usually a date that the
// client could not format. False when it has answered with a refusal.
func readSeek(r *request, endByDefault bool) (seek seekBody, ok bool) {
	requested := false
	ok = r.readExactBody(endByDefault, []string{"toEnd", "timestamp"}, func(key string, v jsonscan.Value) error {
		requested = true
		switch {
		case v.Kind == jsonscan.Null:
			return nil
		case key == "toEnd":
			return readBool(key, v, &seek.ToEnd)
		}
		seek.timestamp = new(scalarText(v))
		return readTime(key, v, &seek.At)
	})
	seek.ToEnd = seek.ToEnd || !requested && endByDefault
	switch {
	case !ok:
	case seek.ToEnd && seek.timestamp != nil:
		r.badRequest(noSeekTarget + ", not both")
	case !seek.ToEnd && seek.timestamp == nil:
		r.badRequest(noSeekTarget)
	default:
		return seek, true
	}
	return seek, false
}

// noQueueToSeek says that a seek found no partition.
type noQueueToSeek struct {
	Success    bool   `json:"success"`
	Error      string `json:"error"`
	Group      string `json:"consumerGroup"`
	Queue      string `json:"queueName"`
	Partitions int    `json:"partitionsUpdated"`
}

// queueSought is the answer of a seek on a queue.
type queueSought struct {
	Success    bool    `json:"success"`
	Group      string  `json:"consumerGroup"`
	Queue      string  `json:"queueName"`
	ToEnd      bool    `json:"seekToEnd"`
	Timestamp  *string `json:"targetTimestamp"`
	Partitions int     `json:"partitionsUpdated"`
	Created    bool    `json:"groupCreated,omitempty"` // true often means that the name is mistyped
}

// seekQueue answers POST /api/v1/consumer-groups/:group/queues/:queue/seek.
func seekQueue(r *request) {
	seek, ok := readSeek(r, false)
	if !ok {
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	group, queue := groupParam(r), r.param("queue")
	res, err := r.broker.Seek(ctx, broker.SeekRequest{Tenant: r.tenant, Group: group, Queue: queue, To: seek.SeekTarget})
	switch {
	case err != nil:
		r.refuse(err, "seek")
	case res.Partitions == 0:
		r.respond(fasthttp.StatusNotFound, noQueueToSeek{false, "Queue not found or has no partitions", group, queue, 0})
	default:
		r.respond(fasthttp.StatusOK, queueSought{true, group, queue, seek.ToEnd, seek.timestamp, res.Partitions, res.GroupCreated})
	}
}

// noPartitionToSeek says that a seek did not find its partition.
type noPartitionToSeek struct {
	Success bool   `json:"success"`
	Error   string `json:"error"`
}

// partitionSought is the answer of a seek on a partition.
type partitionSought struct {
	Success   bool    `json:"success"`
	Group     string  `json:"consumerGroup"`
	Queue     string  `json:"queueName"`
	Partition string  `json:"partitionName"`
	ToEnd     bool    `json:"seekToEnd"`
	Timestamp *string `json:"targetTimestamp"`
	Updated   bool    `json:"updated"`
	Created   bool    `json:"groupCreated,omitempty"`
}

// seekPartition answers POST …/queues/:queue/partitions/:partition/seek.
func seekPartition(r *request) {
	seek, ok := readSeek(r, true)
	if !ok {
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	group, queue, partition := groupParam(r), r.param("queue"), r.param("partition")
	if partition == "" {
		partition = broker.DefaultPartition
	}
	res, err := r.broker.Seek(ctx, broker.SeekRequest{Tenant: r.tenant, Group: group, Queue: queue, Partition: &partition, To: seek.SeekTarget})
	switch {
	case err != nil:
		r.refuse(err, "seek")
	case res.Partitions == 0:
		r.respond(fasthttp.StatusNotFound, noPartitionToSeek{false, "Partition not found"})
	default:
		r.respond(fasthttp.StatusOK, partitionSought{true, group, queue, partition, seek.ToEnd, seek.timestamp, true, res.GroupCreated})
	}
}

// deleteGroup answers DELETE /api/v1/consumer-groups/:group.
func deleteGroup(r *request) { deleteGroupOn(r, nil) }

// deleteGroupOnQueue answers DELETE …/:group/queues/:queue.
func deleteGroupOnQueue(r *request) {
	queue := r.param("queue")
	deleteGroupOn(r, &queue)
}

// groupDeleted says what of a group is gone.
type groupDeleted struct {
	Success    bool    `json:"success"`
	Group      string  `json:"consumerGroup"`
	Queue      *string `json:"queueName,omitempty"`
	Partitions int     `json:"deletedPartitions"`
	Metadata   bool    `json:"metadataDeleted"`
}

func deleteGroupOn(r *request, queue *string) {
	metadata := r.query.flag("deleteMetadata", true)
	if !r.takesOnly("deleteMetadata") {
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	group := groupParam(r)
	n, err := r.broker.DeleteGroup(ctx, r.tenant, group, queue, metadata)
	if err != nil {
		r.refuse(err, "delete")
		return
	}
	r.respond(fasthttp.StatusOK, groupDeleted{true, group, queue, n, metadata})
}
