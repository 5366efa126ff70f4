package scenario

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// runJobLookUps measures the first look-up after a start. Shape.Messages jobs are delayed in one queue or, if
// Shape.Partitions is more than 1, wait in that many queues, of which the look-up names none.
func runJobLookUps(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		c := &jobClient{Caller: client.Caller{Target: b.Server().Target}, fixture: b}
		defer c.Close()
		id := fmt.Sprint(jobIDPrefix, b.Shape.Messages/2)
		path, want, fill := "/api/v1/jobs?id="+id, `"state":"waiting"`, c.pushToQueues
		if b.Shape.Partitions == 1 {
			path, want, fill = jobPath(id), `"state":"scheduled"`, c.pushDelayed
		}
		err := fill(ctx)
		for range f.Rounds {
			m := load.Metrics{}
			err = cmp.Or(err, c.timeFirstLookUp(ctx, path, want, m))
			found.Rounds = append(found.Rounds, m)
		}
		found.Median = load.Medians(found.Rounds)
		return err
	})
}

func (c *jobClient) pushDelayed(ctx context.Context) error {
	return c.push(ctx, c.fixture.Shape.Messages, callOperations, `"delayMs":86400000,`)
}

// pushToQueues gives each queue every so-manyth id, a batch at a time, as if all were in use together.
func (c *jobClient) pushToQueues(ctx context.Context) (err error) {
	shape := c.fixture.Shape
	for first := 0; first < shape.Messages; first += shape.Partitions * shape.Batch {
		for queue := 0; queue < shape.Partitions && err == nil; queue++ {
			err = peers.PushItems(ctx, &c.Caller, fmt.Sprint("q", queue), shape.Batch, func(dst []byte, i int) []byte {
				number := first + i*shape.Partitions + queue
				return fmt.Appendf(dst, `"transactionId":"%s%d","preset":"jobs","payload":%[2]d`, jobIDPrefix, number)
			})
		}
	}
	return err
}

func (c *jobClient) timeFirstLookUp(ctx context.Context, path, want string, m load.Metrics) error {
	c.Close()
	p := c.fixture.Server()
	p.Stop()
	if err := p.Start(ctx); err != nil {
		return err
	}
	before, err := p.WaitIdle()
	for _, figure := range []string{"first_lookup_ms", "next_lookup_ms"} {
		began := time.Now()
		err = cmp.Or(err, c.lookUp(ctx, path, want))
		m[figure] = load.Round4(time.Since(began).Seconds() * 1000)
	}
	after, failed := p.Usage()
	m["rss_mb"] = load.Round4(float64(before.Memory) / (1 << 20))
	m["rss_jump_mb"] = load.Round4((float64(after.Memory) - float64(before.Memory)) / (1 << 20))
	return cmp.Or(err, failed)
}
