//go:build !linux || portable

package platform

import (
	"runtime"
	"runtime/metrics"
)

// Yield lets other runnable goroutines use this thread.
func Yield() { runtime.Gosched() }

// ResidentMemory estimates the resident set size of the process in bytes, as the memory that the Go
// runtime has obtained from the system and not returned.
func ResidentMemory() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
}
