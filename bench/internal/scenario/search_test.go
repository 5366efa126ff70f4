package scenario

import (
	"context"
	"maps"
	"testing"
	"time"

	"queend/bench/internal/load"
)

// fakeLoad takes bursts at 30,000 messages a second. Above its limit, it delivers late or, if it is stuck, not at all.
type fakeLoad struct {
	now   load.Counts
	limit func(age time.Duration) float64
	stuck bool
}

func (l *fakeLoad) Counts() load.Counts { return l.now }

func (l *fakeLoad) CatchUp(context.Context) error { return nil }

func (l *fakeLoad) Offer(
	_ context.Context, rate float64, tick time.Duration, done func(load.Counts) bool,
) (load.Metrics, error) {
	if rate == 0 {
		rate = 30_000
	}
	for {
		n := int64(rate * tick.Seconds())
		l.now.At += tick
		l.now.Pushed += n
		switch {
		case rate <= l.limit(l.now.At):
			l.now.Delivered += n
		case !l.stuck:
			l.now.Delivered += n
			l.now.Late += n
		}
		if done(l.now) {
			return load.Metrics{"msg_per_s": rate}, nil
		}
	}
}

func TestTheSearchFindsTheRateOfAnAgedSystemWithinEightWindows(t *testing.T) {
	f := func(young float64, youth time.Duration, aged float64) {
		t.Helper()
		for _, stuck := range []bool{false, true} {
			l := &fakeLoad{stuck: stuck, limit: func(age time.Duration) float64 {
				if age < youth {
					return young
				}
				return aged
			}}
			found, err := (&rateSearch{offeredLoad: l, window: time.Minute, say: t.Logf}).run(t.Context())
			rate := found["msg_per_s"]
			if (err != nil) != (aged == 0) || rate > aged || rate < aged/searchStep || l.now.At > 8*time.Minute {
				t.Errorf("a limit of %.0f: found %.0f after %v (%v)", aged, rate, l.now.At, err)
			}
		}
	}
	f(30_000, 2*time.Minute, 8000) // it slows down only at the end of the second window
	f(0, time.Minute, 22_000)      // a stall makes the search descend too far
	f(0, 0, 40_000)
	f(0, 0, 0)
}

func TestAWindowIsFullOnlyForAboutItsOwnRate(t *testing.T) {
	s := rateSearch{window: time.Minute, history: []load.Counts{{}, {At: time.Minute, Pushed: 60_000}}}
	for rate, want := range map[float64]bool{800: false, 900: true, 1100: true, 1200: false} {
		if s.full(rate) != want {
			t.Errorf("at %.0f msg/s, want %t", rate, want)
		}
	}
}

func TestAnOverloadLastsUntilTheLatencyStaysLow(t *testing.T) {
	during := []load.Metrics{{"msg_per_s": 10, "backlog": 7}, {"msg_per_s": 40, "rss_mb": 120}, {"msg_per_s": 50}}
	var after []load.Metrics
	for second := range 20 {
		after = append(after, load.Metrics{"x": float64(second + 1), "rss_mb": 150})
	}
	for _, second := range []int{1, 4, 18} {
		after[second-1]["late_share"] = 0.02
	}
	got := summarizeOverload([]load.Metrics{{"rss_mb": 100, "msg_per_s": 32}}, during, after)
	want := load.Metrics{
		"sustained_rss_mb": 100, "peak_rss_mb": 150, "peak_rss_ratio": 1.5, "largest_backlog": 7,
		"median_push_per_s": 40, "push_ratio": 1.25, "slowest_push_ratio": 0.25, "recovery_s": 4,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if recoverySeconds(after[:12]) != 12 {
		t.Error("eight good seconds count as a recovery")
	}
}
