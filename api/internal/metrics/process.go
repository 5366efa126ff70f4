package metrics

import (
	"context"
	"slices"
	"sync"
	"time"

	"queend/internal/platform"
	"queend/internal/state"
)

const (
	sampleInterval = 15 * time.Second
	samplesKept    = 7 * state.Day
)

// Samples summarizes the sampled values of one metric.
type Samples struct {
	Count               int
	sum, Min, Max, Last float64
}

func sampleOf(value float64) Samples { return Samples{1, value, value, value, value} }

// add merges in samples that were taken later.
func (g *Samples) add(later Samples) {
	if g.Count == 0 {
		*g = later
		return
	}
	*g = Samples{g.Count + later.Count, g.sum + later.sum, min(g.Min, later.Min), max(g.Max, later.Max), later.Last}
}

func (g *Samples) Mean() float64 { return g.sum / float64(g.Count) }

// ProcessPoint is the CPU and memory use of the process in one time bucket.
type ProcessPoint struct {
	At           int64   // start of the bucket, microseconds
	User, System Samples // CPU time in hundredths of a percent of one core
	Resident     Samples // bytes
}

// ProcessHistory keeps a week of CPU and memory use in one-minute buckets, for dashboards. It is
// not persisted. It is safe for concurrent use after Start.
type ProcessHistory struct {
	Stop func()

	mu           sync.Mutex
	minutes      []ProcessPoint
	at           int64 // time of the last sample, microseconds
	user, system int64 // CPU time used until then, microseconds
}

// Start takes samples in the background until Stop is called.
func (h *ProcessHistory) Start(now func() int64) {
	h.at = now()
	h.user, h.system = CPUTime()
	ctx, cancel := context.WithCancel(context.Background())
	h.Stop = cancel
	go func() {
		ticker := time.NewTicker(sampleInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				h.sample(now())
			}
		}
	}()
}

// sample records the use since the last sample. Within one bucket it takes at most one sample a
// second, since shorter intervals are mostly noise.
func (h *ProcessHistory) sample(now int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	minute, n := now-now%state.Minute, len(h.minutes)
	if now <= h.at || n > 0 && h.minutes[n-1].At == minute && now-h.at < state.Second {
		return
	}
	user, system := CPUTime()
	share := func(used int64) Samples { return sampleOf(float64(used) * 10_000 / float64(now-h.at)) }
	h.minutes = addPoint(h.minutes, ProcessPoint{minute, share(user - h.user), share(system - h.system), sampleOf(float64(platform.ResidentMemory()))})
	h.minutes = h.minutes[slices.IndexFunc(h.minutes, func(p ProcessPoint) bool { return p.At > now-samplesKept }):]
	h.at, h.user, h.system = now, user, system
}

// addPoint merges p into the last bucket, or appends it if it starts a new one.
func addPoint(points []ProcessPoint, p ProcessPoint) []ProcessPoint {
	if len(points) == 0 || points[len(points)-1].At != p.At {
		return append(points, p)
	}
	last := &points[len(points)-1]
	last.User.add(p.User)
	last.System.add(p.System)
	last.Resident.add(p.Resident)
	return points
}

// Between takes a sample and returns the non-empty buckets of width step in [from, to),
// oldest first. shift is added to the time of each sample.
func (h *ProcessHistory) Between(now, shift, from, to, step int64) (points []ProcessPoint) {
	h.sample(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.minutes {
		if p.At += shift; p.At >= from && p.At < to {
			p.At -= p.At % step
			points = addPoint(points, p)
		}
	}
	return points
}

// CPUTime returns the CPU time that the process has used, in microseconds.
func CPUTime() (user, system int64) {
	u, s := platform.CPUTime()
	return u.Microseconds(), s.Microseconds()
}
