package server

import (
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"time"

	"queend/internal/config"
)

// The collector's usual pace lets the heap grow to twice what is alive. For an idle
// broker of 30 MB that is a collection for every few pushes, so there is a fixed room
// for garbage beside it. The rest of the room goes by what a collection costs, which is
// the memory with pointers: a million partitions get as much again as they take, or pops
// would wait for the collector more often; payloads and hashes of ids get a quarter.
//
// What is alive goes up and down with every flush. A heap that followed it would give
// pages back and ask for them again all the time, and in a virtual machine a fresh page
// can cost as much as storing the messages that fill it. So the heap keeps the size that
// it has needed of late. What a busy time has left behind goes back once it is quiet.
const (
	garbageFixed = 64 << 20 // bytes
	leastLive    = 16 << 20 // bytes: less has a smaller room, in proportion

	pacePeriod = 2 * time.Second
	peakTime   = 30       // periods for which the heap keeps its size
	quietBytes = 4 << 20  // allocated in a period: less is quiet
	quietTime  = 5        // periods in a row, before memory is given back
	worthBytes = 64 << 20 // of memory: less is not worth a collection
)

// pacer decides the pace of the collector.
type pacer struct {
	percent   int              // set last
	peaks     [peakTime]uint64 // the largest goal of each period, the newest first
	allocated uint64           // in all, at the end of the last period
	quiet     int              // periods in a row without much being allocated
}

// heap is what the runtime says about memory, in bytes.
type heap struct {
	live      uint64 // at the end of the last collection
	scanned   uint64 // of what is in use: it may have pointers
	allocated uint64 // in all since the start
	held      uint64 // from the system and not given back
}

// goal is the size at which the heap needs its next collection.
func (h heap) goal() uint64 {
	return max(h.live, leastLive) + garbageFixed + min(h.live/4+2*h.scanned, h.live)
}

// pace is told the heap as the last collection has left it. It returns the percent to
// set, 0 to leave it.
func (p *pacer) pace(h heap) (percent int) {
	p.peaks[0] = max(p.peaks[0], h.goal())
	goal, live := slices.Max(p.peaks[:]), max(h.live, leastLive)
	want := int(100 * (goal - live) / live)
	if want < p.percent*19/20 || want > p.percent*21/20 { // each change stops the world for a moment
		p.percent, percent = want, want
	}
	return percent
}

// period is told the heap once a period. It returns whether to give memory back now.
func (p *pacer) period(h heap) (giveBack bool) {
	copy(p.peaks[1:], p.peaks[:])
	p.peaks[0] = 0
	if p.quiet++; h.allocated-p.allocated > quietBytes {
		p.quiet = 0
	}
	p.allocated = h.allocated
	if p.quiet != quietTime {
		return false
	}
	clear(p.peaks[:])
	return h.held > h.live+worthBytes
}

// paceCollector lets a pacer decide until the process ends. Who sets GOGC or
// GOMEMLIMIT has decided otherwise.
func paceCollector() {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	collections := make(chan struct{}, 1)
	tellOfCollections(collections)
	go func() {
		p := pacer{percent: 100}
		var collected heap
		for periods := time.Tick(pacePeriod); ; {
			select {
			case <-collections:
				collected = readHeap()
			case <-periods:
				if p.period(readHeap()) {
					debug.FreeOSMemory()
					collected = readHeap()
				}
			}
			if percent := p.pace(collected); percent > 0 {
				debug.SetGCPercent(percent)
			}
		}
	}()
}

// tellOfCollections sends now, and soon after each collection, if there is room.
func tellOfCollections(to chan<- struct{}) {
	runtime.AddCleanup(new(*byte), tellOfCollections, to) // a pointer shares its memory with nothing
	select {
	case to <- struct{}{}:
	default:
	}
}

func readHeap() heap {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/scan/heap:bytes"},
	}
	metrics.Read(samples)
	return heap{
		live: samples[0].Value.Uint64(), allocated: samples[1].Value.Uint64(),
		held: samples[2].Value.Uint64() - samples[3].Value.Uint64(), scanned: samples[4].Value.Uint64(),
	}
}

// limitCollector makes the garbage collector work harder before the kernel would
// kill the process, whatever its pace. A tenth of the limit is left for memory
// that the runtime does not count. GOMEMLIMIT overrides it.
func limitCollector(c *config.Config, logger *slog.Logger) {
	if c.MemoryBytes == 0 {
		return
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(c.MemoryBytes - c.MemoryBytes/10)
	}
	fields := []any{"MiB", c.MemoryBytes >> 20}
	for _, v := range c.Values {
		if v.Source == config.FromMemoryLimit {
			fields = append(fields, v.Name, v.Text)
		}
	}
	logger.Info("memory limit", fields...)
}
