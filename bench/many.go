package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// runMany creates a large number of partitions with one message each, lets one group ack them
// all, and measures their memory and disk use. It then compares this broker under load with the
// row's second entry, which has few partitions.
func runMany(ctx context.Context, r *runner, f *scenarioFile) ([]result, error) {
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
		contenders = append(contenders, &contender{fixture: b, result: found})
	}
	many := contenders[0]
	held := metrics{}
	err := r.fillMany(ctx, many.fixture, held)
	if err == nil {
		err = r.compareMany(ctx, f, contenders)
	}
	if err != nil {
		if ctx.Err() != nil {
			return nil, errors.Join(err, context.Cause(ctx))
		}
		many.Void = fmt.Sprintf("%v\n%s", err, many.server().logTail(5))
	}
	var results []result
	for _, s := range contenders {
		s.Median = medians(s.Rounds)
		s.Checked = s.checker.total.Load()
		if err := s.checker.complete(s.sent); err != nil && s.Void == "" {
			s.Void = err.Error()
		}
		results = append(results, s.result)
	}
	for name, v := range held {
		results[0].Median[name] = v
	}
	return results, nil
}

// fillMany creates the partitions and measures their cost.
func (r *runner) fillMany(ctx context.Context, b *fixture, held metrics) error {
	s := b.shape
	r.say("making %d partitions", s.Partitions)
	feeders, err := b.connect(ctx, flow{batch: s.Batch, spread: s.Batch, connections: s.Connections, partitions: s.Partitions})
	if err != nil {
		return err
	}
	defer closeFeeders(feeders)
	made, err := b.measurePush(ctx, feeders, pace{pass: true})
	if err != nil {
		return err
	}
	if partition := slices.Index(b.sent, 0); partition >= 0 && partition < s.Partitions {
		return fmt.Errorf("partition %d was left out", partition)
	}
	held["created_per_s"] = round4(made["msg_per_s"])
	r.say("%.0f partitions a second; a group takes their messages", made["msg_per_s"])
	how := s.consumption(drainWait)
	how.takeFrom = 64
	acked, err := b.measureDrain(ctx, how)
	if err != nil {
		return err
	}
	held["acked_per_s"] = round4(acked["msg_per_s"])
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
		s.how = s.fixture.shape.consumption(drainWait)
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
		if err := s.server().resume(); err != nil {
			return err
		}
	}
	return nil
}

// traffic pushes for the time d, consumes everything, and pauses the server until its next
// turn.
func (s *contender) traffic(ctx context.Context, d time.Duration) (metrics, error) {
	if err := s.server().resume(); err != nil {
		return nil, err
	}
	shape := s.fixture.shape
	var err error
	if s.feeders, err = s.connect(ctx, flow{batch: shape.Batch, spread: 1, connections: shape.Connections, partitions: min(shape.Partitions, shape.Traffic)}); err != nil {
		return nil, err
	}
	defer s.disconnect()
	found, err := s.measurePush(ctx, s.feeders, pace{time: d})
	if err != nil {
		return nil, err
	}
	drain, err := s.measureDrain(ctx, s.how)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"take_p50_us", "take_p99_us"} {
		found[name] = drain[name]
	}
	found["taken_per_s"] = drain["msg_per_s"]
	return found, s.server().pause()
}
