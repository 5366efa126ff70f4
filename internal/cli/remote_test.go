package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"queend/api"
	"queend/internal/backup"
	"queend/internal/broker"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/engine"
)

// testBroker is a broker with its HTTP API, and runs commands against it.
type testBroker struct {
	*testing.T
	url    string
	broker *broker.Broker
}

func newTestBroker(t *testing.T) *testBroker {
	t.Helper()
	return newTestBrokerWith(t, engine.Config{Now: newClock()}, api.Config{})
}

func newTestBrokerWith(t *testing.T, storage engine.Config, front api.Config) *testBroker {
	t.Helper()
	storage.Dir, storage.DiskHighPct, storage.DiskLowPct, front.Now = cmp.Or(storage.Dir, t.TempDir()), 99, 98, storage.Now
	b, err := broker.Open(storage)
	if err != nil {
		t.Fatal(err)
	}
	server, err := api.New(front)
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server.Attach(b)
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(ln) }()
	t.Cleanup(func() {
		if err := errors.Join(server.Shutdown(context.Background()), <-ended); err != nil {
			t.Error(err)
		}
		if err := b.Close(context.Background()); err != nil && !errors.Is(err, backup.ErrNotBackedUp) {
			t.Error(err)
		}
	})
	return &testBroker{t, "http://" + ln.Addr().String(), b}
}

// stdoutOf runs a command, checks its exit code and returns its standard output.
func (s *testBroker) stdoutOf(code int, args ...string) (stdout string) {
	s.Helper()
	return s.stdoutWithInput(code, "", args...)
}

// stdoutWithInput is stdoutOf with text on the standard input.
func (s *testBroker) stdoutWithInput(code int, stdin string, args ...string) (stdout string) {
	s.Helper()
	stdout, _ = s.run(code, stdin, args...)
	return stdout
}

// stderrOf is stdoutOf that returns the standard error.
func (s *testBroker) stderrOf(code int, args ...string) (stderr string) {
	s.Helper()
	_, stderr = s.run(code, "", args...)
	return stderr
}

func (s *testBroker) run(code int, stdin string, args ...string) (stdout, stderr string) {
	s.Helper()
	var out, errs bytes.Buffer
	c := &command.Console{Environ: []string{"QUEEND_URL=" + s.url}, Stdout: &out, Stderr: &errs, Stdin: strings.NewReader(stdin)}
	if got := run(c, args); got != code {
		s.Fatalf("%v: exit %d, want %d\n%s%s", args, got, code, out.String(), errs.String())
	}
	if strings.Contains(errs.String(), "the broker warns") {
		s.Errorf("%v: a request of the command caused a warning:\n%s", args, errs.String())
	}
	return out.String(), errs.String()
}

// lines decodes one JSON object per line.
func (s *testBroker) lines(text string) (out []map[string]any) {
	s.Helper()
	for line := range strings.Lines(text) {
		var v map[string]any
		if err := json.Unmarshal([]byte(line), &v); err != nil {
			s.Fatalf("%q: %v", line, err)
		}
		out = append(out, v)
	}
	return out
}

func (s *testBroker) contains(text string, parts ...string) {
	s.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			s.Errorf("no %q in:\n%s", part, text)
		}
	}
}

func TestPushedMessagesAreSeenByEveryCommand(t *testing.T) {
	s := newTestBroker(t)
	s.contains(s.stdoutOf(exit.OK, "push", "-partition", "p", "-id", "t", "-header", "a=b", "q", `{"n":1}`, `2`), "2 queued")
	s.contains(s.stdoutOf(exit.OK, "push", "-partition", "p", "-id", "t", "q", `1`, `2`), "2 duplicate")
	s.contains(s.stdoutWithInput(exit.OK, "one\n\ntwo", "push", "-text", "other"), "2 queued")
	s.contains(s.stdoutOf(exit.OK, "queues"), "QUEUE", "q ", "other")
	s.contains(s.stdoutOf(exit.OK, "queues", "q"), "PARTITION", "p ")
	if got := s.lines(s.stdoutOf(exit.OK, "queues", "-json")); len(got) != 2 || got[0]["messages"] != 2.0 {
		t.Errorf("%v", got)
	}
	if got := s.lines(s.stdoutOf(exit.OK, "peek", "-json", "q")); len(got) != 2 || got[0]["transactionId"] != "t-2" || got[0]["status"] != "pending" {
		t.Errorf("%v", got)
	}
	s.contains(s.stdoutOf(exit.OK, "tail", "-once", "q"), "p/0 t-1 {\"n\":1}\n", "p/1 t-2 2\n")
	if got := s.lines(s.stdoutOf(exit.OK, "tail", "-count", "1", "-n", "1", "-json", "q")); len(got) != 1 || got[0]["offset"] != 1.0 {
		t.Errorf("%v", got)
	}
	s.contains(s.stdoutOf(exit.OK, "pop", "-n", "5", "q"), "t-1", "t-2", "lease ")
	s.stdoutOf(exit.Empty, "pop", "q")
	s.contains(s.stdoutOf(exit.OK, "pop", "-group", "g", "-mode", "all", "-ack", "q"), "t-1")
	s.contains(s.stdoutOf(exit.OK, "groups", "-queue", "q"), "g ", "__QUEUE_MODE__")
	if got := s.lines(s.stdoutOf(exit.OK, "groups", "-group", "g", "-json")); len(got) != 1 || got[0]["lag"] != 1.0 {
		t.Errorf("%v", got)
	}
	s.contains(s.stdoutOf(exit.OK, "top", "-n", "1"), "2 queues", "q ", "other")
}

