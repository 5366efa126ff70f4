package server

import (
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

// goalMB returns the heap size at which the runtime would collect, given these
// statistics.
func (p *pacer) goalMB(liveMB, scannedMB uint64) uint64 {
	p.pace(heapStats{live: liveMB << 20, scanned: scannedMB << 20})
	return liveMB * uint64(100+p.percent) / 100
}

func TestHeadroomFollowsTheCostOfACollection(t *testing.T) {
	for _, c := range []struct{ live, scanned, least, most uint64 }{ // MB
		{2, 2, 8, 10}, {32, 32, 90, 100}, {400, 200, 455, 470}, {4000, 4000, 4000, 4100}, {400, 0, 160, 170},
	} {
		var p pacer
		if garbage := p.goalMB(c.live, c.scanned) - c.live; garbage < c.least || garbage > c.most {
			t.Errorf("%+v: up to %d MB of garbage", c, garbage)
		}
		if p.pace(heapStats{live: c.live << 20 * 21 / 20, scanned: c.scanned << 20}) != 0 {
			t.Errorf("%+v: the pace is changed for 5 %% more", c)
		}
	}
}

func TestTheHeapKeepsItsSizeWhileFlushesComeAndGo(t *testing.T) {
	for name, c := range map[string]struct {
		allocates uint64
		periods   int
	}{"busy": {100 << 20, peakPeriods}, "quiet": {0, quietPeriods}} {
		var p, fresh pacer
		var h heapStats
		large := p.goalMB(200, 5)
		for i := range c.periods {
			if goal := p.goalMB(30+40*uint64(i%4), 5); goal < large*19/20 || goal > large*21/20 {
				t.Fatalf("%s: the goal goes from %d to %d MB in period %d", name, large, goal, i)
			}
			h.allocated += c.allocates
			p.endPeriod(h)
		}
		if goal, want := p.goalMB(150, 5), fresh.goalMB(150, 5); goal != want {
			t.Errorf("%s: the goal is %d MB when the peak is long over, want %d", name, goal, want)
		}
	}
}

func TestMemoryThatIsFreedWithoutRequestsIsReturnedOnceTheBrokerIsQuiet(t *testing.T) {
	var p pacer
	p.shrunk.Store(true)
	for period := 1; period <= 3*quietPeriods; period++ {
		if period == 2*quietPeriods {
			p.shrunk.Store(true)
		}
		if got := p.endPeriod(heapStats{}); got != (period == quietPeriods || period == 2*quietPeriods) {
			t.Errorf("period %d returns memory: %v", period, got)
		}
	}
}

func TestEveryCollectionIsNotified(t *testing.T) {
	collections := make(chan struct{}, 1)
	notifyCollections(collections)
	for i := range 4 {
		select {
		case <-collections:
		case <-time.After(time.Minute):
			t.Fatalf("collection %d was not told", i)
		}
		runtime.GC()
	}
}

func TestMemoryIsGivenBackOnceAfterABusyTime(t *testing.T) {
	p := pacer{percent: 100}
	h := heapStats{live: 300 << 20, held: 800 << 20}
	given := 0
	for i := range 60 {
		if i < 20 {
			h.allocated += 100 << 20
		} else {
			h.allocated += 1 << 20
		}
		if p.endPeriod(h) {
			if i < 20+quietPeriods-1 {
				t.Fatalf("given back in period %d, while it was busy or just after", i)
			}
			given++
		}
	}
	if given != 1 {
		t.Fatalf("given back %d times", given)
	}
}

func TestALittleMemoryIsNotWorthACollection(t *testing.T) {
	p := pacer{percent: 100}
	for range 20 {
		if p.endPeriod(heapStats{live: 30 << 20, held: 80 << 20}) {
			t.Fatal("given back")
		}
	}
}

func TestTheCollectorFollowsTheMemoryLimit(t *testing.T) {
	const unchanged = 1 << 50
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(unchanged))
	l := memoryLimit{logger: slog.New(slog.DiscardHandler)}
	for _, c := range []struct {
		variable               string
		read, limit, collector int64
		err                    error
	}{
		{"", 0, 0, unchanged, nil},
		{"5GiB", 5 << 30, 5 << 30, unchanged, nil},
		{"", 10 << 30, 10 << 30, 9 << 30, nil},
		{"", 64 << 30, 10 << 30, 9 << 30, os.ErrPermission},
		{"", 20 << 30, 20 << 30, 18 << 30, nil},
	} {
		t.Setenv("GOMEMLIMIT", c.variable)
		l.read = func() (int64, error) { return c.read, c.err }
		l.refresh()
		if got := debug.SetMemoryLimit(-1); got != c.collector || l.bytes.Load() != c.limit {
			t.Errorf("%+v: the limit is %d, and that of the collector %d", c, l.bytes.Load(), got)
		}
	}
}
