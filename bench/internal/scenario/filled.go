package scenario

import (
	"context"
	"errors"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// runFilled measures pushes to systems that already hold a given number of messages. A round is
// a number of messages instead of a time, so a faster broker is measured at the same number of
// ids as a slower one.
func runFilled(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var contenders []*contender
	defer func() {
		for _, s := range contenders {
			s.release()
		}
	}()
	for _, e := range f.Entries {
		r.say("filling %s", e.name())
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return nil, err
		}
		s := &contender{Fixture: b, Result: found, overall: load.Metrics{}}
		contenders = append(contenders, s)
		if err := r.each(ctx, []*contender{s}, "filling", func(s *contender) error { return r.fill(ctx, s) }); err != nil {
			return nil, err
		}
	}
	if err := r.each(ctx, contenders, "warming up", func(s *contender) error { return r.warmUp(ctx, s) }); err != nil {
		return nil, err
	}
	if err := r.takeTurns(ctx, f, contenders); err != nil {
		return nil, err
	}
	return r.finishAll(ctx, f, contenders)
}

// fill stores all messages that precede the rounds, except for one turn that warmUp pushes.
func (r *runner) fill(ctx context.Context, s *contender) error {
	if err := r.fillIDs(ctx, s.Fixture, int64(s.Fixture.Shape.Messages-s.Fixture.Shape.Turn)); err != nil {
		return err
	}
	if err := r.restartProfile(ctx, s.Fixture); err != nil {
		return err
	}
	return s.Server().Pause()
}

// restartProfile restarts a broker that writes a profile, so that the profile leaves out the work
// done so far. The broker can only profile a whole run.
func (r *runner) restartProfile(ctx context.Context, b *load.Fixture) error {
	if r.Profile == "" || len(b.Server().Flags) == 0 {
		return nil
	}
	b.Server().Stop()
	return b.Server().Start(ctx)
}

// warmUp completes the filling once all systems have had theirs. The timers that expired while
// the server was paused therefore do their work before the first round.
func (r *runner) warmUp(ctx context.Context, s *contender) error {
	if err := s.Server().Resume(); err != nil {
		return err
	}
	if err := r.fillIDs(ctx, s.Fixture, int64(s.Fixture.Shape.Messages)); err != nil {
		return err
	}
	idle, err := s.Server().WaitIdle()
	s.cpuBefore = idle.CPU
	return errors.Join(err, s.Server().Pause())
}

// measureFilled measures one round. After the last one it also records the CPU time of all rounds
// and of their background work, because a median would hide work that only some rounds do.
func (s *contender) measureFilled(ctx context.Context, last bool) (load.Metrics, error) {
	found, err := s.MeasurePush(ctx, s.feeders, load.Pace{Messages: int64(s.Fixture.Shape.Turn)})
	if err != nil || !last {
		return found, err
	}
	idle, err := s.Server().WaitIdle()
	messages := found["messages"]
	for _, round := range s.Rounds {
		messages += round["messages"]
	}
	s.overall["total_cpu_us_per_msg"] = load.Round4(microsEach(idle.CPU-s.cpuBefore, messages))
	return found, err
}

// checkFilled checks the verdicts on a mix of old and new ids, if the entry asks for that, and
// then reads a sample of the partitions back.
func (s *contender) checkFilled(ctx context.Context) (int64, error) {
	if err := s.Server().Resume(); err != nil {
		return 0, err
	}
	if s.Fixture.Shape.Again > 0 {
		if err := pushMixed(ctx, s.Fixture, s.overall); err != nil {
			return 0, err
		}
	}
	return s.Verify(ctx, sampleSize(s.Fixture))
}

// microsEach divides a time among messages, in microseconds.
func microsEach(d time.Duration, messages float64) float64 {
	return float64(d.Microseconds()) / messages
}
