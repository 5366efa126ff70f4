package hostile

import (
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"queend/test/harness"
)

// patience is the timeout for operations that should be immediate. It only expires when
// something is broken.
const patience = 30 * time.Second

// node is the broker of one test, with an HTTP client for it. Its methods fail the test on
// an error.
type node struct {
	*harness.Broker
	t      testing.TB
	client *http.Client
}

// newNode returns a broker that is not started yet.
func newNode(t testing.TB, env ...string) *node {
	t.Helper()
	n := &node{Broker: harness.ForTest(t, env...), t: t}
	n.client = &http.Client{Timeout: 2 * patience, Transport: &http.Transport{
		MaxIdleConnsPerHost: 64, DisableCompression: true,
	}}
	t.Cleanup(func() {
		n.expectBodiesReleased()
		n.client.CloseIdleConnections()
	})
	return n
}

// start starts a broker for one test and waits until it is healthy. env is its whole environment.
func start(t testing.TB, env ...string) *node {
	t.Helper()
	n := newNode(t, env...)
	n.boot()
	return n
}

// bodyBytes returns the bytes charged to the budget for request bodies. It returns 0 without a
// response, because some tests leave the broker stopped or broken.
func (n *node) bodyBytes() int64 {
	client := http.Client{Timeout: 5 * time.Second, Transport: n.client.Transport}
	resp, err := n.Get(&client, "/metrics/prometheus")
	if err != nil || resp.Status != http.StatusOK {
		return 0
	}
	_, rest, _ := strings.Cut(string(resp.Body), "\nqueend_request_body_bytes ")
	text, _, _ := strings.Cut(rest, "\n")
	bytes, err := strconv.ParseFloat(text, 64)
	if err != nil {
		n.t.Errorf("queend_request_body_bytes: %v", err)
	}
	return int64(bytes)
}

// expectBodiesReleased ends every test: its connections are closed, so the budget of
// request bodies must return to zero.
func (n *node) expectBodiesReleased() {
	if !n.Running() || n.t.Failed() {
		return
	}
	for end := time.Now().Add(patience); n.bodyBytes() != 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			n.t.Errorf("%d bytes of the budget of bodies were not released", n.bodyBytes())
			return
		}
	}
}

// boot starts the process and waits until it is healthy.
func (n *node) boot() {
	n.t.Helper()
	if err := n.Start(); err != nil {
		n.t.Fatal(err)
	}
}

// ended waits until the process exits by itself and returns its exit code.
func (n *node) ended(within time.Duration) int {
	n.t.Helper()
	if !n.Wait(within) {
		n.t.Fatalf("the process did not end within %v", within)
	}
	return n.State().ExitCode()
}

// restart kills the process and starts a new one on the same data.
func (n *node) restart() {
	n.t.Helper()
	n.Kill()
	n.boot()
}

func (n *node) pid() int {
	n.t.Helper()
	pid, err := n.PID()
	if err != nil {
		n.t.Fatal(err)
	}
	return pid
}

// memory returns the current and peak resident size of the process.
func (n *node) memory() (now, peak int64) {
	n.t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.pid()))
	if err != nil {
		n.t.Fatal(err)
	}
	field := func(name string) int64 {
		_, rest, _ := strings.Cut(string(text), name+":")
		words := strings.Fields(rest)
		if len(words) == 0 {
			n.t.Fatalf("no %s in the status of the process", name)
		}
		kb, err := strconv.ParseInt(words[0], 10, 64)
		if err != nil {
			n.t.Fatal(err)
		}
		return kb << 10
	}
	return field("VmRSS"), field("VmHWM")
}

// cpu returns the processor time the process has used.
func (n *node) cpu() time.Duration {
	n.t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.pid()))
	if err != nil {
		n.t.Fatal(err)
	}
	// The second field is the command in parentheses; utime and stime are the
	// 14th and 15th, in hundredths of a second.
	_, rest, _ := strings.Cut(string(text), ") ")
	words := strings.Fields(rest)
	var user, system int64
	if _, err := fmt.Sscan(words[11]+" "+words[12], &user, &system); err != nil {
		n.t.Fatal(err)
	}
	return time.Duration(user+system) * 10 * time.Millisecond
}

// signal sends a signal to the process.
func (n *node) signal(sig syscall.Signal) {
	n.t.Helper()
	if err := n.Signal(sig); err != nil {
		n.t.Fatal(err)
	}
}

// until polls a condition.
func until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	harness.Await(t, patience, 5*time.Millisecond, what, holds)
}
