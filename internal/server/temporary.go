package server

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"queend/internal/cli/exit"
	"queend/internal/config"
	"queend/internal/engine"
)

// RunTemporary is Load and Run for a broker whose data lasts as long as the process, and whose clock tests can advance.
func RunTemporary(environ []string, stderr io.Writer) (code int) {
	report := func(err error, failure int) int {
		fmt.Fprintf(stderr, "queend: -temporary: %v\n", err)
		return failure
	}
	env := config.NewEnvironment(environ)
	if env.Get("QUEEN_DATA_DIR")+env.Get("FILE_BUFFER_DIR") != "" || config.HasBucket(env) ||
		config.MeansMember(environ) {
		err := errors.New("it cannot have QUEEN_DATA_DIR, FILE_BUFFER_DIR, a bucket or the settings of a cluster")
		return report(err, exit.Usage)
	}
	dir, err := os.MkdirTemp("", "queend-")
	if err != nil {
		return report(err, exit.Failure)
	}
	defer func() {
		if err := os.RemoveAll(dir); err != nil {
			code = report(err, exit.Failure)
		}
	}()
	c, code := Load(environ, dir, stderr)
	if c == nil {
		return code
	}
	return run(c, stderr, setTestClock(&c.Broker))
}

// setTestClock gives a broker a clock that runs like the real one, and returns a function that moves it forward.
func setTestClock(c *engine.Config) (advance func(micros int64)) {
	var ahead atomic.Int64
	setClocks(c)
	now := c.Now
	c.Now, c.Wall = func() int64 { return now() + ahead.Load() }, nil
	return func(micros int64) { ahead.Add(micros) }
}
