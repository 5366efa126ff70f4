//go:build linux && !portable

package platform

import (
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// BootID returns a text that differs after each start of the machine, or "" if there is none.
func BootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(id))
}

// Uptime returns the time since the machine started. Unlike Go's monotonic clock, it includes the time
// during which the machine was suspended.
func Uptime() (uptime time.Duration, known bool) {
	var t unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t)
	return time.Duration(t.Nano()), err == nil
}
