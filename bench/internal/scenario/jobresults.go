package scenario

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

func jobPath(id string) string { return "/api/v1/jobs/" + peers.Queue + "/" + id }

// lookUp asks for a job, and checks that the answer has a text.
func (c *jobClient) lookUp(ctx context.Context, path, want string) error {
	status, body, err := c.Call(ctx, "GET", path, nil)
	if err == nil && !bytes.Contains(body, []byte(want)) {
		return &client.StatusError{Request: "GET " + path, Status: status, Body: string(body)}
	}
	return err
}

// lookUpResults reads some results, so that the memory includes what look-ups need.
func (c *jobClient) lookUpResults(ctx context.Context) error {
	defer c.Close()
	shape := c.fixture.Shape
	for number := 0; number < shape.Messages; number += max(shape.Messages/10_000, 1) {
		want := `"state":"completed"`
		if shape.Result > 0 {
			want = load.ResultOf(number, shape.Result)
		}
		if err := c.lookUp(ctx, jobPath(fmt.Sprint(jobIDPrefix, number)), want); err != nil {
			return err
		}
	}
	return nil
}

// runJobResults compares the memory of each broker with that of the first, whose jobs have no results.
func runJobResults(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var row jobRow
	defer row.release()
	if err := row.fill(ctx, r, f); err != nil {
		return nil, err
	}
	err := r.each(ctx, row.contenders, "looking up", func(s *contender) error {
		return row.clients[s].lookUpResults(ctx)
	})
	if err := cmp.Or(err, r.settle(ctx), r.settle(ctx)); err != nil { // as in measureHolding
		return nil, err
	}
	err = r.each(ctx, row.contenders, "measuring", func(s *contender) error {
		m, jobs := load.Metrics{}, s.Fixture.Shape.Messages
		s.Rounds = []load.Metrics{m}
		err := measureFootprint(s.Fixture, m, int64(jobs), "message")
		if first := row.contenders[0]; s != first && first.Void == "" {
			m["rss_bytes_per_result"] = (m["rss_mb"] - first.Rounds[0]["rss_mb"]) * (1 << 20) / float64(jobs)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return r.finishAll(ctx, f, row.contenders)
}
