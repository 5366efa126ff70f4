package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// jobRow is a row whose brokers have each got Shape.Messages jobs, and have delivered all but Shape.Backlog.
type jobRow struct {
	contenders []*contender
	clients    map[*contender]*jobClient
}

func (row *jobRow) fill(ctx context.Context, r *runner, f *scenarioFile) error {
	row.clients = map[*contender]*jobClient{}
	for _, e := range f.Entries {
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return err
		}
		row.contenders = append(row.contenders, &contender{Fixture: b, Result: found})
	}
	return r.each(ctx, row.contenders, "filling", func(s *contender) error {
		r.say("filling %s", s.Entry)
		c := &jobClient{Caller: client.Caller{Target: s.Server().Target}, fixture: s.Fixture}
		row.clients[s] = c
		defer c.Close()
		if err := c.push(ctx, c.fixture.Shape.Messages, callOperations, ""); err != nil {
			return err
		}
		return c.workDownTo(ctx, c.fixture.Shape.Backlog)
	})
}

func (row *jobRow) release() {
	for _, s := range row.contenders {
		s.release()
	}
}

// runJobCost measures the CPU time of a job from its push to its ack. The brokers take turns, and the result covers all
// of them and the pauses between, so that it includes flushes, merges and checkpoints.
func runJobCost(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var row jobRow
	defer row.release()
	if err := row.fill(ctx, r, f); err != nil {
		return nil, err
	}
	err := r.each(ctx, row.contenders, "resting", func(s *contender) error {
		usage, err := s.Server().WaitIdle()
		s.cpuBefore = usage.CPU
		return err
	})
	for round := 1; round <= f.Rounds && err == nil; round++ {
		r.say("round %d/%d", round, f.Rounds)
		err = r.each(ctx, row.contenders, "working", func(s *contender) error { return row.clients[s].takeTurn(ctx) })
	}
	err = cmp.Or(err, r.each(ctx, row.contenders, "measuring", func(s *contender) error {
		usage, err := s.Server().WaitIdle()
		each := microsEach(usage.CPU-s.cpuBefore, float64(f.Rounds*f.Turn))
		s.Rounds = []load.Metrics{{"server_cpu_us_per_msg": each}}
		return err
	}))
	if err != nil {
		return nil, err
	}
	return r.finishAll(ctx, f, row.contenders)
}

// takeTurn pushes Shape.Turn jobs, and then completes them.
func (c *jobClient) takeTurn(ctx context.Context) error {
	defer c.Close()
	if err := c.push(ctx, c.fixture.Shape.Turn, c.fixture.Shape.Batch, ""); err != nil {
		return err
	}
	if err := c.workDownTo(ctx, 0); err != nil || c.waiting == 0 {
		return err
	}
	return fmt.Errorf("a pop is empty while %d jobs wait", c.waiting)
}

// runJobScale checks that many jobs hold no others back. It compares the memory of each broker with that of the first,
// whose jobs are all done.
func runJobScale(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var row jobRow
	defer row.release()
	if err := row.fill(ctx, r, f); err != nil {
		return nil, err
	}
	if err := cmp.Or(r.settle(ctx), r.settle(ctx)); err != nil { // as in measureHolding
		return nil, err
	}
	err := r.each(ctx, row.contenders, "measuring", func(s *contender) (err error) {
		c, shape := row.clients[s], s.Fixture.Shape
		m := load.Metrics{"never_started": float64(c.waiting)}
		s.Rounds = []load.Metrics{m}
		if err := measureFootprint(s.Fixture, m, int64(shape.Messages), "message"); err != nil {
			return err
		}
		if first, jobs := row.contenders[0], shape.Failed+shape.Backlog; jobs == shape.Messages && first.Void == "" {
			m["rss_bytes_per_job"] = (m["rss_mb"] - first.Rounds[0]["rss_mb"]) * (1 << 20) / float64(jobs)
		}
		if shape.Backlog > 0 {
			m["pops_until_urgent"], err = c.popsUntilUrgent(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return r.finishAll(ctx, f, row.contenders)
}

// popsUntilUrgent leases a tenth of the waiting jobs, pushes an urgent one, and counts the pops until that comes.
func (c *jobClient) popsUntilUrgent(ctx context.Context) (pops float64, err error) {
	defer c.Close()
	urgent, left := len(c.delivered), c.waiting-c.waiting/10
	for {
		if len(c.delivered) == urgent && c.waiting <= left {
			if err := c.push(ctx, 1, 1, `"priority":9,`); err != nil {
				return 0, err
			}
			pops = 0
		}
		_, numbers, err := c.pop(ctx)
		if len(numbers) == 0 {
			return 0, cmp.Or(err, errors.New("a pop is empty before the urgent job has come"))
		}
		pops++
		if slices.Contains(numbers, urgent) {
			return pops, nil
		}
	}
}
