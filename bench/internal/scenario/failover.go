package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/process"
	"queend/bench/internal/report"
)

// runFailover measures the time from kill -9 of the leader to the next acknowledged write, and checks
// afterwards that the messages from before the kills are all there.
func runFailover(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var results []report.Result
	for _, e := range f.Entries {
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return nil, err
		}
		if b != nil {
			err := r.failover(ctx, f, b, &found)
			b.End()
			if ctx.Err() != nil {
				return nil, errors.Join(err, context.Cause(ctx))
			}
			if err != nil {
				found.Void = err.Error()
			}
		}
		results = append(results, found)
	}
	return results, nil
}

func (r *runner) failover(ctx context.Context, f *scenarioFile, b *load.Fixture, found *report.Result) error {
	system, ok := b.System.(load.Replicated)
	if !ok {
		return errors.New("it is not replicated")
	}
	feeders, err := b.Connect(ctx, b.Shape.Flow())
	if err != nil {
		return err
	}
	err = b.Run(ctx, feeders, load.Pace{Messages: int64(b.Shape.Messages)}, nil)
	load.CloseFeeders(feeders)
	if err != nil {
		return err
	}
	longest := 0.0
	for i := range f.Rounds {
		time.Sleep(seconds(f.Seconds)) // lets the member that was killed last settle
		took, err := killLeader(ctx, system)
		if err != nil {
			return err
		}
		found.Rounds, longest = append(found.Rounds, load.Metrics{"failover_s": took.Seconds()}), max(longest, took.Seconds())
		r.say("round %d/%d %s took %.2f s", i+1, f.Rounds, found.Entry, took.Seconds())
		if err := b.Server().Start(ctx); err != nil {
			return err
		}
	}
	found.Median = load.Medians(found.Rounds)
	found.Median["failover_max_s"] = load.Round4(longest)
	found.Checked, err = b.Verify(ctx, len(b.Sent))
	return err
}

const (
	failoverLimit = time.Minute
	probePause    = 10 * time.Millisecond
)

func killLeader(ctx context.Context, system load.Replicated) (time.Duration, error) {
	leader, err := system.Leader(ctx)
	if err != nil {
		return 0, err
	}
	survivor := followers(system, leader)[0]
	began := time.Now()
	leader.Kill()
	for {
		err := system.Probe(ctx, survivor)
		if err == nil {
			return time.Since(began), nil
		}
		if time.Since(began) > failoverLimit || ctx.Err() != nil {
			return 0, fmt.Errorf("no write was acknowledged after the kill: %w", err)
		}
		time.Sleep(probePause)
	}
}

// followers returns the other members, beginning with the one after the leader.
func followers(system load.Replicated, leader *process.Process) []*process.Process {
	members := system.Server().Members
	at := slices.Index(members, leader)
	return slices.Concat(members[at+1:], members[:at])
}
