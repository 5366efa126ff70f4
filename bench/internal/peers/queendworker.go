package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
)

// completedJob is a job whose ack carries a result.
type completedJob struct{ id, partition, result string }

// throttle gives the first Shape.Throttled keys their override.
func (q *Queend) throttle(ctx context.Context, c *client.Caller) error {
	override, err := json.Marshal(q.shape.Override)
	for key := 0; key < q.shape.Throttled && err == nil; key++ {
		err = c.Ask(ctx, "PUT", flowPath(q.queue)+"/keys/"+load.PartitionName(key), override, 200, &struct{}{})
	}
	return err
}

// runJobs takes the place of queendConsumer.scan for a worker that fails some jobs, and gives the others a result.
func (q *Queend) runJobs(c *queendConsumer, body []byte, in *load.Intake) (n int, err error) {
	var popped struct{ Messages []Job }
	if err := json.Unmarshal(body, &popped); err != nil {
		return 0, err
	}
	outcomes := make([]string, len(popped.Messages))
	for i, job := range popped.Messages {
		slot, failed, err := in.Job(job.Data, job.DeliveryAttempt)
		switch {
		case err != nil:
			return 0, err
		case failed:
			outcomes[i] = `"status":"failed","error":"the mail server has closed the connection"`
		default:
			result := load.ResultOf(int(slot.Seq)*q.shape.Partitions+int(slot.Partition), q.shape.Result)
			outcomes[i] = `"status":"completed","result":` + result
			q.lastCompleted.Store(&completedJob{job.TransactionID, job.Partition, result})
		}
	}
	acks := ackBody(popped.Messages, func(i int) string { return outcomes[i] })
	c.ack = client.AppendRequest(c.ack[:0], "POST", "/api/v1/ack/batch", acks)
	return len(outcomes), nil
}

// CheckLastResult looks up the job that was completed last, if there is a new one, and compares its result.
func (q *Queend) CheckLastResult(ctx context.Context) error {
	job := q.lastCompleted.Swap(nil)
	if job == nil {
		return nil
	}
	c := client.Caller{Target: q.process.Target}
	defer c.Close()
	query := url.Values{"group": {loadGroup}, "partition": {job.partition}, "wait": {"true"}}
	var found struct {
		State  string
		Result json.RawMessage
	}
	err := c.Ask(ctx, "GET", "/api/v1/jobs/"+q.queue+"/"+job.id+"?"+query.Encode(), nil, 200, &found)
	if err == nil && string(found.Result) != job.result {
		err = fmt.Errorf("job %s is %s with the result %q, want %q", job.id, found.State, found.Result, job.result)
	}
	return err
}
