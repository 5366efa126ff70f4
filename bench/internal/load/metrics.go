package load

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Metrics are measured values by name. The suffix of a name gives its unit: _us, _ms and _s are
// times, _mb is 2^20 bytes and _pct is percent. Other values are counts or ratios.
type Metrics map[string]float64

// Medians returns the median of each metric over the rounds.
func Medians(rounds []Metrics) Metrics { return summary(rounds, Median) }

// Means returns the mean of each metric over the rounds.
func Means(rounds []Metrics) Metrics {
	return summary(rounds, func(values []float64) float64 {
		sum := 0.0
		for _, v := range values {
			sum += v
		}
		return sum / float64(len(values))
	})
}

func summary(rounds []Metrics, of func([]float64) float64) Metrics {
	all := map[string][]float64{}
	for _, r := range rounds {
		for name, v := range r {
			all[name] = append(all[name], v)
		}
	}
	found := Metrics{}
	for name, values := range all {
		found[name] = Round4(of(values))
	}
	return found
}

// Round4 rounds to about four significant digits; more would be noise.
func Round4(v float64) float64 {
	if v == 0 || math.IsInf(v, 0) || math.IsNaN(v) {
		return 0
	}
	unit := math.Pow(10, math.Floor(math.Log10(math.Abs(v)))-3)
	if unit >= 1 {
		return math.Round(v)
	}
	return math.Round(v/unit) / math.Round(1/unit)
}

// Median returns the middle value, or the mean of the two middle values.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	mid := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[mid]
	}
	return (sorted[mid-1] + sorted[mid]) / 2
}

// latencies is a histogram of durations from 1 us to 10 minutes, with three significant digits.
// It is safe for concurrent use.
type latencies struct {
	mu    sync.Mutex
	hist  *hdrhistogram.Histogram
	moved *hdrhistogram.Histogram // by the last MoveInto
	late  atomic.Int64            // durations of at least LateAfter; never reset
}

func NewLatencies() *latencies {
	return &latencies{hist: hdrhistogram.New(1, (10 * time.Minute).Microseconds(), 3)}
}

// Add records n occurrences of d.
func (l *latencies) Add(d time.Duration, n int64) {
	if d >= LateAfter {
		l.late.Add(n)
	}
	us := min(max(d.Microseconds(), 1), l.hist.HighestTrackableValue())
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.hist.RecordValues(us, n) //nolint:errcheck // us is within the range
}

// Into stores the percentiles in f, under names that begin with prefix.
func (l *latencies) Into(f Metrics, prefix string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.into(f, prefix)
}

// MoveInto is Into and Reset in one step, so that no latency is lost between them.
func (l *latencies) MoveInto(f Metrics, prefix string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.into(f, prefix)
	l.moved = hdrhistogram.Import(l.hist.Export())
	l.hist.Reset()
}

// Restore adds again what the last MoveInto has taken.
func (l *latencies) Restore() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hist.Merge(l.moved)
}

func (l *latencies) into(f Metrics, prefix string) {
	if l.hist.TotalCount() == 0 {
		return
	}
	for _, q := range []struct {
		name string
		at   float64
	}{{"p50", 50}, {"p90", 90}, {"p99", 99}, {"p999", 99.9}, {"max", 100}} {
		f[prefix+"_"+q.name+"_us"] = float64(l.hist.ValueAtQuantile(q.at))
	}
}

// Reset clears the histogram.
func (l *latencies) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hist.Reset()
}
