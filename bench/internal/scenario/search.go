package scenario

import (
	"context"
	"fmt"
	"slices"
	"time"

	"queend/bench/internal/load"
)

const (
	windowTicks = 60   // how often a load is observed in one window
	lateShare   = 0.01 // if fewer messages are late, the p99 is below load.LateAfter
	searchStart = 1.5  // the first rate against that of a burst, which may have been unlucky
	searchAgain = 1.2  // the same against the rate that earlier searches have found
	searchStep  = 1.1  // between two rates that are tried
	searchRange = 30   // the search gives up at its first rate divided by this

	// A window is full if it has between these shares of the messages of a rate. That includes the neighbouring
	// rates, so one trial fills the window for the next.
	fullLeast, fullMost = 0.85, 1.2
)

// offeredLoad is the part of load.Steady that a search needs.
type offeredLoad interface {
	Offer(ctx context.Context, rate float64, tick time.Duration, done func(load.Counts) bool) (load.Metrics, error)
	CatchUp(ctx context.Context) error
	Counts() load.Counts
}

// rateSearch finds the highest rate that one running system holds with full windows.
type rateSearch struct {
	offeredLoad
	window  time.Duration
	say     func(format string, args ...any)
	earlier float64       // the rate that earlier searches have found, or 0
	history []load.Counts // at every tick of every trial
}

// run returns the metrics of the best window. It comes from above, because a rate fails much sooner than it holds.
// After a success it climbs until the next failure, because one bad period may have made it descend too far.
func (s *rateSearch) run(ctx context.Context) (best load.Metrics, err error) {
	first := searchAgain * s.earlier
	if first == 0 {
		burst, err := s.burstRate(ctx)
		if err != nil {
			return nil, err
		}
		first = searchStart * burst
	}
	for rate := first; rate > first/searchRange; {
		found, held, err := s.try(ctx, rate)
		if err != nil {
			return nil, fmt.Errorf("at %.0f msg/s: %w", rate, err)
		}
		s.say("%.0f msg/s for %.0f s: p99 %.1f ms, CPU %.0f us/msg, held: %t",
			rate, found["seconds"], found["e2e_p99_us"]/1000, found["server_cpu_us_per_msg"], held)
		switch {
		case held:
			best = found
			rate *= searchStep
		case best != nil:
			return best, nil
		default:
			rate /= searchStep
		}
	}
	return nil, fmt.Errorf("no rate from %.0f down to %.0f msg/s has held", first, first/searchRange)
}

// burstRate returns how fast the young system stores and delivers the best of three bursts.
func (s *rateSearch) burstRate(ctx context.Context) (rate float64, err error) {
	for range 3 {
		start := s.Counts()
		if _, err := s.Offer(ctx, 0, 2*s.window/windowTicks, func(load.Counts) bool { return true }); err != nil {
			return 0, err
		}
		if err := s.CatchUp(ctx); err != nil {
			return 0, err
		}
		rate = max(rate, pushRate(s.Counts().Since(start)))
	}
	return rate, nil
}

func pushRate(period load.Counts) float64 { return float64(period.Pushed) / period.At.Seconds() }

// try offers a rate until the window is full, and then for a whole window. It leaves no backlog.
func (s *rateSearch) try(ctx context.Context, rate float64) (found load.Metrics, held bool, err error) {
	found, held, err = s.hold(ctx, rate, func(time.Duration) bool { return s.full(rate) })
	if err == nil && held {
		found, held, err = s.hold(ctx, rate, func(elapsed time.Duration) bool { return elapsed >= s.window })
	}
	if err != nil {
		return nil, false, err
	}
	held = held && found["e2e_p99_us"] < float64(load.LateAfter.Microseconds())
	return found, held, s.CatchUp(ctx)
}

// hold offers a rate until enough returns true, or until more messages are late than a whole window allows. Even then
// it lasts a sixth of a window, so that a single stall does not fail many rates.
func (s *rateSearch) hold(
	ctx context.Context, rate float64, enough func(elapsed time.Duration) bool,
) (found load.Metrics, held bool, err error) {
	start := s.Counts()
	found, err = s.Offer(ctx, rate, s.window/windowTicks, func(now load.Counts) bool {
		s.history = append(s.history, now)
		period := now.Since(start)
		overdue := max(0, rate*(period.At-load.LateAfter).Seconds()-float64(period.Delivered))
		held = float64(period.Late)+overdue < lateShare*rate*s.window.Seconds()
		if !held {
			return period.At >= s.window/6
		}
		return enough(period.At)
	})
	return found, held, err
}

// full reports whether the messages that expire during the next window were pushed at about this rate.
func (s *rateSearch) full(rate float64) bool {
	now := s.history[len(s.history)-1]
	for _, earlier := range slices.Backward(s.history) {
		period := now.Since(earlier)
		if period.At >= s.window {
			share := pushRate(period) / rate
			return fullLeast <= share && share <= fullMost
		}
	}
	return false
}
