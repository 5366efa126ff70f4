package server

import (
	"log/slog"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"queend/internal/config"
)

// limitPeriod is how often the memory limit is read again. A container can be resized while it runs.
const limitPeriod = 5 * time.Second

// memoryLimit follows the memory limit of the process.
type memoryLimit struct {
	bytes  atomic.Int64
	read   func() (int64, error)
	logger *slog.Logger
}

// followMemoryLimit applies the limit, and returns a function that has its current value, or nil if there is none.
func followMemoryLimit(c *config.Config, logger *slog.Logger) func() int64 {
	if c.MemoryBytes == 0 {
		return nil
	}
	var lowered []any
	for _, v := range c.Values {
		if v.Source == config.FromMemoryLimit {
			lowered = append(lowered, v.Name, v.Text)
		}
	}
	l := &memoryLimit{read: config.MemoryLimit, logger: logger}
	l.set(c.MemoryBytes, lowered...)
	go func() {
		for range time.Tick(limitPeriod) {
			l.refresh()
		}
	}()
	return l.bytes.Load
}

// refresh keeps the limit if the new one cannot be read, because that of the machine would be far too high.
func (l *memoryLimit) refresh() {
	bytes, err := l.read()
	switch {
	case err != nil:
		l.logger.Debug("the cgroup's memory limit cannot be read", "error", err)
	case bytes > 0 && bytes != l.bytes.Load():
		l.set(bytes)
	}
}

// set also makes the garbage collector work harder before the kernel would kill the process. A tenth of the limit is
// left for memory that the runtime does not count. GOMEMLIMIT overrides that.
func (l *memoryLimit) set(bytes int64, fields ...any) {
	l.bytes.Store(bytes)
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(bytes - bytes/10)
	}
	l.logger.Info("memory limit", append([]any{"MiB", bytes >> 20}, fields...)...)
}
