package server

import (
	"context"
	"fmt"
	"io"
	"os/signal"
	"syscall"
	"time"

	"queend/internal/cli/exit"
	"queend/internal/config"
)

const (
	// filesTimeout is how long a member waits for its files. It is short, because a person who has
	// mistyped a path waits too.
	filesTimeout = 8 * time.Second
	filesPause   = 200 * time.Millisecond
)

// Load returns the settings for Run, or nil and the exit code. A member of a cluster first waits for a
// data directory or a secret that is not there yet.
func Load(environ []string, data string, stderr io.Writer) (*config.Config, int) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	c, code := loadWithin(ctx, filesTimeout, environ, data, stderr)
	if ctx.Err() != nil {
		return nil, exit.OK
	}
	return c, code
}

func loadWithin(ctx context.Context, limit time.Duration, environ []string, data string, stderr io.Writer) (*config.Config, int) {
	deadline := time.Now().Add(limit)
	for first := true; ; first = false {
		c, err := config.Load(environ, data)
		if err == nil {
			err = c.CheckServing()
		}
		if err == nil {
			trial := *c // Member adds notices, and Run calls it again
			if _, err = trial.Member(); !config.MayMend(err) || exit.CodeOf(err) != exit.Usage {
				return c, exit.OK // Run reports any other error
			}
		}
		if !config.MayMend(err) || !config.MeansMember(environ) || time.Now().After(deadline) {
			fmt.Fprintf(stderr, "queend: %v\n", err)
			return nil, loadFailureCode(err, environ)
		}
		if first {
			fmt.Fprintf(stderr, "queend: waiting up to %v, in case a mount is late: %v\n", limit, err)
		}
		select {
		case <-ctx.Done():
			return nil, exit.OK
		case <-time.After(filesPause):
		}
	}
}

// loadFailureCode has systemd start the broker again after an error that may mend itself. Any other
// caller gets the code of a bad setting, on which scripts rely.
func loadFailureCode(err error, environ []string) int {
	if config.MayMend(err) && config.NewEnvironment(environ).Get("NOTIFY_SOCKET") != "" {
		return exit.Failure
	}
	return exit.Usage
}
