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
	"QUEEN_EPHEMERAL_MAX_BYTES": 8, "QUEEN_OPEN_JOBS_MB": 8, "QUEEN_POP_MAX_BYTES": 8, "QUEEN_MAX_BODY_BYTES": 8,
}

// machineStep is the unit to which the memory of a machine is rounded down. Machines of one type differ by some pages,
// and the members of a cluster should derive the same defaults.
const machineStep = 128 * mebi

// MemoryLimit returns the least of the machine's memory, the limits of the cgroup and GOMEMLIMIT, in bytes, or 0 if
// none is known. An error concerns the cgroup, and the limit is then that of the others.
func MemoryLimit() (int64, error) {
	ofMachine, _ := memlimit.FromSystem() //nolint:errcheck // it is 0 on a system that does not tell
	if ofMachine >= 4*machineStep {
		ofMachine -= ofMachine % machineStep
	}
	hard, hardErr := cgroupMax()
	high, highErr := cgroupHigh(os.DirFS("/"))
	limits := []int64{hard, high, int64(ofMachine)}
	if os.Getenv("GOMEMLIMIT") != "" {
		limits = append(limits, debug.SetMemoryLimit(-1)) // this only reads it
	}
	return leastLimit(limits...), errors.Join(hardErr, highErr)
}

// leastLimit returns the least of some limits, of which 0 and math.MaxInt64 mean none, or 0.
func leastLimit(limits ...int64) int64 {
	limits = slices.DeleteFunc(limits, func(limit int64) bool { return limit <= 0 || limit == math.MaxInt64 })
	if len(limits) == 0 {
		return 0
	}
	return slices.Min(limits)
}

// fitMemory lowers the defaults that are too large for a memory limit in bytes. It
// never changes a value that the operator has set.
func (c *Config) fitMemory(limit int64) error {
	c.MemoryBytes = limit
	for i := range c.Values {
		v := &c.Values[i]
		share := memoryShares[v.Name]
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
