package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
)

// jobOptions are the options that queend queue configure -jobs sets.
const jobOptions = `{"delivery":"parallel","retryScope":"message","retryLimit":10,"maxDeliveries":5,` +
	`"redeliveryDelayMs":1000,"redeliveryDelayMaxMs":300000,"redeliveryJitterPercent":25}`

// PopPath is the start of a pop of the measured consumers.
const PopPath = "/api/v1/pop/queue/" + Queue + "?consumerGroup=" + loadGroup + "&subscriptionMode=all"

func (q *Queend) Producer(ctx context.Context, batch int) (load.Producer, error) {
	if !q.shape.Jobs {
		return q.pusherHTTP.Producer(ctx, batch)
	}
	return &jobProducer{Caller: client.Caller{Target: q.process.Target}, ctx: ctx, queue: q.queue, shape: q.shape}, nil
}

// jobProducer pushes items without IDs, and lets the broker choose their partitions.
type jobProducer struct {
	client.Caller
	ctx   context.Context
	queue string
	shape load.Shape
}

func (p *jobProducer) Push(items []load.Slot, at int64) error {
	payload := p.shape.PayloadTemplate()
	return PushItems(p.ctx, &p.Caller, p.queue, len(items), func(dst []byte, i int) []byte {
		if p.shape.Pools {
			dst = fmt.Appendf(dst, `"partition":"%s/~",`, load.PartitionName(int(items[i].Partition)))
		}
		load.FillPayload(payload, items[i], at)
		return append(append(dst, `"payload":`...), payload...)
	})
}

// PushItems pushes n items to a queue in one request. fields appends the other fields of an item.
func PushItems(ctx context.Context, c *client.Caller, queue string, n int, fields func(dst []byte, i int) []byte) error {
	body := []byte(`{"items":[`)
	for i := range n {
		body = append(fields(append(body, `{"queue":"`+queue+`",`...), i), "},"...)
	}
	status, answer, err := c.Call(ctx, "POST", "/api/v1/push", append(body[:len(body)-1], "]}"...))
	stored := bytes.Count(answer, []byte(`"status":"queued"`)) + bytes.Count(answer, []byte(`"status":"scheduled"`))
	if err == nil && stored != n {
		err = fmt.Errorf("a push of %d was answered %d: %.300s", n, status, answer)
	}
	return err
}

// Job is a message that a pop has delivered.
type Job struct {
	TransactionID   string
	Partition       string
	PartitionID     string
	LeaseID         string
	DeliveryAttempt int
	Data            json.RawMessage
}

// Settle acks jobs, each with the fields that outcome returns, and returns how many of the acks were rejected.
func Settle(ctx context.Context, c *client.Caller, jobs []Job, outcome func(i int) string) (rejected int, err error) {
	var results json.RawMessage
	err = c.Ask(ctx, "POST", "/api/v1/ack/batch", ackBody(jobs, outcome), 200, &results)
	return len(jobs) - bytes.Count(results, successWord), err
}

func ackBody(jobs []Job, outcome func(i int) string) []byte {
	body := []byte(`{"consumerGroup":"` + loadGroup + `","acknowledgments":[`)
	for i, j := range jobs {
		body = fmt.Appendf(body, `{"transactionId":%q,"partitionId":%q,"leaseId":%q,%s},`,
			j.TransactionID, j.PartitionID, j.LeaseID, outcome(i))
	}
	return append(body[:len(body)-1], "]}"...)
}
