package admin

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// seekBody is the decoded target of a seek.
type seekBody struct {
	broker.SeekTarget
	timestamp *string // as sent
	dryRun    bool
}

const NoSeekTarget = "Must specify toEnd=true or a timestamp"

// readSeek reads the body of a seek. With endByDefault, a body without a target seeks to the end. A
// null target does not, because it is usually a date that the client failed to format. ok is false
// if readSeek has written an error response.
func readSeek(r *httpx.Request, endByDefault bool) (seek seekBody, ok bool) {
	requested := false
	ok = r.ReadExactBody(endByDefault, []string{"toEnd", "toBeginning", "timestamp", "offset", "dryRun"}, func(key string, v jsonscan.Value) error {
		requested = requested || key != "dryRun"
		return seek.member(key, v)
	})
	seek.ToEnd = seek.ToEnd || !requested && endByDefault
	others := seek.ToBeginning || seek.Offset != nil
	switch timed := seek.timestamp != nil; {
	case !ok:
	case seek.ToEnd && timed:
		r.BadRequest(NoSeekTarget + ", not both")
	case others && (seek.ToEnd || timed) || seek.ToBeginning && seek.Offset != nil:
		r.BadRequest("a seek takes only one of toEnd, toBeginning, timestamp and offset")
	case !seek.ToEnd && !timed && !others:
		r.BadRequest(NoSeekTarget)
	default:
		return seek, true
	}
	return seek, false
}

func (seek *seekBody) member(key string, v jsonscan.Value) error {
	switch {
	case v.Kind == jsonscan.Null:
		return nil
	case key == "dryRun":
		return httpx.ReadBool(key, v, &seek.dryRun)
	case key == "toEnd":
		return httpx.ReadBool(key, v, &seek.ToEnd)
	case key == "toBeginning":
		return httpx.ReadBool(key, v, &seek.ToBeginning)
	case key == "offset":
		seek.Offset = new(queend.Offset)
		return httpx.ReadInt(key, v, (*int64)(seek.Offset))
	}
	seek.timestamp = new(httpx.ScalarText(v))
	return httpx.ReadTime(key, v, &seek.At)
}

// SeekEffect is the part that both responses to a seek have.
type SeekEffect struct {
	Created  bool  `json:"groupCreated,omitempty"` // true often means that the name is mistyped
	Repeated int64 `json:"repeated"`
	Skipped  int64 `json:"skipped"`
	DryRun   bool  `json:"dryRun"`
}

func (seek *seekBody) effect(res broker.SeekResult) SeekEffect {
	return SeekEffect{res.GroupCreated, res.Repeated, res.Skipped, seek.dryRun}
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
	SeekEffect
}

var seekAudit = httpx.Audit{
	Action:  "group.seek",
	Details: "seekToEnd toBeginning timestamp offset partitionsUpdated repeated skipped groupCreated dryRun",
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/seek", httpx.ReadWrite, httpx.ByPath,
	httpx.Plain(seekQueue), seekAudit)

func seekQueue(r *httpx.Request) {
	seek, ok := readSeek(r, false)
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group, queue := groupParam(r), r.Param("queue")
	res, err := r.Broker.Seek(ctx, broker.SeekRequest{Tenant: r.Tenant, Group: group, Queue: queue, To: seek.SeekTarget, DryRun: seek.dryRun})
	switch {
	case err != nil:
		r.Refuse(err, "seek")
	case res.Partitions == 0:
		r.Respond(fasthttp.StatusNotFound, NoQueueToSeek{false, "Queue not found or has no partitions", group, queue, 0})
	default:
		r.Respond(fasthttp.StatusOK, QueueSought{true, group, queue, seek.ToEnd, seek.timestamp, res.Partitions, seek.effect(res)})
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
	SeekEffect
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek", httpx.ReadWrite,
	httpx.ByPath, httpx.Plain(seekPartition), seekAudit)

func seekPartition(r *httpx.Request) {
	seek, ok := readSeek(r, true)
	if !ok {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	group, queue, partition := groupParam(r), r.Param("queue"), cmp.Or(r.Param("partition"), broker.DefaultPartition)
	res, err := r.Broker.Seek(ctx, broker.SeekRequest{Tenant: r.Tenant, Group: group, Queue: queue, Partition: &partition, To: seek.SeekTarget, DryRun: seek.dryRun})
	switch {
	case err != nil:
		r.Refuse(err, "seek")
	case res.Partitions == 0:
		r.Respond(fasthttp.StatusNotFound, NoPartitionToSeek{false, "Partition not found"})
	default:
		r.Respond(fasthttp.StatusOK, PartitionSought{true, group, queue, partition, seek.ToEnd, seek.timestamp, !seek.dryRun, seek.effect(res)})
	}
}
