package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// runningJob pushes a job to the parallel queue q, and pops it for the group g. It returns the ack that completes it.
func (s *testBroker) runningJob(id string) (*client.Client, client.Ack) {
	s.Helper()
	s.do("queue configure q -create -jobs retryLimit=0")
	s.stdoutOf(exit.OK, "push", "q", "-id", id, `{"to":"ann"}`)
	c, err := client.New(s.url, "")
	assert.NilError(s, err)
	messages, err := c.Pop(s.Context(), client.Pop{Queue: "q", Group: "g", Mode: "all", Worker: "w-1"})
	assert.NilError(s, err)
	return c, messages[0].Ack("g", client.AckCompleted)
}

func TestAJobIsShownAndAwaitedWithItsTextEscaped(t *testing.T) {
	t.Parallel()
	s, id := newTestBroker(t), "a/\u202e"
	c, ack := s.runningJob(id)
	_, err := c.SetJobProgress(t.Context(), client.JobRef{Queue: "q", ID: id}, ack.LeaseID, "half\u202e")
	assert.NilError(t, err)
	f := func(code int, line string, parts ...string) {
		t.Helper()
		out := s.stdoutOf(code, strings.Fields(strings.Replace(line, "ID", id, 1))...)
		s.contains(out, parts...)
		assert.Assert(t, !strings.ContainsFunc(strings.ReplaceAll(out, "\n", ""), command.UnsafeForTerminal), out)
	}
	f(exit.OK, "job show q ID", "running", "w-1", `"half\u202e"`, `{"to":"ann"}`)
	f(exit.OK, "job list q -state running", `a/\u202e`, `"half\u202e"`)
	f(exit.Unfinished, "job wait q ID -for 50ms", "running")

	ack.Result = "{\n\"url\": \"\u009b\", \"n\": 9007199254740993}"
	acked := make(chan error)
	time.AfterFunc(100*time.Millisecond, func() {
		_, err := c.Ack(t.Context(), ack)
		acked <- err
	})
	result := `{"url":"\u009b","n":9007199254740993}`
	f(exit.OK, "job wait q ID", "completed", result)
	assert.NilError(t, <-acked)
	f(exit.OK, "job wait q ID -json", `"result":`+result)
	f(exit.OK, "job show q ID -json", `"state":"completed"`, `"payload":{"to":"ann"}`)
}

func TestAJobIsShownWithItsHistoryAsPlainText(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	c, ack := s.runningJob("j")
	lines := map[string]any{"leaseId": ack.LeaseID, "lines": []string{"a\x1b[2J\r\u009b", "b\nattempt 9: forged"}}
	assert.NilError(t, c.Post(t.Context(), "/api/v1/jobs/q/j/log", lines, new(any)))
	ack.Status, ack.Error = client.AckFailed, "Error: \x1b]0;title\a\n\tat main"
	_, err := c.Ack(t.Context(), ack)
	assert.NilError(t, err)

	out := s.stdoutOf(exit.OK, "job", "show", "q", "j")
	_, history, _ := strings.Cut(regexp.MustCompile(`\d{4}-\S+Z`).ReplaceAllString(out, "T"), "\n\n")
	assert.Equal(t, history, `attempt 1: started T by w-1, failed T
  T a\u001b[2J\r\u009b
  T b
    attempt 9: forged
  error: Error: \u001b]0;title\u0007
        at main
`)
	out += s.stdoutOf(exit.OK, "job", "show", "q", "j", "-json") + s.stdoutOf(exit.OK, "job", "find", "j")
	s.contains(out, `"line":"a\u001b[2J\r\u009b"`)
	assert.Assert(t, !strings.ContainsFunc(strings.ReplaceAll(out, "\n", ""), command.UnsafeForTerminal), out)
}

func TestAJobIsFoundWithoutItsQueueOrPartition(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("push a -partition p -id j 1")
	s.do("queue configure b -create -jobs")
	s.do("push b -id j -delay 1h 2")
	found := strings.Join(strings.Fields(s.stdoutOf(exit.OK, "job", "find", "j")), " ")
	s.contains(found, "a p __QUEUE_MODE__ waiting", "b Default __QUEUE_MODE__ scheduled")
	s.contains(s.stdoutOf(exit.OK, "job", "show", "a", "j", "-json"), `"partition":"p"`)
	s.refused(exit.Empty, "job find ghost", `no job with the id "ghost"`)
	s.stderrOf(exit.Usage, "job", "find", "")
}

