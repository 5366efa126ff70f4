// Package clienttest gives the tests of an application a throw-away broker, whose clock they can advance.
package clienttest

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"queend/client"
)

// Broker is a running broker with a client. Its own methods fail the test if they cannot do their work.
type Broker struct {
	*client.Client
	URL          string
	DrainTimeout time.Duration // 30 seconds at first

	t testing.TB
}

// Start runs a broker on a free loopback port until the test ends, and then removes its data. Its program is
// QUEEND_BINARY, or queend on the PATH. It inherits no settings, so it cannot reach real data. Give each of its
// settings as NAME=value.
func Start(t testing.TB, settings ...string) *Broker {
	t.Helper()
	cmd := exec.Command(cmp.Or(os.Getenv("QUEEND_BINARY"), "queend"), "serve", "-temporary")
	// Without an address, tokens would open every one.
	cmd.Env = append([]string{"TMPDIR=" + t.TempDir(), "QUEEN_FSYNC=never", "QUEEN_BIND_ADDR=localhost"}, settings...)
	cmd.Env = append(cmd.Env, "PORT=0", "QUEEN_LOG_JSON=true")
	log, err := cmd.StderrPipe()
	if err = cmp.Or(err, cmd.Start()); err != nil {
		t.Fatalf("queend has not started; QUEEND_BINARY can name its program: %v", err)
	}
	t.Cleanup(func() {
		if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
			t.Errorf("stopping queend: %v", err)
		}
	})
	b := &Broker{DrainTimeout: 30 * time.Second, t: t}
	if b.URL, err = readUntilReady(log); err != nil {
		t.Fatal(err)
	}
	go io.Copy(io.Discard, log) //nolint:errcheck // only keeps the broker from blocking on a full pipe
	if b.Client, err = client.Open(client.Config{URLs: []string{b.URL}}); err != nil {
		t.Fatal(err)
	}
	return b
}

// readUntilReady returns the URL that the log of a starting broker names.
func readUntilReady(log io.Reader) (url string, err error) {
	lines, text := bufio.NewScanner(log), ""
	for lines.Scan() {
		text += "\n" + lines.Text()
		var entry struct{ Msg, Address string }
		if json.Unmarshal(lines.Bytes(), &entry) != nil {
			continue // a refused setting is reported as plain text
		}
		switch entry.Msg {
		case "queend":
			url = "http://" + entry.Address
		case "ready":
			return url, nil
		}
	}
	return "", errors.Join(fmt.Errorf("queend has not started:%s", text), lines.Err())
}

// Advance moves the broker's clock forward, and returns when the timers that are then due have fired.
func (b *Broker) Advance(d time.Duration) {
	b.t.Helper()
	body := map[string]int64{"advanceMs": d.Milliseconds()}
	if err := b.Post(b.t.Context(), "/api/v1/test/clock", body, new(any)); err != nil {
		b.t.Fatalf("advancing the clock: %v", err)
	}
}

// Drain runs worker until none of the queues has a job that runs or could start, and then ends its context and
// waits for it. Delayed jobs and those in a retry delay need an [Broker.Advance] first.
func (b *Broker) Drain(worker func(context.Context, *client.Client) error, queues ...client.Subscription) {
	b.t.Helper()
	ctx, stop := context.WithCancel(b.t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ended <- worker(ctx, b.Client)
		stop()
	}()
	if err := b.awaitEmpty(ctx, queues); err != nil && ctx.Err() == nil {
		b.t.Fatal(err) // without waiting for the worker, whose handler may hang
	}
	endedEarly := ctx.Err() != nil
	stop()
	err := <-ended
	if endedEarly {
		b.t.Fatalf("the worker has ended before its queues were empty: %v", err)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		b.t.Fatalf("the worker has failed: %v", err)
	}
}

func (b *Broker) awaitEmpty(ctx context.Context, queues []client.Subscription) error {
	var named []map[string]string
	for _, q := range queues {
		named = append(named, map[string]string{"queue": q.Queue, "group": q.Group})
	}
	for end := time.Now().Add(b.DrainTimeout); ; {
		var out struct {
			Empty bool
			Busy  []string
		}
		body := map[string]any{"queues": named, "timeoutMs": max(time.Until(end).Milliseconds(), 0)}
		if err := b.Post(ctx, "/api/v1/test/drain", body, &out); err != nil || out.Empty {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("the queues %q still have jobs or no worker after %v", out.Busy, b.DrainTimeout)
		}
	}
}
