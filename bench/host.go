package main

import (
	"fmt"
	"os"
	"time"
)

// hostCounts is what the whole machine has counted since it started. It tells a slow
// server from a virtual machine that was made to wait by its host.
type hostCounts struct {
	ticks  int64 // of all processors
	stolen int64 // of these: a processor had work, and the host ran something else
	faults int64 // of pages, in all processes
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
	h.faults, err = procNumber("/proc/vmstat", "pgfault ")
	return h, err
}

// parseTicks reads the first line of /proc/stat. The times of guests, which end it,
// are a part of user and nice already.
func parseTicks(stat string) (h hostCounts, err error) {
	var user, nice, system, idle, io, irq, soft int64
	_, err = fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &io, &irq, &soft, &h.stolen)
	h.ticks = user + nice + system + idle + io + irq + soft + h.stolen
	return h, err
}

// into writes the figures of the time d since before was read.
func (h hostCounts) into(f figures, before hostCounts, d time.Duration) {
	f["stolen_pct"] = 100 * float64(h.stolen-before.stolen) / float64(max(h.ticks-before.ticks, 1))
	f["page_faults_per_s"] = float64(h.faults-before.faults) / d.Seconds()
}