func TestAPushReportsADuplicateAndReplacesAJob(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs")
	s.do("push q -id j -delay 1h 1")
	assert.Equal(t, s.stdoutOf(exit.OK, "push", "q", "-id", "j", "2"), "1 duplicate\n")
	assert.Equal(t, s.stdoutOf(exit.OK, "push", "q", "-id", "j", "-replace", "3"), "1 queued\n")
	s.contains(s.stdoutOf(exit.OK, "job", "show", "q", "j", "-json"), `"state":"waiting"`, `"payload":3`)
	s.refused(exit.Usage, "push q -replace 4", "-replace needs the -id")
	s.refused(exit.Failure, "push ordered -id j -replace 4", "parallel")
}

func TestEachFiringOfATimerWithAnIDIsAJob(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs")
	for _, payload := range []string{"1", "2"} {
		s.do("timer schedule q key -id j -delay 1ms " + payload)
		s.contains(s.stdoutOf(exit.OK, "pop", "q", "-ack", "-wait", "10s", "-json"), `"data":`+payload)
	}
}

func TestOnFailureIsConfiguredShownAndApplied(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	shown := func() string { return strings.Join(strings.Fields(s.stdoutOf(exit.OK, "queue", "show", "q")), " ") }
	s.do("queue configure q -create -jobs onFailure=failures")
	s.contains(shown(), "onFailure failures")
	s.refused(exit.Failure, "queue configure failures -create onFailure=q", "leads back")

	file := filepath.Join(t.TempDir(), "queues.yaml")
	apply := func(options string) string {
		assert.NilError(t, os.WriteFile(file, []byte("queues:\n  q:\n    options: "+options+"\n"), 0o600))
		return s.stdoutOf(exit.OK, "apply", file, "-yes")
	}
	s.contains(apply("{onFailure: alerts}"), "onFailure")
	s.contains(shown(), "onFailure alerts")
	assert.Assert(t, !strings.Contains(apply("{onFailure: alerts}"), "onFailure"))
	s.contains(apply(`{onFailure: ""}`), "onFailure")
	assert.Assert(t, !strings.Contains(apply(`{onFailure: ""}`), "onFailure"))
	assert.Assert(t, !strings.Contains(shown(), "alerts"))
}

func TestTheExitCodeOfAWaitTellsHowItsJobsHaveEnded(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs")
	s.do("push q -id j 1 2 3")
	s.do("pop q -ack")
	s.do("job cancel q j-2 -yes")
	s.stdoutOf(exit.OK, "job", "wait", "q", "j-1")
	s.refused(exit.NotCompleted, "job wait q j-1 j-2")
	s.refused(exit.NotCompleted, "job wait q j-2 j-3 -for 10ms")
	s.refused(exit.Unfinished, "job wait q j-1 j-3 -for 10ms")
	s.refused(exit.Empty, "job wait q j-3 ghost", `no job "ghost"`)
	for _, name := range []string{"wait", "show"} {
		s.refused(exit.Empty, "job "+name+" q j-1 -partition p", `partition "p"`)
		s.refused(exit.Empty, "job "+name+" other j-1", `"other"`)
		s.refused(exit.Usage, "job "+name+" q j-1 -group=")
		s.stderrOf(exit.Usage, "job", name, "q", "")
	}
}

func TestAWaitOutlastsTheTimeOfItsJobInTheSpool(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs")
	s.do("maintenance -push on")
	s.do("push q -id j 1")
	const limit = 300 * time.Millisecond
	began := time.Now()
	s.refused(exit.Unfinished, "job wait q j -for "+limit.String(), "spool")
	assert.Assert(t, time.Since(began) >= limit)
}

