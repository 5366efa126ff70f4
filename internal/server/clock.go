package server

import (
	"sync/atomic"
	"time"

	"queend/internal/engine"
	"queend/internal/platform"
	"queend/internal/state"
)

// setClocks gives a broker the clocks of the machine.
func setClocks(c *engine.Config) {
	steady := newSteadyClock(platform.Uptime)
	c.Now, c.Wall = steady.now, wallTime
	if steady.uptime != nil {
		c.BootID, c.BootedAt = platform.BootID(), steady.startedAt-steady.upAtStart.Microseconds()
	}
}

func wallTime() int64 { return time.Now().UnixMicro() }

// steadyClock starts at the wall time, and then counts the time that passes, whatever the system clock
// does. Go's monotonic clock stands while the machine is suspended, so the uptime corrects it.
type steadyClock struct {
	start     time.Time
	startedAt int64                        // wall time
	uptime    func() (time.Duration, bool) // nil if it is unknown
	upAtStart time.Duration

	checked   atomic.Int64 // microseconds since start at which uptime was last read
	suspended atomic.Int64 // microseconds
}

// uptimeInterval spares most readings a system call. It takes longer than that to suspend a machine
// and wake it, so the first reading after that is correct.
const uptimeInterval = 5 * state.Millisecond

func newSteadyClock(uptime func() (time.Duration, bool)) *steadyClock {
	c := &steadyClock{start: time.Now(), startedAt: wallTime()}
	if up, known := uptime(); known {
		c.uptime, c.upAtStart = uptime, up
	}
	return c
}

func (c *steadyClock) now() int64 {
	running := time.Since(c.start).Microseconds()
	if c.uptime != nil && running-c.checked.Load() >= uptimeInterval {
		c.measureSuspension()
		c.checked.Store(running)
	}
	return c.startedAt + running + c.suspended.Load()
}

// measureSuspension reads the clocks in the order in which a delay between them makes the result too
// small, and keeps the largest one.
func (c *steadyClock) measureSuspension() {
	up, _ := c.uptime()
	measured := (up - c.upAtStart - time.Since(c.start)).Microseconds()
	for old := c.suspended.Load(); measured > old && !c.suspended.CompareAndSwap(old, measured); {
		old = c.suspended.Load()
	}
}
