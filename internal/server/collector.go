package server

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"time"
)

// By default the garbage collector lets the heap grow to twice the live data. For an
// idle broker of 30 MB that means a collection every few pushes, so the pacer adds a
// fixed headroom. The remaining headroom follows the cost of a collection, which is
// the memory that contains pointers. A million partitions get as much again as they
// occupy, or pops would wait for the collector more often; payloads and id hashes get
// a quarter.
//
// Live data rises and falls with every flush. A heap that followed it would keep
// returning pages to the system and faulting them in again, often while the broker
// holds its lock. In a virtual machine, a page that had to come from the host took 11
// us, as long as storing four messages. The heap therefore keeps its recent peak size,
// and memory is returned only after the broker has become quiet.
const (
	fixedHeadroom = 64 << 20 // bytes
	minLive       = 16 << 20 // bytes; a smaller heap gets proportionally less headroom

	pacePeriod       = 2 * time.Second
	peakPeriods      = 30       // periods for which the heap keeps its peak size
	quietBytes       = 4 << 20  // a period that allocates at most this much is quiet
	quietPeriods     = 5        // consecutive quiet periods before memory is returned
	releaseThreshold = 64 << 20 // returning fewer bytes is not worth a collection
)

// pacer computes the GC percentage from heap statistics. It does not call the runtime,
// so that tests can drive it.
type pacer struct {
	percent   int                 // the GC percentage in effect
	peaks     [peakPeriods]uint64 // the largest goal of each period, the newest first
	allocated uint64              // cumulative bytes at the end of the last period
	quiet     int                 // consecutive quiet periods
	shrunk    atomic.Bool         // much has been freed without a request, so heapStats.live is too high
}

// heapStats holds the runtime's memory statistics, in bytes.
type heapStats struct {
	live      uint64 // at the end of the last collection
	scanned   uint64 // the part of the heap that may contain pointers
	allocated uint64 // cumulative since the start
	held      uint64 // obtained from the system and not returned
}

// goal is the heap size at which the next collection should run.
func (h heapStats) goal() uint64 {
	return max(h.live, minLive) + fixedHeadroom + min(h.live/4+2*h.scanned, h.live)
}

// pace takes the statistics of the last collection and returns the GC percentage to
// set, or 0 for no change.
func (p *pacer) pace(h heapStats) (percent int) {
	p.peaks[0] = max(p.peaks[0], h.goal())
	goal, live := slices.Max(p.peaks[:]), max(h.live, minLive)
	want := int(100 * (goal - live) / live)
	if want < p.percent*19/20 || want > p.percent*21/20 { // each change stops the world for a moment
		p.percent, percent = want, want
	}
	return percent
}

// endPeriod is called every pacePeriod. It reports whether to return memory to the
// system now.
func (p *pacer) endPeriod(h heapStats) (giveBack bool) {
	copy(p.peaks[1:], p.peaks[:])
	p.peaks[0] = 0
	p.quiet++
	if h.allocated-p.allocated > quietBytes {
		p.quiet = 0
	}
	p.allocated = h.allocated
	if p.quiet >= quietPeriods && p.shrunk.Swap(false) {
		clear(p.peaks[:])
		return true
	}
	if p.quiet != quietPeriods {
		return false
	}
	clear(p.peaks[:])
	return h.held > h.live+releaseThreshold
}

// paceCollector runs a pacer until the process ends, unless the operator has tuned the
// collector with GOGC or GOMEMLIMIT. onShrink tells it that much memory has become garbage.
func paceCollector() (onShrink func()) {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return nil
	}
	p := &pacer{percent: 100}
	collections := make(chan struct{}, 1)
	notifyCollections(collections)
	go func() {
		var collected heapStats
		for periods := time.Tick(pacePeriod); ; {
			select {
			case <-collections:
				collected = readHeap()
			case <-periods:
				if p.endPeriod(readHeap()) {
					debug.FreeOSMemory()
					collected = readHeap()
				}
			}
			if percent := p.pace(collected); percent > 0 {
				debug.SetGCPercent(percent)
			}
		}
	}()
	return func() { p.shrunk.Store(true) }
}

// releaseBootMemory returns the buffers in which the log and the checkpoint were read. An idle broker would keep
// them for minutes, because it allocates too little to start a collection.
func releaseBootMemory() { debug.FreeOSMemory() }

// notifyCollections sends to the channel now and soon after each collection, without
// blocking.
func notifyCollections(to chan<- struct{}) {
	runtime.AddCleanup(new(*byte), notifyCollections, to) // a pointer, because tiny allocations without one share a block
	select {
	case to <- struct{}{}:
	default:
	}
}

func readHeap() heapStats {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/scan/heap:bytes"},
	}
	metrics.Read(samples)
	return heapStats{
		live: samples[0].Value.Uint64(), allocated: samples[1].Value.Uint64(),
		held: samples[2].Value.Uint64() - samples[3].Value.Uint64(), scanned: samples[4].Value.Uint64(),
	}
}

// measureHeap is engine.Config.MeasureHeap.
func measureHeap(collect bool) (live int64, collections uint64) {
	if collect {
		runtime.GC()
	}
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64()), samples[1].Value.Uint64()
}
