//go:build !linux || portable

package platform

import "time"

// BootID is known only on Linux.
func BootID() string { return "" }

// Uptime is known only on Linux.
func Uptime() (uptime time.Duration, known bool) { return 0, false }
