package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// runMany creates a large number of partitions with one message each, lets one group ack them
// all, and measures their memory and disk use. It then compares this broker under load with the
// row's second entry, which has few partitions, and finally times the routes that explain a backlog.
func runMany(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	contenders := make([]*contender, 0, 2)
	defer func() {
		for _, s := range contenders {
			s.release()
		}
	}()
	for _, e := range f.Entries {
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return nil, err
		}
		contenders = append(contenders, &contender{Fixture: b, Result: found})
	}
	many := contenders[0]
	held := load.Metrics{}
	err := r.fillMany(ctx, many.Fixture, held)
	if err == nil {
		err = r.compareMany(ctx, f, contenders)
	}
	if err == nil {
		err = r.inspectMany(ctx, many, held)
	}
	if err != nil {
		if ctx.Err() != nil {
			return nil, errors.Join(err, context.Cause(ctx))
		}
		many.Void = fmt.Sprintf("%v\n%s", err, many.Server().LogTail(5))
	}
	var results []report.Result
	for _, s := range contenders {
		s.Median = load.Medians(s.Rounds)
		s.Checked = s.Checker.Total.Load()
		if err := s.Checker.Complete(s.Sent); err != nil && s.Void == "" {
			s.Void = err.Error()
		}
		results = append(results, s.Result)
	}
	for name, v := range held {
		results[0].Median[name] = v
	}
	return results, nil
}

// fillMany creates the partitions and measures their cost.
func (r *runner) fillMany(ctx context.Context, b *load.Fixture, held load.Metrics) error {
	s := b.Shape
	r.say("making %d partitions", s.Partitions)
	feeders, err := b.Connect(ctx, load.Flow{Batch: s.Batch, Spread: s.Batch, Connections: s.Connections, Partitions: s.Partitions})
	if err != nil {
		return err
	}
	defer load.CloseFeeders(feeders)
	made, err := b.MeasurePush(ctx, feeders, load.Pace{Pass: true})
	if err != nil {
		return err
	}
	if partition := slices.Index(b.Sent, 0); partition >= 0 && partition < s.Partitions {
		return fmt.Errorf("partition %d was left out", partition)
	}
	held["created_per_s"] = load.Round4(made["msg_per_s"])
	r.say("%.0f partitions a second; a group takes their messages", made["msg_per_s"])
	how := s.Consumption(load.DrainWait)
	how.TakeFrom = 64
	acked, err := b.MeasureDrain(ctx, how)
	if err != nil {
		return err
	}
	held["acked_per_s"] = load.Round4(acked["msg_per_s"])
	if err := r.settle(ctx); err != nil {
		return err
	}
	if err := measureFootprint(b, held, int64(s.Partitions), "partition"); err != nil {
		return err
	}
	held["rss_filled_mb"] = held["rss_mb"]
	delete(held, "rss_mb")
	r.say("starting it again")
	return measureRestart(ctx, b, held)
}

// compareMany gives both brokers the same load in turns: spread over many partitions for the
// first, and over its few partitions for the second.
func (r *runner) compareMany(ctx context.Context, f *scenarioFile, contenders []*contender) error {
	for _, s := range contenders {
		s.how = s.Fixture.Shape.Consumption(load.DrainWait)
		if _, err := s.traffic(ctx, seconds(f.WarmUp)); err != nil {
			return err
		}
	}
	for i := range f.Rounds {
		for j := range contenders {
			s := contenders[(i+j)%len(contenders)]
			found, err := s.traffic(ctx, seconds(f.Seconds))
			if err != nil {
				return err
			}
			s.Rounds = append(s.Rounds, found)
			r.say("round %d/%d %s %.0f msg/s, pop p99 %.1f ms", i+1, f.Rounds, s.Entry, found["msg_per_s"], found["take_p99_us"]/1000)
		}
	}
	for _, s := range contenders {
		if err := s.Server().Resume(); err != nil {
			return err
		}
	}
	return nil
}

// traffic pushes for the time d, consumes everything, and pauses the server until its next
// turn.
func (s *contender) traffic(ctx context.Context, d time.Duration) (load.Metrics, error) {
	if err := s.Server().Resume(); err != nil {
		return nil, err
	}
	shape := s.Fixture.Shape
	var err error
	if s.feeders, err = s.Connect(ctx, load.Flow{Batch: shape.Batch, Spread: 1, Connections: shape.Connections, Partitions: min(shape.Partitions, shape.Traffic)}); err != nil {
		return nil, err
	}
	defer s.disconnect()
	found, err := s.MeasurePush(ctx, s.feeders, load.Pace{Time: d})
	if err != nil {
		return nil, err
	}
	drain, err := s.MeasureDrain(ctx, s.how)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"take_p50_us", "take_p99_us"} {
		found[name] = drain[name]
	}
	found["taken_per_s"] = drain["msg_per_s"]
	return found, s.Server().Pause()
}
