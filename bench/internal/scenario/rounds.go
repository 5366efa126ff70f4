package scenario

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/process"
	"queend/bench/internal/report"
)

// contender is a running entry of a row with its results so far.
type contender struct {
	*load.Fixture
	report.Result
	feeders   []*load.Feeder // connected only during the contender's turn
	how       load.Consumption
	overall   load.Metrics  // metrics of the whole run, which no round has
	cpuBefore time.Duration // the server's CPU time before the first round of a filled row
	callRate  float64       // of the last round of a client's call, per second
}

// measureRounds measures the rows in which all systems get the same load: pushing, draining a
// backlog, or both at once. The systems take turns in each round, so that other activity on the
// machine affects all of them alike. A system is paused outside its turn.
func measureRounds(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	contenders := make([]*contender, 0, len(f.Entries))
	defer func() {
		for _, s := range contenders {
			s.release()
		}
	}()
	for _, e := range f.Entries {
		r.say("starting %s", e.name())
		s, err := r.newContender(ctx, f, e)
		contenders = append(contenders, s) // its server may be running even after an error
		if err != nil {
			return nil, err
		}
	}
	if err := r.takeTurns(ctx, f, contenders); err != nil {
		return nil, err
	}
	return r.finishAll(ctx, f, contenders)
}

