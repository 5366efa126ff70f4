package scenario

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
)

// jobClient pushes numbered jobs with ids, and checks that each is delivered only once.
type jobClient struct {
	client.Caller
	fixture   *load.Fixture
	delivered []bool // by number
	waiting   int    // pushed and not delivered

	sleepers []client.Caller // one for each job of a batch
}

const jobIDPrefix = "order-"

// push pushes n jobs in batches. more has further fields of each item.
func (c *jobClient) push(ctx context.Context, n, batch int, more string) error {
	payload := c.fixture.Shape.PayloadTemplate()
	for ; n > 0; n -= batch {
		err := peers.PushItems(ctx, &c.Caller, peers.Queue, min(n, batch), func(dst []byte, _ int) []byte {
			number := len(c.delivered)
			c.delivered = append(c.delivered, false)
			c.waiting++
			load.FillPayload(payload, load.Slot{Seq: uint32(number)}, c.fixture.Clock.Now())
			return fmt.Appendf(dst, `"transactionId":"%s%d",%s"payload":%s`, jobIDPrefix, number, more, payload)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// pop leases one batch, and returns the numbers of its jobs too.
func (c *jobClient) pop(ctx context.Context) (jobs []peers.Job, numbers []int, err error) {
	path := fmt.Sprintf("%s&batch=%d&leaseSeconds=3600", peers.PopPath, c.fixture.Shape.Batch)
	status, body, err := c.Call(ctx, "GET", path, nil)
	if err != nil || status == 204 {
		return nil, nil, err
	}
	var answer struct{ Messages []peers.Job }
	if status != 200 || json.Unmarshal(body, &answer) != nil {
		return nil, nil, &client.StatusError{Request: "GET " + path, Status: status, Body: string(body)}
	}
	for _, job := range answer.Messages {
		number, err := strconv.Atoi(strings.TrimPrefix(job.TransactionID, jobIDPrefix))
		if err != nil || number >= len(c.delivered) || c.delivered[number] {
			return nil, nil, fmt.Errorf("the job %q is unknown, or was delivered before", job.TransactionID)
		}
		c.delivered[number], numbers = true, append(numbers, number)
		c.waiting--
		c.fixture.Total++
	}
	return answer.Messages, numbers, nil
}

// workOnce pops a batch and completes it, except for the jobs that Shape.Failed spreads evenly over Shape.Messages. It
// reports whether there was one.
func (c *jobClient) workOnce(ctx context.Context) (found bool, err error) {
	jobs, numbers, err := c.pop(ctx)
	if len(jobs) == 0 {
		return false, err
	}
	shape := c.fixture.Shape
	if shape.Sleep {
		return true, c.sleep(ctx, jobs)
	}
	rejected, err := peers.Settle(ctx, &c.Caller, jobs, func(i int) string {
		switch n := numbers[i]; {
		case n < shape.Messages && n*shape.Failed%shape.Messages < shape.Failed:
			return `"status":"failed","delayMs":3600000,"error":"the mail server is not reachable"`
		case shape.Result > 0:
			return `"status":"completed","result":` + load.ResultOf(n, shape.Result)
		}
		return `"status":"completed"`
	})
	if err == nil && rejected > 0 {
		err = fmt.Errorf("%d of %d acks were rejected", rejected, len(jobs))
	}
	return err == nil, err
}

// workDownTo works until only some jobs wait, or a pop is empty.
func (c *jobClient) workDownTo(ctx context.Context, waiting int) (err error) {
	for found := true; found && c.waiting > waiting; {
		if found, err = c.workOnce(ctx); err != nil {
			break
		}
	}
	return err
}
