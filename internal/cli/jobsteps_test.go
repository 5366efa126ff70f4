package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/test/harness"
)

// deliver runs a handler for the next job of a queue, and waits until the broker has its outcome.
func (s *testBroker) deliver(queue string, handle func(ctx context.Context) error) {
	s.Helper()
	c, err := client.Open(client.Config{URLs: []string{s.url}})
	assert.NilError(s, err)
	working, stop := context.WithTimeout(s.Context(), 30*time.Second)
	defer stop()
	options := client.ConsumeOptions{Queue: queue, Batch: 1, OnError: func(error) {}}
	err = c.Consume(working, options, func(ctx context.Context, _ client.Message) error {
		defer stop()
		return handle(ctx)
	})
	assert.NilError(s, err)
	assert.ErrorIs(s, working.Err(), context.Canceled)
}

func takeStep(ctx context.Context, name string, value any) error {
	_, err := client.Step(ctx, name, func(context.Context, string) (any, error) {
		failure, _ := value.(error)
		return value, failure
	}, client.Catch)
	if _, isCaught := errors.AsType[*client.StepError](err); isCaught {
		return nil
	}
	return err
}

var instants = regexp.MustCompile(`\d{4}-[-\dT:.]+Z`)

// plainLines returns the output of a command with T for each time, and with single spaces.
func (s *testBroker) plainLines(line string) string {
	s.Helper()
	out := s.do(line)
	assert.Assert(s, !strings.ContainsFunc(strings.ReplaceAll(out, "\n", ""), command.UnsafeForTerminal), out)
	return regexp.MustCompile(` +`).ReplaceAllString(instants.ReplaceAllString(out, "T"), " ")
}

func TestAWorkflowIsShownOnATimelineAndTakesEvents(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs")
	s.do("push q -id j 1")
	s.refused(exit.Empty, "job steps q j", "no steps or events")
	s.contains(s.do(`job send q j paid {"n":9007199254740993} -id e1`), `stored "paid" as event 1`)
	s.contains(s.do("job send q j paid -id e1 -json"), `{"number":2}`)
	s.do("job send q j \u009b2J -text \u009b")
	s.deliver("q", func(ctx context.Context) error {
		err1 := errors.Join(takeStep(ctx, "a\u009d0;x", "\u202e"), takeStep(ctx, "b", errors.New("no\nway\x1b[H")))
		_, _, err2 := client.Event[any](ctx, "paid", client.EventOptions{})
		_, _, err3 := client.Event[any](ctx, "late", client.EventOptions{Timeout: -1})
		_, _, err4 := client.Event[any](ctx, "ok\u2028", client.EventOptions{Step: "approval", Timeout: time.Hour})
		return errors.Join(err1, err2, err3, err4)
	})
	timeline := `TIME KIND NAME STATUS VALUE
T event paid taken by "paid" {"n":9007199254740993}
T event paid ignored, repeats an id null
T event \u009b2J unused "\u009b"
T step a\u009d0;x finished "\u202e"
T step b caught an error no\nway\u001b[H
T wait paid for event "paid" -
T received paid event 1 {"n":9007199254740993}
T wait late for event "late" until T -
T received late timed out -
T wait approval for event "ok\u2028" until T -
`
	assert.Equal(t, s.plainLines("job steps q j"), timeline)
	s.contains(s.plainLines("job show q j"),
		"state suspended\n"+`waits for event "ok\u2028" until T`+"\nunused events 1\n",
		"next attempt T\n", "\n\n"+timeline)
	s.contains(s.plainLines("job show q j -json"), `"state":"suspended"`, `"waitsFor":[{"index":9,`, `"unusedEvents":1`)
	s.contains(s.plainLines("job steps q j -json"), `"value":"\u202e","status":"finished"`)
	s.contains(s.plainLines("job list q"), "suspended 1\n")
	s.contains(s.plainLines("job list q -state suspended"), "j Default suspended")
	s.refused(exit.Unfinished, "job wait q j -for 10ms")

	s.contains(s.do("job cancel q j -yes"), "cancelled")
	assert.Assert(t, !strings.Contains(s.do("job show q j"), "waits for"))
	s.refused(exit.Failure, "job send q j paid", "cancelled")
	s.refused(exit.Failure, "job send q ghost paid", "no job")
	s.refused(exit.Failure, "job send q j paid {", "JSON")
	s.refused(exit.Empty, "job steps q ghost", "no job")
	s.stderrOf(exit.Usage, "job", "send", "q", "j", "")
}