func TestAWaitEndsForAnUnknownJobOnceTheSpoolIsEmpty(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs")
	s.do("maintenance -push on")
	s.do("push q -id j 1")
	var lookUps atomic.Int32
	ending := s.through(func(path string) bool {
		if strings.Contains(path, "/jobs/") && lookUps.Add(1) == 2 {
			s.do("maintenance -push off")
		}
		return true
	})
	ending.refused(exit.Empty, "job wait q j typo", `no job "typo"`)
}

func TestACancelAsksFirstIsAuditedAndFailsIfItIsTooLate(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	c, ack := s.runningJob("a")
	s.refused(exit.Usage, "job cancel q a", "which is running", "add -yes")
	s.contains(s.do("job cancel q a -dry-run"), "would cancel")
	s.refused(exit.Failure, "job cancel q ghost -dry-run", "no job")
	s.contains(s.do("job cancel q a -yes"), "asked the worker")
	s.contains(s.do("job show q a"), "running, cancel requested")
	assert.Equal(t, len(s.lines(s.do("audit -action job.cancel -json"))), 1)
	_, err := c.Ack(t.Context(), ack)
	assert.NilError(t, err)
	s.refused(exit.Failure, "job cancel q a -yes", "already completed")
}

func TestAJobOfSeveralGroupsIsCancelledForOneOrAll(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("push q -partition p -id t 1 2 3")
	s.do("pop q -group g -mode all -ack -n 2")
	s.do("pop q -group h -mode all -ack")
	s.refused(exit.Failure, "job show q t-2 -partition p", "group must name one")
	s.contains(s.do("job cancel q t-3 -partition p -group g -yes"), "cancelled")
	s.contains(s.do("job show q t-3 -partition p -group h"), "waiting")
	s.contains(s.do("job cancel q t-2 -partition p -dry-run"), "for all groups")
	s.refused(exit.OK, "job cancel q t-2 -partition p -yes", `for group "g" it is completed`)
	s.contains(s.do("search q -id t-2 -group h"), "cancelled")
}

func TestFailedJobsAreCountedListedAndRetried(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	c, ack := s.runningJob("a")
	s.refused(exit.Failure, "job retry q a", "running")
	ack.Status, ack.Error = client.AckFailed, "no\nroute"
	_, err := c.Ack(t.Context(), ack)
	assert.NilError(t, err)
	s.contains(s.do("job list q"), "failed     1\n", "done       0\n")
	s.contains(s.do("job list q -json"), `{"state":"failed","jobs":1}`)
	s.contains(s.do("job list q -state failed"), `no\nroute`)
	s.refused(exit.Empty, "job list q -state waiting", `no waiting jobs in queue "q"`)
	s.refused(exit.Usage, "job list q -state stuck", "retrying")
	s.refused(exit.Failure, "job list other", `"other"`)
	s.contains(s.do("job retry q a"), "now waiting")
	s.contains(s.do("job show q a"), "replayed as")
	s.contains(s.do("audit -action job.retry"), "job.retry")
}

func TestAListOfJobsGoesOnAfterEmptyPagesAndMarksPartialCounts(t *testing.T) {
	t.Parallel()
	pages := map[string]string{
		"":  `{"jobs":[],"next":"1","counts":{"completed":1000,"failed":2},"countsPartial":true}`,
		"1": `{"jobs":[{"id":"a"}],"next":"2"}`, "2": `{"jobs":[],"next":"3"}`, "3": `{"jobs":[{"id":"b"}]}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, pages[r.URL.Query().Get("after")])
	}))
	defer server.Close()
	_, out, _ := start(t, nil, "job", "list", "q", "-state", "done", "-json", "-url", server.URL)
	assert.Equal(t, strings.Count(out, `"id"`), 2)
	_, out, _ = start(t, nil, "job", "list", "q", "-url", server.URL)
	assert.Assert(t, strings.Contains(out, "completed  1000+\nfailed     2\n"), out)
}

func TestPeekShowsTheStatusOfMessagesThatEndedWithoutADeadLetter(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs retryLimit=0 deadLetterQueue=false dlqAfterMaxRetries=false")
	s.do("push q -id j 1 2")
	s.do("job cancel q j-2 -yes")
	s.stdoutWithInput(exit.OK, s.do("pop q -json"), "ack", "-status", "failed")
	s.contains(s.do("peek q"), "failed", "cancelled")
}
