package server

import (
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"queend/internal/platform"
)

// abortOnCrash makes a panic or a fatal error of the runtime end the process
// with SIGABRT. By default Go exits with 2, which supervisors must take for a
// bad setting that no restart helps. Core dumps are switched off first, since
// they would hold keys and payloads. Setting GOTRACEBACK overrides both.
func abortOnCrash(logger *slog.Logger) {
	if os.Getenv("GOTRACEBACK") != "" {
		return
	}
	if err := platform.DisableCoreDumps(); err != nil {
		logger.Warn("core dumps cannot be switched off", "error", err)
	}
	debug.SetTraceback("crash")
}

// notifySystemd sends a state to systemd. Without NOTIFY_SOCKET it does nothing.
func notifySystemd(logger *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		logger.Warn("systemd cannot be notified", "error", err)
	}
}

// startExtension is the extra start time that one notification requests from systemd.
const startExtension = 90 * time.Second

// extendStart keeps systemd's start time-out from expiring until stop is called.
// Replaying a large log can take longer than any fixed time-out, and a start
// that is killed would begin again from the same place.
func extendStart(logger *slog.Logger, every time.Duration, status func() string) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			state := fmt.Sprintf("STATUS=%s\nEXTEND_TIMEOUT_USEC=%d", status(), startExtension.Microseconds())
			notifySystemd(logger, state)
			select {
			case <-stopped:
				return
			case <-time.After(every):
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stopped)
		running.Wait()
	})
}