func TestALongTimelineShowsItsEndAndIsRetriedFromAStep(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs")
	s.do("push q -id j 1")
	handle := func(ctx context.Context) error {
		for i := range 30 {
			if err := takeStep(ctx, fmt.Sprint("s", i), strings.Repeat("x", 100_000)); err != nil {
				return err
			}
		}
		return client.Sleep(ctx, "rest", time.Hour)
	}
	s.deliver("q", handle)
	shown := s.plainLines("job show q j")
	s.contains(shown, `waits for sleep "rest" until T`, "VALUE\nT step s11 ")
	assert.Assert(t, len(shown) < 5000)
	s.refused(exit.OK, "job steps q j -n 2", "the last 2 of 31")
	assert.Equal(t, len(s.lines(s.do("job steps q j -json"))), 31)

	s.refused(exit.Usage, "job retry q j -from s28", `forget step "s28" and 2 later steps`, "add -yes")
	s.refused(exit.Failure, "job retry q j -from ghost -yes", `no step "ghost"`)
	s.contains(s.do("job retry q j -dry-run"), "would retry", "suspended")
	s.contains(s.do("job retry q j -from s28 -yes"), "retried")
	assert.Equal(t, len(s.lines(s.do("job steps q j -json"))), 28)

	s.deliver("q", handle)
	s.contains(s.do("job retry q j"), "retried")
	s.deliver("q", handle)
	s.contains(s.do("job wait q j"), "completed")
}

func TestChildrenAreCountedAndListedByState(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create -jobs")
	s.do("push q -id j 1")
	s.refused(exit.Empty, "job children q j", "no children")
	s.deliver("q", func(ctx context.Context) error {
		items := make([]client.Item, 1200)
		for i := range items {
			items[i] = client.Task[int]{Queue: "kids"}.Item(i)
		}
		_, err := client.Children[string](ctx, "pack", items)
		return err
	})
	s.deliver("kids", func(ctx context.Context) error { return client.SetResult(ctx, "label\u009b") })
	s.stdoutWithInput(exit.OK, s.do("pop kids -json"), "ack", "-status", "dlq", "-error", "torn\x1b[2J")
	harness.Await(t, 30*time.Second, 10*time.Millisecond, "the reports of both children", func() bool {
		return strings.Contains(s.do("job steps q j"), "2 of 1200 ended")
	})

	s.contains(s.plainLines("job show q j"),
		`waits for children "pack", 2 of 1200 ended`, "children 1198 waiting, 1 completed, 1 failed\n")
	assert.Assert(t, !strings.Contains(s.do("job show q j"), "next attempt"), "no time ends the wait")
	s.contains(s.plainLines("job show q j -json"), `"children":{"completed":1,"failed":1,"waiting":1198}`)
	s.contains(s.plainLines("job children q j -state completed"), `completed "label\u009b"`)
	s.contains(s.plainLines("job children q j -state failed"), `failed torn\u001b[2J`)
	s.refused(exit.OK, "job children q j", "stopped after 100 rows of 1200")
	s.refused(exit.Empty, "job children q j -state running", "no running children")
	s.refused(exit.Usage, "job children q j -state stuck", "suspended")
	child := fmt.Sprint(s.lines(s.do("job children q j -json"))[0]["id"])
	s.contains(s.plainLines("job show kids "+child), `parent job "j" of queue "q"`)
}
