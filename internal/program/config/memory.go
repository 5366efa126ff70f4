package config

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// memoryShares caps the defaults of these settings at the memory limit divided by the
// given number. Together with the budgets for request bodies they leave about half of
// the limit, less what the key-value store, open jobs and ephemeral queues use, for partitions, cursors
// and the garbage collector. The tail counts twice, because it may double while it is flushed.
var memoryShares = map[string]int64{
	"QUEEN_DEDUP_CACHE_MB": 8, "QUEEN_TAIL_MB": 16, "QUEEN_ADMIT_MAX_MB": 16, "QUEEN_KV_MAX_MB": 8,
	"QUEEN_EPHEMERAL_MAX_BYTES": 8, "QUEEN_OPEN_JOBS_MB": 8, "QUEEN_POP_MAX_BYTES": 8,
}

// memoryQuotas follow only the limit of a cgroup, because released versions have stored that much on any machine.
var memoryQuotas = []string{"QUEEN_KV_MAX_MB", "QUEEN_EPHEMERAL_MAX_BYTES"}

// machineStep is the unit to which the memory of a machine is rounded down. Machines of one type differ by some pages,
// and the members of a cluster should derive the same defaults.
const machineStep = 128 * mebi

// memoryLimit returns the least of the machine's memory, the limit of the cgroup and GOMEMLIMIT, in bytes, or 0 if none
// is known.
func memoryLimit(ofCgroup int64) int64 {
	ofMachine, _ := memlimit.FromSystem() //nolint:errcheck // it is 0 on a system that does not tell
	if ofMachine >= 4*machineStep {
		ofMachine -= ofMachine % machineStep
	}
	limits := []int64{ofCgroup, int64(ofMachine)}
	if os.Getenv("GOMEMLIMIT") != "" {
		limits = append(limits, debug.SetMemoryLimit(-1)) // this only reads it
	}
	limits = slices.DeleteFunc(limits, func(limit int64) bool { return limit <= 0 || limit == math.MaxInt64 })
	if len(limits) == 0 {
		return 0
	}
	return slices.Min(limits)
}

// cgroupLimit returns the limit of the process's cgroup, v1 or v2, in bytes, and
// 0 when there is none.
func cgroupLimit() (int64, error) {
	limit, err := memlimit.FromCgroup()
	if errors.Is(err, memlimit.ErrNoLimit) || errors.Is(err, memlimit.ErrNoCgroup) || errors.Is(err, os.ErrNotExist) ||
		errors.Is(err, memlimit.ErrCgroupsNotSupported) {
		return 0, nil
	}
	return int64(min(limit, math.MaxInt64)), err
}

// fitMemory lowers the defaults that are too large for a memory limit in bytes. It
// never changes a value that the operator has set.
func (c *Config) fitMemory(ofProcess, ofCgroup int64) error {
	c.MemoryBytes = ofProcess
	for i := range c.Values {
		v := &c.Values[i]
		share, limit := memoryShares[v.Name], ofProcess
		if slices.Contains(memoryQuotas, v.Name) {
			limit = ofCgroup
		}
		if limit == 0 || share == 0 || v.Source != FromDefault || v.Name == "QUEEN_DEDUP_CACHE_MB" && !c.dedupOn {
			continue
		}
		usualText := v.Default
		if v.Name == "QUEEN_POP_MAX_BYTES" {
			usualText = strconv.FormatInt(c.Broker.PopMaxBytes, 10)
		}
		usual, err := strconv.ParseInt(usualText, 10, 64)
		fitted := max(limit/share/mebi, 1)
		if strings.HasSuffix(v.Name, "_BYTES") {
			fitted *= mebi
		}
		if err == nil && fitted < usual {
			v.Text, v.Source = strconv.FormatInt(fitted, 10), FromMemoryLimit
			err = v.set(c, v.Text)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", v.Name, err)
		}
	}
	return nil
}
