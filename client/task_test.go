package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"sort"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"
)

// work runs a worker until the test ends.
func (r *rig) work(c *Client, o ConsumeOptions, handlers ...TaskHandler) {
	o.OnError = func(error) {}
	done := make(chan error, 1)
	go func() { done <- c.Work(r.Context(), o, handlers...) }()
	r.Cleanup(func() { r.ok(<-done) })
}

func TestWhateverAHandlerDoesFailsOnlyItsJob(t *testing.T) {
	r := newRig(t)
	task := Task[string]{Queue: "q", Name: "n", Retries: new(0)}
	handler := task.Handle(func(_ context.Context, _ Message, how string) error {
		switch how {
		case "panic": // below another package, because the frames of this one are left out
			sort.Search(1, func(int) bool { panic("bug") })
		case "exit":
			runtime.Goexit()
		case "wrapped nil":
			return fmt.Errorf("declined: %w", (*fs.PathError)(nil))
		case "cycle":
			cycle := &fs.PathError{}
			cycle.Err = errors.Join(cycle, cycle)
			return cycle
		}
		return (*fs.PathError)(nil)
	})
	ctx := t.Context()
	r.work(r.direct, ConsumeOptions{}, handler)
	f := func(item Item, want string) {
		t.Helper()
		ref, err := r.direct.Enqueue(ctx, item)
		r.ok(err)
		text := r.ends(ref, JobFailed, "").Error
		assert.Assert(t, cmp.Regexp(want, text))
		r.ok(r.direct.DeleteJob(ctx, ref))
		r.equal(r.direct.DeleteJob(ctx, ref) != nil, true)
	}
	f(task.Item("panic"), `^panic: bug\n    at sort.Search \(.*search.go:\d+\)$`)
	f(task.Item("exit"), "ended its goroutine")
	f(task.Item("nil"), `a nil \*fs.PathError`)
	f(task.Item("wrapped nil"), `^declined: <nil>$`)
	f(task.Item("cycle"), `a \*fs.PathError with a cycle of causes`)
	f(Task[int]{Queue: "q", Name: "n"}.Item(1), `^decoding the payload: .*\nType: \*json.UnmarshalTypeError$`)
}

func TestAPayloadMustFitItsTask(t *testing.T) {
	type mail struct{ To string }
	f := func(h TaskHandler, payload, want string) {
		t.Helper()
		assert.Equal(t, fmt.Sprint(h.handle(t.Context(), Message{Data: []byte(payload)})), want)
	}
	byValue := Task[mail]{}.Handle(func(_ context.Context, _ Message, m mail) error { return errors.New(m.To) })
	f(byValue, `{"to":"ann"}`, "ann")
	f(byValue, `{"email":"ann"}`, `decoding the payload: json: unknown field "email"`)
	f(byValue, `null`, "decoding the payload: null is no client.mail")
	f(Task[*mail]{}.Handle(func(context.Context, Message, *mail) error { return nil }), `null`, "<nil>")
}

func TestATimeoutIsChargedAlthoughItsHandlerEndsTheWorker(t *testing.T) {
	r := newRig(t)
	task := Task[int]{Queue: "q", Retries: new(0), Timeout: time.Millisecond}
	ref, err := r.direct.Enqueue(t.Context(), task.Item(1))
	r.ok(err)
	hang := task.Handle(func(context.Context, Message, int) error {
		<-t.Context().Done()
		return nil
	})
	r.is(r.direct.Work(t.Context(), ConsumeOptions{OnError: func(error) {}}, hang), ErrHandlersHang)
	r.equal(r.ends(ref, JobFailed, "").Error, "timed out after 1ms: the handler is still running")
}

func TestEnqueueReturnsTheFailureOfItsItem(t *testing.T) {
	r := newRig(t, "QUEEN_ENTRY_MAX_BYTES=65536")
	_, err := r.direct.Enqueue(t.Context(), Task[string]{Queue: "q"}.Item(strings.Repeat("x", 70_000)))
	assert.ErrorContains(t, err, "the job was not stored")
}

func TestWorkRefusesImpossibleTasks(t *testing.T) {
	f := func(want string, o ConsumeOptions, tasks ...Task[int]) {
		t.Helper()
		var handlers []TaskHandler
		for _, task := range tasks {
			handlers = append(handlers, task.Handle(func(context.Context, Message, int) error { return nil }))
		}
		assert.ErrorContains(t, new(Client).Work(t.Context(), o, handlers...), want)
	}
	f("needs a queue", ConsumeOptions{})
	f("needs a queue", ConsumeOptions{}, Task[int]{Name: "n"})
	f("must name none", ConsumeOptions{Queue: "q"}, Task[int]{Queue: "q"})
	f("two handlers", ConsumeOptions{}, Task[int]{Queue: "q"}, Task[int]{Queue: "q"})
	f("0 to 10000", ConsumeOptions{}, Task[int]{Queue: "q", Retries: new(-1)})
	f("negative", ConsumeOptions{}, Task[int]{Queue: "q", Timeout: -1})
	f("0 to 10000", ConsumeOptions{}, Task[int]{Queue: "q", Retries: new(10_001)})
}