func TestManyMessagesArePushedInOrder(t *testing.T) {
	s := newTestBroker(t)
	var in strings.Builder
	for range remote.MaxPushItems*2 + 1 {
		in.WriteString("1\n")
	}
	results := s.lines(s.stdoutWithInput(exit.OK, in.String(), "push", "-json", "q"))
	if len(results) != remote.MaxPushItems*2+1 {
		t.Fatalf("%d results", len(results))
	}
	for i, r := range results {
		if r["offset"] != float64(i) {
			t.Fatalf("message %d: %v", i, r)
		}
	}
}

func TestPushRejectsInvalidJSON(t *testing.T) {
	s := newTestBroker(t)
	s.stdoutOf(exit.Failure, "push", "q", "1", "no json")
	s.stdoutOf(exit.Failure, "queues", "q")
}

// deadLetter creates a dead letter with the given error in the queue q.
func (s *testBroker) deadLetter(why string) {
	s.Helper()
	s.stdoutOf(exit.OK, "push", "-partition", "p", "q", "1")
	m := s.lines(s.stdoutOf(exit.OK, "pop", "-json", "q"))[0]
	var out []any
	if err := s.client().Post(s.Context(), "/api/v1/ack", map[string]any{
		"transactionId": m["transactionId"], "partitionId": m["partitionId"], "leaseId": m["leaseId"], "status": "dlq", "error": why,
	}, &out); err != nil {
		s.Fatal(err)
	}
}

func TestDeadLettersAreListedReplayedAndPurged(t *testing.T) {
	s := newTestBroker(t)
	s.stdoutOf(exit.Empty, "dlq", "list", "q")
	s.deadLetter("bad x")
	s.contains(s.stdoutOf(exit.OK, "dlq", "list", "q"), "bad x", "__QUEUE_MODE__")
	s.stdoutOf(exit.Empty, "dlq", "list", "-contains", "good", "q")
	s.contains(s.stdoutOf(exit.OK, "dlq", "replay", "-dry-run", "q"), "1 match")
	s.contains(s.stdoutOf(exit.OK, "dlq", "replay", "q"), "1 replayed, 0 duplicates, 0 failed, 0 remain")
	s.deadLetter("bad y")
	s.contains(s.stdoutOf(exit.OK, "dlq", "purge", "q"), "1 would be deleted")
	for _, line := range []string{
		"purge -limit 1 -yes q", "list -yes q", "list -dry-run q",
	} {
		args := strings.Fields("dlq " + line)
		s.contains(s.stderrOf(exit.Usage, args...), args[1]+" does not take "+args[2])
	}
	if got := s.lines(s.stdoutOf(exit.OK, "dlq", "list", "-json", "q")); len(got) != 1 {
		t.Fatalf("%v", got)
	}
	s.contains(s.stdoutOf(exit.OK, "dlq", "purge", "-yes", "q"), "1 deleted")
	s.stdoutOf(exit.Usage, "dlq")
	s.stdoutOf(exit.Usage, "dlq", "list")
}

func TestFlagsWinOverTheEnvironment(t *testing.T) {
	s := newTestBroker(t)
	good := s.url
	s.url = "http://127.0.0.1:1"
	s.stdoutOf(exit.OK, "queues", "-url", good)
	s.stdoutOf(exit.Failure, "queues")
	s.url = "nonsense"
	s.stdoutOf(exit.Usage, "queues")
}

// The broker would misread these values, or find nothing.
func TestInvalidFlagValuesAreRejected(t *testing.T) {
	s := newTestBroker(t)
	s.stdoutOf(exit.OK, "push", "q", "1")
	for _, line := range []string{
		"pop -group g -mode alll q", "pop -n 0 q", "pop -n 100001 q", "pop -partitions 65 q", "pop -lease -1 q",
		"peek -n 1001 q", "peek -n 0 q", "peek -status done q", "tail -once -n -1 q", "tail -once -count -1 q",
		"top -n -1", "top -n 1 -lines 0", "top -n 1 -interval 0s", "dlq list -limit -1 q",
	} {
		args := strings.Fields(line)
		s.contains(s.stderrOf(exit.Usage, args...), "queend "+args[0]+": -", " is no")
	}
	s.contains(s.stderrOf(exit.Usage, "queues", "q", "-jsn"), "usage: queend queues [flags] [QUEUE];")
	s.contains(s.stderrOf(exit.Usage, "queues", "-jsn"), "-jsn", "usage: queend queues [flags] [QUEUE];")
	s.contains(s.stderrOf(exit.Usage, "dlq"), "usage: queend dlq list|replay|purge [flags] QUEUE;")
	s.contains(s.stdoutOf(exit.OK, "dlq", "-help"), "Usage: queend dlq list|replay|purge [flags] QUEUE\n")
	s.contains(s.stdoutOf(exit.OK, "groups", "-help"), "Usage: queend groups [flags]\n")
	s.contains(s.stdoutOf(exit.OK, "pop", "q"), "lease ")
}

func newClock() func() int64 {
	start := time.Now()
	return func() int64 { return start.UnixMicro() + time.Since(start).Microseconds() }
}
