package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"
)

// contender is a running entry of a row with its results so far.
type contender struct {
	*fixture
	result
	feeders []*feeder // connected only during the contender's turn
	how     consumption
}

// measureRounds measures the rows in which all systems get the same load: pushing, draining a
// backlog, or both at once. The systems take turns in each round, so that other activity on the
// machine affects all of them alike. A system is paused outside its turn.
func measureRounds(ctx context.Context, r *runner, f *scenarioFile) ([]result, error) {
	contenders := make([]*contender, 0, len(f.Entries))
	defer func() {
		for _, s := range contenders {
			s.release()
		}
	}()
	for _, e := range f.Entries {
		r.say("starting %s", e.name())
		s, err := r.newContender(ctx, f, e)
		if err != nil {
			return nil, err
		}
		contenders = append(contenders, s)
	}
	for i := range f.Rounds {
		for j := range contenders {
			s := contenders[(i+j)%len(contenders)]
			if s.Missing != "" || s.Void != "" {
				continue
			}
			if err := s.turn(ctx, f, seconds(f.Seconds)); err != nil {
				if ctx.Err() != nil {
					return nil, errors.Join(err, context.Cause(ctx))
				}
				s.Void = fmt.Sprintf("round %d: %v\n%s", i+1, err, s.server().logTail(5))
				r.say("%s is void: %s", s.Entry, s.Void)
				_ = s.server().pause() // it may have exited; if not, it must not take CPU time from the others
				continue
			}
			r.say("round %d/%d %s %.0f msg/s", i+1, f.Rounds, s.Entry, s.Rounds[len(s.Rounds)-1]["msg_per_s"])
		}
	}
	results := make([]result, 0, len(contenders))
	for _, s := range contenders {
		if err := s.finish(ctx, r, f); err != nil {
			return nil, fmt.Errorf("%s: %w", s.Entry, err)
		}
		results = append(results, s.result)
	}
	return results, nil
}

// newContender starts an entry, warms it up and pauses it until its turn.
func (r *runner) newContender(ctx context.Context, f *scenarioFile, e rowEntry) (*contender, error) {
	b, found, err := r.setUp(ctx, f, e)
	s := &contender{fixture: b, result: found}
	if err != nil || b == nil {
		return s, err
	}
	s.how = b.shape.consumption(drainWait)
	if f.Kind == "both" {
		s.how.wait = time.Second
	}
	if s.feeders, err = b.connect(ctx, b.shape.flow()); err != nil {
		return s, err
	}
	defer s.disconnect()
	if err := b.run(ctx, s.feeders, pace{time: seconds(f.WarmUp), rate: b.shape.Rate}, nil); err != nil {
		s.Void = fmt.Sprintf("warming up: %v", err)
		return s, nil
	}
	if f.Kind != "push" {
		if _, err := b.measureDrain(ctx, s.how); err != nil {
			s.Void = fmt.Sprintf("warming up: %v", err)
			return s, nil
		}
	}
	return s, b.server().pause()
}

// disconnect closes the producers' connections. Between turns they would be idle for longer
// than a server must keep them open.
func (s *contender) disconnect() {
	closeFeeders(s.feeders)
	s.feeders = nil
}

// turn measures one round. It first syncs all file systems, so that the entry does not pay for
// the dirty pages of the previous one.
func (s *contender) turn(ctx context.Context, f *scenarioFile, d time.Duration) error {
	syscall.Sync()
	if err := s.server().resume(); err != nil {
		return err
	}
	var err error
	if s.feeders, err = s.connect(ctx, s.fixture.shape.flow()); err != nil {
		return err
	}
	defer s.disconnect()
	found, err := s.measure(ctx, f, d)
	if err != nil {
		return err
	}
	s.Rounds = append(s.Rounds, found)
	return s.server().pause()
}

// measure applies the load that the kind of the row calls for.
func (s *contender) measure(ctx context.Context, f *scenarioFile, d time.Duration) (metrics, error) {
	switch f.Kind {
	case "consume":
		if err := s.run(ctx, s.feeders, pace{messages: int64(s.fixture.shape.Backlog)}, nil); err != nil {
			return nil, err
		}
		return s.measureDrain(ctx, s.how)
	case "both":
		return s.measureBoth(ctx, s.feeders, pace{time: d, rate: s.fixture.shape.Rate}, s.how)
	}
	return s.measurePush(ctx, s.feeders, pace{time: d})
}

// finish verifies the messages that the entry stored or delivered, and shuts it down.
func (s *contender) finish(ctx context.Context, r *runner, f *scenarioFile) error {
	if s.fixture == nil || s.Missing != "" || s.Void != "" {
		return nil
	}
	r.say("checking %s", s.Entry)
	var err error
	if f.Kind == "push" {
		s.Checked, err = s.verify(ctx)
	} else {
		err = s.checker.complete(s.sent)
		s.Checked = s.checker.total.Load()
	}
	if err != nil {
		s.Void = err.Error()
		return ctx.Err()
	}
	s.Median = medians(s.Rounds)
	size, files, err := diskUse(s.fixture.dir)
	if err != nil {
		return err
	}
	s.Median["disk_mb"] = round4(float64(size) / (1 << 20))
	s.Median["files"] = float64(files)
	if err := s.quit(); err != nil {
		return err
	}
	s.Profile, err = r.keepProfile(s.server(), f.Row, s.Entry)
	return err
}

// release closes the connections and kills the server if it is still running.
func (s *contender) release() {
	s.disconnect()
	if s.fixture != nil {
		s.end()
	}
}
