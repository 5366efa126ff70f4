package scenario

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// sleep does for each job what a client does for a sleep of a day: it records the sleep, and suspends the job.
func (c *jobClient) sleep(ctx context.Context, jobs []peers.Job) error {
	const day = 24 * time.Hour
	for len(c.sleepers) < len(jobs) {
		c.sleepers = append(c.sleepers, client.Caller{Target: c.Target})
	}
	until := time.Now().Add(day).UTC().Format(time.RFC3339Nano)
	var g errgroup.Group
	for i, job := range jobs {
		post := func(route, fields string) error {
			body := fmt.Appendf(nil, `{"partition":%q,"leaseId":%q,%s}`, job.Partition, job.LeaseID, fields)
			return c.sleepers[i].Ask(ctx, "POST", jobPath(job.TransactionID)+route, body, 200, &struct{}{})
		}
		g.Go(func() error {
			entry := fmt.Sprintf(`"sequence":1,"kind":"sleep","name":"rest","delayMs":%d`, day.Milliseconds())
			if err := post("/steps", entry); err != nil {
				return err
			}
			return post("/suspend", `"until":"`+until+`"`)
		})
	}
	return g.Wait()
}

// Close closes all connections.
func (c *jobClient) Close() {
	c.Caller.Close()
	for i := range c.sleepers {
		c.sleepers[i].Close()
	}
}

// runSleeping compares the memory and the CPU time of each idle broker with those of the first, whose jobs are done.
func runSleeping(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var row jobRow
	defer row.release()
	if err := row.fill(ctx, r, f); err != nil {
		return nil, err
	}
	if err := cmp.Or(r.settle(ctx), r.settle(ctx)); err != nil { // as in measureHolding
		return nil, err
	}
	err := r.each(ctx, row.contenders, "resting", func(s *contender) error {
		usage, err := s.Server().Usage()
		s.cpuBefore = usage.CPU
		return err
	})
	if err := cmp.Or(err, r.rest(ctx, seconds(f.Seconds))); err != nil {
		return nil, err
	}
	err = r.each(ctx, row.contenders, "measuring", func(s *contender) error {
		usage, err := s.Server().Usage()
		m, jobs := load.Metrics{}, s.Fixture.Shape.Messages
		s.Rounds = []load.Metrics{m}
		if err := cmp.Or(err, measureFootprint(s.Fixture, m, int64(jobs), "message")); err != nil {
			return err
		}
		m["idle_cpu_pct"] = 100 * (usage.CPU - s.cpuBefore).Seconds() / f.Seconds
		if first := row.contenders[0]; s != first && first.Void == "" {
			m["rss_bytes_per_job"] = (m["rss_mb"] - first.Rounds[0]["rss_mb"]) * (1 << 20) / float64(jobs)
			m["added_cpu_pct"] = m["idle_cpu_pct"] - first.Rounds[0]["idle_cpu_pct"]
		}
		if !s.Fixture.Shape.Sleep {
			return nil
		}
		counts := "/api/v1/jobs/" + peers.Queue + "?counts=true"
		var found struct{ Counts struct{ Suspended int } }
		if err := ask(ctx, s.Fixture, counts, &found); err != nil || found.Counts.Suspended != jobs {
			return cmp.Or(err, fmt.Errorf("%d of %d jobs are suspended", found.Counts.Suspended, jobs))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return r.finishAll(ctx, f, row.contenders)
}
