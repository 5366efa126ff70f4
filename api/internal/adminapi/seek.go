package adminapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

// SeekRequest is the body of a seek on a queue. Its handler decodes a partitionSeekRequest nevertheless, so
// that the broker can say why an offset is refused.
type SeekRequest struct {
	ToEnd       bool     `json:"toEnd,omitempty"`
	ToBeginning bool     `json:"toBeginning,omitempty"`
	At          seekTime `json:"timestamp,omitempty" schema:"string"`
	OnlyBack    bool     `json:"onlyBack,omitempty"`
	DryRun      bool     `json:"dryRun,omitempty"`
}

type partitionSeekRequest struct {
	SeekRequest
	Offset *int64 `json:"offset,omitempty"`
}

// seekTime keeps the text of a time, because the response repeats it.
type seekTime struct {
	time httpx.Time
	text *string
}

func (t *seekTime) Decode(f httpx.Field) error {
	t.text = new(httpx.ScalarText(f.Value))
	return t.time.Decode(f)
}

const NoSeekTarget = "Must specify toEnd=true or a timestamp"

// seek checks that the body has exactly one target, and moves the group on one partition or on all.
func (b *partitionSeekRequest) seek(ctx context.Context, r *httpx.Request, on *string) (admin.SeekResult, error) {
	timed, others := b.At.text != nil, b.ToBeginning || b.Offset != nil
	switch {
	case b.ToEnd && timed:
		return admin.SeekResult{}, httpx.Invalid(NoSeekTarget + ", not both")
	case others && (b.ToEnd || timed) || b.ToBeginning && b.Offset != nil:
		return admin.SeekResult{}, httpx.Invalid("a seek takes only one of toEnd, toBeginning, timestamp and offset")
	case !b.ToEnd && !timed && !others:
		return admin.SeekResult{}, httpx.Invalid(NoSeekTarget)
	}
	to := admin.SeekTarget{
		ToEnd: b.ToEnd, ToBeginning: b.ToBeginning, At: int64(b.At.time), Offset: (*queend.Offset)(b.Offset),
	}
	condition := conditionOf(r)
	res, err := r.Broker.Admin.Seek(ctx, admin.SeekRequest{
		Tenant: r.Tenant, Group: groupParam(r), Queue: r.Param("queue"), Partition: on, To: to, DryRun: b.DryRun,
		OnlyBack: b.OnlyBack, If: condition,
	})
	if err == nil && b.DryRun {
		showTag(r, condition)
	}
	return res, err
}

// namesTarget reports whether a body may have a member other than dryRun, even a null one.
func namesTarget(body []byte) bool {
	var members map[string]json.RawMessage
	err := json.Unmarshal(body, &members)
	delete(members, "dryRun")
	return len(members) > 0 || err != nil && len(bytes.TrimSpace(body)) > 0
}

func (b *SeekRequest) effect(res admin.SeekResult) wire.SeekEffect {
	return wire.SeekEffect{
		GroupCreated: res.GroupCreated, Repeated: res.Repeated, Skipped: res.Skipped, DryRun: b.DryRun,
	}
}

// NoQueueToSeek is the 404 for a seek on a queue that is missing or has no partitions.
type NoQueueToSeek struct {
	Success    bool   `json:"success"`
	Error      string `json:"error"`
	Group      string `json:"consumerGroup"`
	Queue      string `json:"queueName"`
	Partitions int    `json:"partitionsUpdated"`
}

var seekAudit = httpx.Audit{
	Action:  "group.seek",
	Details: "seekToEnd toBeginning timestamp offset onlyBack partitionsUpdated repeated skipped groupCreated dryRun",
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/seek", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("seek", seekQueue), httpx.Strict, seekAudit)

func seekQueue(ctx context.Context, r *httpx.Request, body *partitionSeekRequest) (*wire.QueueSought, error) {
	group, queue := groupParam(r), r.Param("queue")
	res, err := body.seek(ctx, r, nil)
	switch {
	case err != nil:
		return nil, err
	case res.Partitions == 0:
		const text = "Queue not found or has no partitions"
		return nil, r.Fail(fasthttp.StatusNotFound, NoQueueToSeek{false, text, group, queue, 0})
	}
	return &wire.QueueSought{
		Success: true, Group: group, Queue: queue, ToEnd: body.ToEnd, Timestamp: body.At.text,
		PartitionsUpdated: res.Partitions, SeekEffect: body.effect(res),
	}, nil
}

// NoPartitionToSeek is the 404 for a seek on an unknown partition.
type NoPartitionToSeek struct {
	Success bool   `json:"success"`
	Error   string `json:"error"`
}

type partitionSought struct {
	Success   bool    `json:"success"`
	Group     string  `json:"consumerGroup"`
	Queue     string  `json:"queueName"`
	Partition string  `json:"partitionName"`
	ToEnd     bool    `json:"seekToEnd"`
	Timestamp *string `json:"targetTimestamp"`
	Updated   bool    `json:"updated"`
	wire.SeekEffect
}

var _ = Routes.Add("POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek", httpx.ReadWrite,
	httpx.ByPath, httpx.AnswerBody("seek", seekPartition), httpx.Strict|httpx.OptionalBody, seekAudit)

// seekPartition seeks to the end if the body has no target. A null target does not, because it is usually a date
// that the client failed to format.
func seekPartition(ctx context.Context, r *httpx.Request, body *partitionSeekRequest) (*partitionSought, error) {
	body.ToEnd = body.ToEnd || !namesTarget(r.JSONBody())
	group, queue, partition := groupParam(r), r.Param("queue"), cmp.Or(r.Param("partition"), state.DefaultPartition)
	res, err := body.seek(ctx, r, &partition)
	switch {
	case err != nil:
		return nil, err
	case res.Partitions == 0:
		return nil, r.Fail(fasthttp.StatusNotFound, NoPartitionToSeek{false, "Partition not found"})
	}
	return &partitionSought{
		true, group, queue, partition, body.ToEnd, body.At.text, !body.DryRun, body.effect(res),
	}, nil
}
