package hostile

import (
	"bufio"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// oneLoop makes a broker serve all connections with the same event loop.
const oneLoop = "GOMAXPROCS=2"

// onLoop returns a connection that the event loop serves. A pop moves it there, even a rejected
// one.
func (n *node) onLoop() *raw {
	c := n.dial()
	for range 2 {
		c.send("GET /api/v1/pop?batch=x HTTP/1.1\r\nHost: x\r\n\r\n")
		c.answer()
	}
	return c
}

// hangSyncs makes every sync of the running broker hang until resume is called.
func (n *node) hangSyncs() (resume func()) {
	n.t.Helper()
	tracer := exec.Command(needStrace(n.t), "-f", "-o", "/dev/null", "-e", "trace=fdatasync", "-e",
		"inject=fdatasync:delay_enter=60s", "-p", strconv.Itoa(n.pid()))
	said, err := tracer.StderrPipe()
	if err == nil {
		err = tracer.Start()
	}
	if err != nil {
		n.t.Fatal(err)
	}
	resume = sync.OnceFunc(func() {
		_ = tracer.Process.Kill() //nolint:errcheck // it may have ended
		_ = tracer.Wait()         //nolint:errcheck // it was killed
	})
	n.t.Cleanup(resume)
	if line, err := bufio.NewReader(said).ReadString('\n'); err != nil || !strings.Contains(line, "attached") {
		n.t.Skipf("strace cannot attach to a process here, so this is not tested: %s %v", line, err)
	}
	return resume
}

// awaitHeldPop waits until a pop has claimed messages and the event loop has stopped waiting for its
// commit. Only then does the loop hand on another request, so a response to prober shows it. The
// broker must run with oneLoop, and prober must come from onLoop.
func (n *node) awaitHeldPop(prober *raw) {
	n.t.Helper()
	until(n.t, "the pop has claimed messages", func() bool { return n.hasMetric("queend_leases 1") })
	prober.send("GET /health HTTP/1.1\r\nHost: x\r\n\r\n")
	prober.answer()
}

func TestALongPollThatHangsUpWhileASyncHangsKeepsNoLease(t *testing.T) {
	t.Parallel()
	n := start(t, oneLoop)
	n.push("q", "p", "stored")
	c, prober := n.onLoop(), n.onLoop()
	resume := n.hangSyncs()
	c.send("GET /api/v1/pop/queue/q?wait=true HTTP/1.1\r\nHost: x\r\n\r\n")
	n.awaitHeldPop(prober)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	resume()
	if got := n.pop("q", "wait=true&timeout=10000").txns(); len(got) != 1 {
		t.Errorf("the next pop has %v", got)
	}
}

func TestDeadlinesHoldOnBothPathsWhileASyncHangs(t *testing.T) {
	t.Parallel()
	n := start(t, oneLoop, "DEFAULT_TIMEOUT=2000", "QUEEN_STMT_TIMEOUT_MS=2000")
	n.push("q", "p", "stored")
	push := request("/api/v1/push", []byte(`{"items":[`+item("other", "p", "t", "1")+`]}`))
	const pop = "GET /api/v1/pop/queue/q HTTP/1.1\r\nHost: x\r\n\r\n"
	pusher, popper, prober, pipelined := n.onLoop(), n.onLoop(), n.onLoop(), n.onLoop()
	lastPopper, lastProber := n.onLoop(), n.onLoop() // the others will have left the loop by then
	resume := n.hangSyncs()
	timesOut := func(name string, c *raw) {
		t.Helper()
		if a := c.answer(); a.status != 503 || !strings.Contains(string(a.body), `"timeout"`) || a.header.Get("X-Request-Id") == "" {
			t.Errorf("%s: %d %s", name, a.status, a.body)
		}
	}
	pusher.send(push)
	timesOut("a push on the loop", pusher)
	popper.send(pop)
	first := n.dial()
	first.send(push)
	timesOut("a push on a goroutine", first)
	prober.send("GET /health HTTP/1.1\r\nHost: x\r\n\r\n")
	if a := prober.answer(); a.status != 200 {
		t.Errorf("/health on the loop: %d %s", a.status, a.body)
	}
	pipelined.send(push + request("/api/v1/push", []byte("no JSON")) + push)
	timesOut("the first of three", pipelined)
	pipelined.answer().refused(t, 400)
	timesOut("the last of three", pipelined)
	timesOut("a pop on the loop", popper)

	// A sync that ends within the deadline gives a normal response, and the earlier pop's claim
	// has been undone.
	lastPopper.send(pop)
	n.awaitHeldPop(lastProber)
	resume()
	if got := parsePop(t, lastPopper.answer()).txns(); len(got) != 1 || got[0] != "stored" {
		t.Errorf("after the sync the pop has %v", got)
	}
}
