package load

import (
	"fmt"
	"os"
	"time"

	"queend/bench/internal/process"
)

// hostCounts are counters of the whole machine since boot. They distinguish a slow server from
// a virtual machine that its host has starved of CPU time.
type hostCounts struct {
	ticks  int64 // CPU ticks, summed over all processors
	stolen int64 // ticks in which a processor had work but the host ran something else
	faults int64 // page faults in all processes
}

func readHost() (hostCounts, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return hostCounts{}, err
	}
	h, err := parseTicks(string(stat))
	if err != nil {
		return h, fmt.Errorf("/proc/stat: %w", err)
	}
	h.faults, err = process.ProcNumber("/proc/vmstat", "pgfault ")
	return h, err
}

// parseTicks parses the first line of /proc/stat. It skips the guest times at the end, which
// user and nice already include.
func parseTicks(stat string) (h hostCounts, err error) {
	var user, nice, system, idle, io, irq, soft int64
	_, err = fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &io, &irq, &soft, &h.stolen)
	h.ticks = user + nice + system + idle + io + irq + soft + h.stolen
	return h, err
}

// into stores in f the metrics for the interval d since before was read.
func (h hostCounts) into(f Metrics, before hostCounts, d time.Duration) {
	f["stolen_pct"] = 100 * float64(h.stolen-before.stolen) / float64(max(h.ticks-before.ticks, 1))
	f["page_faults_per_s"] = float64(h.faults-before.faults) / d.Seconds()
}
