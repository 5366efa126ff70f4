// Package examples tests the example programs against a real broker.
package examples

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"

	"queend/client"
	"queend/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(6, m.Run)) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// build compiles an example and returns the path of the program.
func build(t *testing.T, dir string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "example")
	if out, err := exec.Command("go", "build", "-o", program, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// prepare starts a broker, and returns its client and a command that gets its URL.
func prepare(t *testing.T, program string, args ...string) (*client.Client, *exec.Cmd) {
	t.Helper()
	b := harness.ForTest(t)
	check(t, b.Start())
	c, err := client.Open(client.Config{URLs: []string{b.URL}})
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, program, append(args, b.URL)...)
	cmd.Stderr = t.Output()
	return c, cmd
}

func requireNoLag(t *testing.T, c *client.Client) {
	t.Helper()
	groups, err := c.Groups(t.Context())
	check(t, err)
	if len(groups) != 1 || groups[0].TotalLag != 0 {
		t.Fatalf("want one group without lag, got %+v", groups)
	}
}

func awaitNoLag(t *testing.T, c *client.Client) {
	t.Helper()
	poll.WaitOn(t, func(poll.LogT) poll.Result {
		groups, err := c.Groups(t.Context())
		if err != nil || len(groups) != 1 || groups[0].TotalLag > 0 {
			return poll.Continue("%+v, %v", groups, err)
		}
		return poll.Success()
	}, poll.WithTimeout(time.Minute))
}

func TestGoPipeline(t *testing.T)     { testPipeline(t, build(t, "./go")) }
func TestNodePipeline(t *testing.T)   { testPipeline(t, "node", "node/pipeline.mjs") }
func TestPythonPipeline(t *testing.T) { testPipeline(t, "python3", "python/pipeline.py") }

func testPipeline(t *testing.T, program string, args ...string) {
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(err)
	}
	if program == "node" && exec.Command(program, "-e", "fetch").Run() != nil {
		t.Skip("this version of Node.js has no fetch")
	}
	c, cmd := prepare(t, program, args...)
	out, err := cmd.Output()
	check(t, err)
	lines := slices.Sorted(strings.Lines(string(out)))
	if got := strings.Join(lines, ""); got != "billed o1\nbilled o3\nbilled o4\nrejected o2\n" {
		t.Errorf("printed %q", out)
	}
	requireNoLag(t, c)

	receipts, err := c.Pop(t.Context(), client.Pop{Queue: "receipts", Partitions: 2})
	check(t, err)
	byCustomer := map[string]string{}
	for _, m := range receipts {
		byCustomer[m.Partition] += m.TransactionID + " "
	}
	if byCustomer["ada"] != "receipt-o1 receipt-o3 " || byCustomer["bob"] != "receipt-o4 " {
		t.Errorf("receipts: %v", byCustomer)
	}
	dead, err := c.DeadLetters(t.Context(), client.Filter{Queue: "orders", ErrorContains: "invalid amount"}, 10, 0)
	check(t, err)
	if len(dead.Messages) != 1 || dead.Messages[0].TransactionID != "o2" {
		t.Errorf("dead letters: %+v", dead.Messages)
	}
}

func requireInManual(t *testing.T, code string) {
	t.Helper()
	page, err := os.ReadFile("../docs/start/go-client.md")
	check(t, err)
	if !strings.Contains(string(page), "```go\n"+code+"```\n") {
		t.Errorf("docs/start/go-client.md does not show this code as it is:\n%s", code)
	}
}

func TestTheWorkerInTheManual(t *testing.T) {
	source, err := os.ReadFile("worker/main.go")
	check(t, err)
	requireInManual(t, string(source))
	source, err = os.ReadFile("worker/main_test.go")
	check(t, err)
	requireInManual(t, string(source[strings.Index(string(source), "func TestADelayed"):]))

	c, cmd := prepare(t, build(t, "./worker"))
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	check(t, err)
	if line != "welcome, ann\n" {
		t.Errorf("printed %q", line)
	}
	check(t, cmd.Process.Signal(syscall.SIGTERM))
	check(t, cmd.Wait())
	requireNoLag(t, c)
}

func TestTheAtomicStepInTheManual(t *testing.T) {
	source, err := os.ReadFile("jobs/main.go")
	check(t, err)
	requireInManual(t, string(source[strings.Index(string(source), "func billOrders"):]))

	c, cmd := prepare(t, build(t, "./jobs"))
	var orders []client.Item
	for _, queue := range []string{"web", "web", "shop"} {
		orders = append(orders, client.Item{Queue: queue, Partition: "ada", Payload: []byte("12")})
	}
	_, err = c.Push(t.Context(), orders)
	check(t, err)
	check(t, cmd.Start())
	for range orders {
		receipts, err := c.Pop(t.Context(), client.Pop{Queue: "receipts", Batch: 1, AutoAck: true, Wait: time.Minute})
		check(t, err)
		assert.Equal(t, len(receipts), 1)
	}
	check(t, cmd.Process.Signal(syscall.SIGTERM))
	check(t, cmd.Wait())

	billed, err := c.KVGet(t.Context(), "billed", "web")
	check(t, err)
	assert.Equal(t, string(billed.Value), "2")
	reminders, err := c.Timers(t.Context(), client.TimerQuery{Queue: "reminders"})
	check(t, err)
	assert.Equal(t, len(reminders.Timers), 3)
}

func TestTheReceiverAcceptsOnlyWhatForwardSignsWithItsSecret(t *testing.T) {
	if _, err := os.Stat("node_modules/standardwebhooks"); err != nil {
		t.Skip("make examples/node_modules installs the library: ", err)
	}
	dir, port := t.TempDir(), harness.Port(t)
	right, wrong := filepath.Join(dir, "right"), filepath.Join(dir, "wrong")
	check(t, os.WriteFile(right, []byte("whsec_"+strings.Repeat("r+/A", 8)+"\n"), 0o600))
	check(t, os.WriteFile(wrong, []byte("whsec_"+strings.Repeat("w+/A", 8)+"\n"), 0o600))
	var received strings.Builder
	receiver := exec.CommandContext(t.Context(), "node", "node/receiver.mjs", right, port)
	receiver.Stdout, receiver.Stderr = &received, t.Output()
	check(t, receiver.Start())

	queend, err := harness.Binary()
	check(t, err)
	for secret, deadLetters := range map[string]int{right: 0, wrong: 1} {
		c, forward := prepare(t, queend, "forward", "hooks", "-group", "g", "-mode", "all",
			"-to", "http://127.0.0.1:"+port, "-secret-file", secret, "-url")
		_, err = c.Configure(t.Context(), client.QueueConfig{Queue: "hooks", Options: map[string]any{"retryLimit": 0}})
		check(t, err)
		_, err = c.Push(t.Context(), []client.Item{{Queue: "hooks", Payload: []byte(`{"city":"Köln <\u00e9>"}`)}})
		check(t, err)
		check(t, forward.Start())
		awaitNoLag(t, c)
		check(t, forward.Process.Signal(syscall.SIGTERM))
		check(t, forward.Wait())
		dead, err := c.DeadLetters(t.Context(), client.Filter{Queue: "hooks", ErrorContains: "401"}, 10, 0)
		check(t, err)
		assert.Equal(t, len(dead.Messages), deadLetters)
	}
	check(t, receiver.Process.Kill())
	assert.ErrorContains(t, receiver.Wait(), "killed")
	assert.Equal(t, received.String(), `{"city":"Köln <é>"}`+"\n")
}
