//go:build linux

package crash

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"queend/internal/backup"
	"queend/internal/broker"
	"queend/log"
)

// childSettings configures the broker in a child process.
type childSettings struct {
	Dir    string
	Manual bool
	Ahead  int64
	Sync   log.SyncMode
	Writer log.Writer
	Bucket bool // see tracedBucket
}

// syncInterval is the sync period in log.SyncInterval mode.
const syncInterval = 30 * time.Millisecond

// Exit codes of the child when its log fails and when it cannot start.
const (
	exitFailed  = 5
	exitRefused = 1 // it did not start
)

// childMain runs the broker in the child process. It reads one call per line from stdin and writes
// the replies to stdout.
func childMain(settings string) int {
	var s childSettings
	if err := json.Unmarshal([]byte(settings), &s); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	r := &rig{ahead: &atomic.Int64{}}
	r.ahead.Store(s.Ahead)
	cfg := r.config(s.Dir)
	cfg.Manual, cfg.Sync, cfg.SyncInterval, cfg.LogWriter = s.Manual, s.Sync, syncInterval, s.Writer
	cfg.OnFail = func(err error) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(exitFailed)
	}
	cfg.Log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	cfg.StatDisk = nil // the file system of the test answers statfs
	if s.Bucket {
		bucket, err := newTracedBucket(s.Dir)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		cfg.Objects = objectConfig(bucket)
	}
	var err error
	if r.b, err = broker.Open(cfg); err != nil {
		fmt.Fprintf(os.Stderr, "open: %v\n", err)
		return 1
	}
	var mu sync.Mutex
	out := json.NewEncoder(os.Stdout)
	answer := func(a reply) {
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(a) //nolint:errcheck // it fails only if the parent is gone
	}
	answer(reply{})
	in := json.NewDecoder(bufio.NewReader(os.Stdin))
	for {
		var c call
		if in.Decode(&c) != nil {
			return 0
		}
		if c.Op == "close" {
			// An injected error may also fail the last upload, which the check of the bucket allows for.
			if err := r.b.Close(context.Background()); err != nil && !errors.Is(err, backup.ErrNotBackedUp) {
				fmt.Fprintln(os.Stderr, err)
				return exitFailed
			}
			answer(reply{ID: c.ID})
			return 0
		}
		go func() { answer(r.do(&c)) }()
	}
}

// child is a broker's process.
type child struct {
	t    *testing.T
	cmd  *exec.Cmd
	in   io.WriteCloser
	said bytes.Buffer // its standard error; read only after it has exited
	gone chan struct{}

	mu      sync.Mutex
	next    int
	waiting map[int]chan reply
}

// startLimit and endLimit are the timeouts for starting and for exiting after a kill.
const (
	startLimit = 30 * time.Second
	endLimit   = 10 * time.Second
)

// startChild starts a broker. ok is false when it ended before it was ready.
func startChild(t *testing.T, s childSettings) (c *child, ok bool) {
	t.Helper()
	text, err := json.Marshal(s)
	must(t, err)
	c = &child{t: t, gone: make(chan struct{}), waiting: map[int]chan reply{}}
	c.cmd = exec.Command("/proc/self/exe")
	c.cmd.Env = childEnv(string(text))
	c.cmd.Stderr = io.MultiWriter(&c.said, childLog())
	c.in, err = c.cmd.StdinPipe()
	must(t, err)
	out, err := c.cmd.StdoutPipe()
	must(t, err)
	ready := c.expect(0)
	must(t, c.cmd.Start())
	t.Cleanup(c.kill)
	go c.listen(out)
	select {
	case _, ok = <-ready:
	case <-time.After(startLimit):
		t.Errorf("the broker is not ready after %v", startLimit)
		c.kill()
	}
	return c, ok
}

// childLog returns the destination of the children's logs. They are discarded by default,
// because brokers on a failing disk log a lot.
func childLog() io.Writer {
	if os.Getenv("CRASH_LOG") != "" {
		return os.Stderr
	}
	return io.Discard
}

func (c *child) expect(id int) chan reply {
	c.mu.Lock()
	defer c.mu.Unlock()
	ch := make(chan reply, 1)
	if c.waiting == nil {
		close(ch)
		return ch
	}
	c.waiting[id] = ch
	return ch
}

// listen dispatches replies to their callers until the process exits.
func (c *child) listen(out io.Reader) {
	dec := json.NewDecoder(bufio.NewReader(out))
	for {
		var r reply
		if dec.Decode(&r) != nil {
			break
		}
		c.mu.Lock()
		ch := c.waiting[r.ID]
		delete(c.waiting, r.ID)
		c.mu.Unlock()
		if ch != nil {
			ch <- r
		}
	}
	c.mu.Lock()
	for _, ch := range c.waiting {
		close(ch)
	}
	c.waiting = nil
	c.mu.Unlock()
	_ = c.cmd.Wait() // it was killed, or its log failed
	close(c.gone)
}

// do makes a call. ok is false if the process exited without a response.
func (c *child) do(what call) (reply, bool) {
	c.mu.Lock()
	c.next++
	what.ID = c.next
	c.mu.Unlock()
	ch := c.expect(what.ID)
	line, err := json.Marshal(what)
	if err != nil {
		panic(err)
	}
	c.mu.Lock()
	_, err = c.in.Write(append(line, '\n'))
	c.mu.Unlock()
	if err != nil {
		return reply{}, false
	}
	select {
	case r, ok := <-ch:
		return r, ok
	case <-time.After(patience + 5*time.Second):
		c.t.Errorf("no answer to %q", what.Op)
		return reply{}, false
	}
}

// ended waits for the process to exit and returns its exit code and standard error. The code is
// -1 if it was killed.
func (c *child) ended() (code int, said string) {
	select {
	case <-c.gone:
		return c.cmd.ProcessState.ExitCode(), c.said.String()
	case <-time.After(patience):
		c.t.Errorf("process %d does not end", c.cmd.Process.Pid)
		return -1, ""
	}
}

// kill ends the process.
func (c *child) kill() {
	_ = c.cmd.Process.Kill() // it may be gone
	select {
	case <-c.gone:
	case <-time.After(endLimit):
		c.t.Errorf("process %d does not end", c.cmd.Process.Pid)
	}
}
