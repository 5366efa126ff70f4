//go:build linux && !portable

package platform

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Yield lets other runnable threads use this CPU.
func Yield() {
	_, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) //nolint:errcheck // it cannot fail
}

// ResidentMemory returns the resident set size of the process in bytes, or 0 if it cannot be read.
func ResidentMemory() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(text))
	if len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.ParseInt(fields[1], 10, 64) //nolint:errcheck // 0 stands for unknown
	return pages * int64(os.Getpagesize())
}
