package api

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"queend/broker"
)

// Sampling of the process for the charts of dashboards.
const (
	sampleInterval = 15 * time.Second
	samplesKept    = 7 * broker.Day
)

// samples sums up the values that one figure had.
type samples struct {
	count               int
	sum, min, max, last float64
}

func sampleOf(value float64) samples { return samples{1, value, value, value, value} }

// add takes in later samples.
func (g *samples) add(later samples) {
	if g.count == 0 {
		*g = later
		return
	}
	*g = samples{g.count + later.count, g.sum + later.sum, min(g.min, later.min), max(g.max, later.max), later.last}
}

func (g *samples) mean() float64 { return g.sum / float64(g.count) }

// processPoint is what the process used in one bucket of time.
type processPoint struct {
	at           int64   // start of the bucket, microseconds
	user, system samples // processor time in hundredths of a percent of one core
	resident     samples // bytes
}

// processHistory keeps samples of processor and memory use by the minute, in memory only.
type processHistory struct {
	stop func()

	mu           sync.Mutex
	minutes      []processPoint
	at           int64 // of the last sample, microseconds
	user, system int64 // processor time used until then, microseconds
}

// start takes samples until stop is called.
func (h *processHistory) start(now func() int64) {
	h.at = now()
	h.user, h.system = cpuTime()
	ctx, cancel := context.WithCancel(context.Background())
	h.stop = cancel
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

// sample adds what the process has used since the last sample. Within one minute it
// takes at most a sample a second, since shorter ones are mostly noise.
func (h *processHistory) sample(now int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	minute, n := now-now%broker.Minute, len(h.minutes)
	if now <= h.at || n > 0 && h.minutes[n-1].at == minute && now-h.at < broker.Second {
		return
	}
	user, system := cpuTime()
	share := func(used int64) samples { return sampleOf(float64(used) * 10_000 / float64(now-h.at)) }
	h.minutes = addPoint(h.minutes, processPoint{minute, share(user - h.user), share(system - h.system), sampleOf(float64(residentMemory()))})
	h.minutes = h.minutes[slices.IndexFunc(h.minutes, func(p processPoint) bool { return p.at > now-samplesKept }):]
	h.at, h.user, h.system = now, user, system
}

// addPoint adds a point to the last bucket, or as a new one.
func addPoint(points []processPoint, p processPoint) []processPoint {
	if len(points) == 0 || points[len(points)-1].at != p.at {
		return append(points, p)
	}
	last := &points[len(points)-1]
	last.user.add(p.user)
	last.system.add(p.system)
	last.resident.add(p.resident)
	return points
}

// between takes a sample and returns the non-empty buckets of width step in [from, to),
// oldest first.
func (h *processHistory) between(now, from, to, step int64) (points []processPoint) {
	h.sample(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.minutes {
		if p.at >= from && p.at < to {
			p.at -= p.at % step
			points = addPoint(points, p)
		}
	}
	return points
}

// cpuTime is what the process has used, microseconds.
func cpuTime() (user, system int64) {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0, 0
	}
	return usage.Utime.Sec*broker.Second + usage.Utime.Usec, usage.Stime.Sec*broker.Second + usage.Stime.Usec
}

// residentMemory is what of the process is in RAM, bytes; 0 when the system
// does not say.
func residentMemory() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(text))
	if len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.ParseInt(fields[1], 10, 64)
	return pages * int64(os.Getpagesize())
}