// takeTurns measures all rounds. Each round begins with another contender.
func (r *runner) takeTurns(ctx context.Context, f *scenarioFile, contenders []*contender) error {
	for i := range f.Rounds {
		first := i % len(contenders)
		round := fmt.Sprintf("round %d/%d", i+1, f.Rounds)
		err := r.each(ctx, slices.Concat(contenders[first:], contenders[:first]), round, func(s *contender) error {
			if err := s.turn(ctx, f, seconds(f.Seconds)); err != nil {
				return err
			}
			r.say("%s %s %.0f msg/s, %.2f us of CPU a message", round, s.Entry, s.Rounds[i]["msg_per_s"], s.Rounds[i]["server_cpu_us_per_msg"])
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// each calls work for every contender that is neither missing nor void. A failure voids that
// contender, and ends the row only if ctx has ended.
func (r *runner) each(ctx context.Context, contenders []*contender, step string, work func(s *contender) error) error {
	for _, s := range contenders {
		if s.Missing != "" || s.Void != "" {
			continue
		}
		if err := work(s); err != nil {
			if ctx.Err() != nil {
				return errors.Join(err, context.Cause(ctx))
			}
			s.Void = fmt.Sprintf("%s: %v\n%s", step, err, s.Server().LogTail(5))
			r.say("%s is void: %s", s.Entry, s.Void)
			_ = s.Server().Pause() //nolint:errcheck // it may have exited; if not, it must not take CPU time from the others
		}
	}
	return nil
}

// finishAll checks and stops the contenders, and returns their results.
func (r *runner) finishAll(ctx context.Context, f *scenarioFile, contenders []*contender) ([]report.Result, error) {
	results := make([]report.Result, 0, len(contenders))
	for _, s := range contenders {
		if err := s.finish(ctx, r, f); err != nil {
			return nil, fmt.Errorf("%s: %w", s.Entry, err)
		}
		results = append(results, s.Result)
	}
	return results, nil
}

// newContender starts an entry, warms it up and pauses it until its turn.
func (r *runner) newContender(ctx context.Context, f *scenarioFile, e rowEntry) (*contender, error) {
	b, found, err := r.setUp(ctx, f, e)
	s := &contender{Fixture: b, Result: found}
	if err != nil || b == nil {
		return s, err
	}
	s.how = b.Shape.Consumption(load.DrainWait)
	if f.Kind == "both" {
		s.how.Wait = time.Second
	}
	if s.feeders, err = b.Connect(ctx, b.Shape.Flow()); err != nil {
		return s, err
	}
	defer s.disconnect()
	if f.Kind == "calls" {
		if _, err := s.measureCalls(ctx, seconds(f.WarmUp)); err != nil {
			s.Void = fmt.Sprintf("warming up: %v", err)
		}
		return s, b.Server().Pause()
	}
	if err := b.Run(ctx, s.feeders, load.Pace{Time: seconds(f.WarmUp), Rate: b.Shape.Rate}, nil); err != nil {
		s.Void = fmt.Sprintf("warming up: %v", err)
		return s, nil
	}
	if f.Kind != "push" {
		if _, err := b.MeasureDrain(ctx, s.how); err != nil {
			s.Void = fmt.Sprintf("warming up: %v", err)
			return s, nil
		}
	}
	return s, b.Server().Pause()
}

// disconnect closes the producers' connections. Between turns they would be idle for longer
// than a server must keep them open.
func (s *contender) disconnect() {
	load.CloseFeeders(s.feeders)
	s.feeders = nil
}

// turn measures one round. It first syncs all file systems, so that the entry does not pay for
// the dirty pages of the previous one.
func (s *contender) turn(ctx context.Context, f *scenarioFile, d time.Duration) error {
	syscall.Sync()
	if err := s.Server().Resume(); err != nil {
		return err
	}
	var err error
	if s.feeders, err = s.Connect(ctx, s.Fixture.Shape.Flow()); err != nil {
		return err
	}
	defer s.disconnect()
	found, err := s.measure(ctx, f, d)
	if err != nil {
		return err
	}
	s.Rounds = append(s.Rounds, found)
	return s.Server().Pause()
}

// measure applies the load that the kind of the row calls for.
func (s *contender) measure(ctx context.Context, f *scenarioFile, d time.Duration) (load.Metrics, error) {
	switch f.Kind {
	case "calls":
		return s.measureCalls(ctx, d)
	case "clients":
		return s.roundOfCalls(ctx, d.Seconds(), d > 0 || f.Turn > 0)
	case "consume":
		if err := s.Run(ctx, s.feeders, load.Pace{Messages: int64(s.Fixture.Shape.Backlog)}, nil); err != nil {
			return nil, err
		}
		return s.MeasureDrain(ctx, s.how)
	case "filled":
		return s.measureFilled(ctx, len(s.Rounds) == f.Rounds-1)
	case "both":
		return s.MeasureBoth(ctx, s.feeders, load.Pace{Time: d, Rate: s.Fixture.Shape.Rate}, s.how)
	}
	return s.MeasurePush(ctx, s.feeders, load.Pace{Time: d})
}

// finish verifies the messages that the entry stored or delivered, and shuts it down.
func (s *contender) finish(ctx context.Context, r *runner, f *scenarioFile) error {
	if s.Fixture == nil || s.Missing != "" || s.Void != "" {
		return nil
	}
	r.say("checking %s", s.Entry)
	var err error
	switch f.Kind {
	case "push":
		s.Checked, err = s.Verify(ctx, len(s.Sent))
	case "filled":
		s.Checked, err = s.checkFilled(ctx)
	case "calls", "clients", "jobcost", "jobscale", "sleeping":
		s.Checked = s.Total // each caller has checked what it has got
	case "active":
		s.Checked, err = drainRest(ctx, s.Fixture)
	default:
		err = s.CheckDelivered()
		s.Checked = s.Checker.Total.Load()
	}
	if err != nil {
		s.Void = err.Error()
		return ctx.Err()
	}
	s.Median = load.Medians(s.Rounds)
	maps.Copy(s.Median, s.overall)
	size, files, err := process.DiskUse(s.Fixture.Dir)
	if err != nil {
		return err
	}
	s.Median["disk_mb"] = load.Round4(float64(size) / (1 << 20))
	s.Median["files"] = float64(files)
	if err := s.Quit(); err != nil {
		return err
	}
	s.Profile, err = r.keepProfile(s.Server(), f.Name, s.Entry)
	return err
}

// release closes the connections and kills the server if it is still running.
func (s *contender) release() {
	s.disconnect()
	if s.Fixture != nil {
		s.End()
	}
}
