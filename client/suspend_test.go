package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/test/harness"
)

func TestASleepFreesItsPlaceAndIsNoFailure(t *testing.T) {
	r := newRig(t)
	w := r.workflow("long short", func(ctx context.Context, w *workflow, m Message) (any, error) {
		d := map[string]time.Duration{"long": 200 * 24 * time.Hour, "short": 300 * time.Millisecond}[m.JobID()]
		if err := Sleep(ctx, "rest", d); err != nil {
			return nil, fmt.Errorf("resting: %w", err)
		}
		return w.step(ctx, m.JobID())
	})
	r.ends(jobRef("short"), JobCompleted, `"short"`)
	entries := r.journal("short").Entries
	r.equal(entries[0].Until.Time().Sub(entries[0].At.Time()).Round(10*time.Millisecond), 300*time.Millisecond)
	assert.Assert(t, entries[1].At >= entries[0].Until)
	r.equal(r.awaitState("long", JobSuspended).State.Final(), false)
	page, err := r.direct.ListJobs(t.Context(), JobQuery{Queue: "q", State: JobSuspended, Counts: true})
	r.ok(err)
	r.equal([]any{len(page.Jobs), page.Counts[JobSuspended]}, []any{1, int64(1)})

	r.retry("long")
	r.ends(jobRef("long"), JobCompleted, `"long"`)
	r.ok(w.reported())
}

func TestASuspensionLeavesTheRestOfItsBatchAlone(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "a", "b", "c")
	w := r.consume(r.direct, ConsumeOptions{Group: "g", Mode: "all", Lease: time.Second})
	w.succeed(w.next("a"), 1)
	call := w.next("b")
	call.result <- Sleep(call.ctx, "rest", time.Hour)
	last := w.next("c")
	expiry := r.awaitState("c", JobRunning).LeaseExpiresAt
	harness.Await(t, 30*time.Second, 10*time.Millisecond, "a renewal", func() bool {
		return r.awaitState("c", JobRunning).LeaseExpiresAt != expiry
	})
	w.succeed(last, 3)
	r.ends(jobRef("a"), JobCompleted, "1")
	r.ends(jobRef("c"), JobCompleted, "3")
	r.awaitState("b", JobSuspended)
	r.equal(len(w.errs), 0)
}

func TestAHandlerThatIgnoresItsSuspensionGetsNoFurther(t *testing.T) {
	r := newRig(t)
	var refusals []error
	w := r.workflow("nil text", func(ctx context.Context, w *workflow, m Message) (any, error) {
		suspended := Sleep(ctx, "rest", time.Hour)
		_, step := w.step(ctx, "a")
		_, children := Children[int](ctx, "c", doubles(1))
		_, complete := Complete(ctx, Transaction{})
		refusals = append(refusals, step, children, complete, Restart(ctx, 1), Sleep(ctx, "more", 0),
			Concurrently(ctx, func(ctx context.Context) error { return Sleep(ctx, "inside", 0) }))
		if m.JobID() == "text" {
			return nil, errors.New(suspended.Error())
		}
		return "completed", nil
	})
	for _, id := range []string{"nil", "text"} {
		r.awaitState(id, JobSuspended)
		r.hasEntries(id, "sleep:rest")
	}
	r.ok(w.reported())
	w.hasRun("")
	r.equal(refusals, slices.Repeat([]error{ErrSuspended}, 12))
}

func TestAStepThatWaitsIsNotRecordedBeforeTheWaitIsOver(t *testing.T) {
	r := newRig(t)
	r.workflow("own outer", func(handler context.Context, _ *workflow, m Message) (any, error) {
		return Step(handler, "a", func(ctx context.Context, _ string) (int, error) {
			if m.JobID() == "outer" {
				value, _, err := Event[int](handler, "go", EventOptions{})
				return value, err
			}
			value, _, _ := Event[int](ctx, "go", EventOptions{}) //nolint:errcheck // this step ignores its suspension
			return value, nil
		}, Catch)
	})
	for _, id := range []string{"own", "outer"} {
		r.awaitState(id, JobSuspended)
		r.send(id, "go", 5, "")
		r.ends(jobRef(id), JobCompleted, "5")
	}
}

// takeEvents takes the events called e until one has not come within an hour, or is 0.
func takeEvents(ctx context.Context, _ *workflow, _ Message) (any, error) {
	for values := []int{}; ; {
		options := EventOptions{Step: fmt.Sprint("e", len(values)), Timeout: time.Hour}
		value, arrived, err := Event[int](ctx, "e", options)
		if !arrived || value == 0 {
			return values, err
		}
		values = append(values, value)
	}
}

func TestEventsAreTakenInOrderAndOnceAlsoIfTheyComeEarly(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "j")
	r.send("j", "e", 1, "first")
	r.send("j", "other", 9, "")
	r.send("j", "e", 8, "first")
	r.send("j", "e", 2, "")
	r.runWorkflow(r.direct, ConsumeOptions{}, takeEvents)
	r.awaitState("j", JobSuspended)
	r.send("j", "e", 7, "first")
	r.send("j", "e", 3, "third")
	r.send("j", "e", nil, "")
	r.ends(jobRef("j"), JobCompleted, "[1,2,3]")

	_, err := r.direct.SendEvent(t.Context(), jobRef("j"), JobEvent{Name: "e"})
	refusal, _ := errors.AsType[*Error](err)
	r.equal(refusal.Status, 409)
	_, err = r.direct.SendEvent(t.Context(), jobRef("ghost"), JobEvent{Name: "e"})
	r.is(err, ErrNotFound)
}

func TestAnEventBetweenTheWaitAndTheSuspensionWakesTheJob(t *testing.T) {
	r := newRig(t)
	r.workflow("j", func(ctx context.Context, _ *workflow, _ Message) (any, error) {
		value, _, err := Event[int](ctx, "e", EventOptions{})
		if err != nil {
			r.send("j", "e", 4, "")
		}
		return value, err
	})
	r.ends(jobRef("j"), JobCompleted, "4")
}

func TestAWaitTimesOutAndLeavesALateEventToTheNext(t *testing.T) {
	r := newRig(t)
	handle := func(ctx context.Context, _ *workflow, m Message) (any, error) {
		_, arrived, err := Event[int](ctx, "e", EventOptions{Timeout: time.Second})
		if err != nil || m.JobID() == "none" {
			return arrived, err
		}
		value, _, err := Event[int](ctx, "e", EventOptions{Step: "again"})
		return []any{arrived, value}, err
	}
	w := r.workflow("late", handle)
	r.awaitState("late", JobSuspended)
	w.stop()
	harness.Await(t, 30*time.Second, 10*time.Millisecond, "the timeout", func() bool {
		journal := r.journal("late")
		return journal.Now > journal.Entries[0].Until
	})
	r.send("late", "e", 6, "")
	r.workflow("none", handle)
	r.ends(jobRef("late"), JobCompleted, "[false,6]")
	r.ends(jobRef("none"), JobCompleted, "false")
}

func TestARetryEndsTheTimeoutOfAWait(t *testing.T) {
	r := newRig(t)
	r.workflow("j", takeEvents)
	r.awaitState("j", JobSuspended)
	r.retry("j")
	r.ends(jobRef("j"), JobCompleted, "[]")
}

func TestARestartKeepsOnlyTheUnusedEvents(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "j")
	r.send("j", "e", 1, "one")
	r.send("j", "e", 1, "one")
	r.send("j", "e", 2, "")
	r.send("j", "e", 3, "")
	w := r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, w *workflow, m Message) (any, error) {
		value, _, err := Event[int](ctx, "e", EventOptions{})
		if err == nil {
			_, err = w.step(ctx, "a")
		}
		seen := fmt.Sprint(strings.Trim(string(m.Data), `"`), value)
		if err != nil || value == 3 {
			return seen, err
		}
		return nil, Restart(ctx, seen)
	})
	r.ends(jobRef("j"), JobCompleted, `"7123"`)
	r.ok(w.reported())
	id := strings.TrimSuffix(w.keys[0], ":a")
	r.equal(w.keys, []string{id + ":a", id + ".1:a", id + ".2:a"})
	r.hasEntries("j", "event:e wait:e received:e step:a")
}

var double = Task[int]{Queue: "kids"}

func doubles(numbers ...int) (items []Item) {
	for _, n := range numbers {
		items = append(items, double.Item(n))
	}
	return items
}

// serveChildren runs the jobs of double. A negative number fails, and 0 waits for an event.
func (r *rig) serveChildren() {
	r.work(r.direct, ConsumeOptions{Concurrency: 16}, double.Handle(func(ctx context.Context, _ Message, n int) error {
		if n < 0 {
			return fmt.Errorf("%d: %w", n, ErrDeadLetter)
		}
		if n == 0 {
			_, _, err := Event[int](ctx, "go", EventOptions{})
			return err
		}
		return SetResult(ctx, 2*n)
	}))
}

// suspendedChild waits until a job has just one unfinished child, which is suspended.
func (r *rig) suspendedChild(id string) JobRef {
	r.Helper()
	var page JobPage
	harness.Await(r, 30*time.Second, 5*time.Millisecond, "one suspended child", func() bool {
		var err error
		page, err = r.direct.ListChildren(r.Context(), jobRef(id), "", 0)
		r.ok(err)
		return len(page.Jobs) == 1 && page.Jobs[0].State == JobSuspended
	})
	return JobRef{Queue: page.Jobs[0].Queue, ID: page.Jobs[0].ID}
}

func TestChildrenReturnTheirResultsInOrder(t *testing.T) {
	r := newRig(t)
	r.serveChildren()
	w := r.workflow("j", func(ctx context.Context, _ *workflow, _ Message) (any, error) {
		none, err1 := Children[int](ctx, "none", nil)
		first, err2 := Children[int](ctx, "first", doubles(1, 0, 3))
		second, err3 := Children[int](ctx, "second", doubles(4))
		return [][]int{none, first, second}, errors.Join(err1, err2, err3)
	})
	child := r.suspendedChild("j")
	journal, err := r.direct.Journal(t.Context(), child)
	r.ok(err)
	r.equal([]string{journal.Parent.Queue, journal.Parent.ID}, []string{"q", "j"})
	_, err = r.direct.SendEvent(t.Context(), child, JobEvent{Name: "go"})
	r.ok(err)
	r.ends(jobRef("j"), JobCompleted, "[[],[2,0,6],[8]]")
	assert.Assert(t, w.deliveries.Load() <= 3, "the parent was woken before all its children had ended")
	r.ok(w.reported())
}

func TestAChildThatFailsOrIsCancelledFailsItsParentForGood(t *testing.T) {
	r := newRig(t)
	r.serveChildren()
	r.pushJobs(withRetries, "j")
	failures := make(chan *ChildFailed, 10)
	r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, _ *workflow, _ Message) (any, error) {
		results, err := Children[int](ctx, "c", doubles(1, -2, 0))
		if failure, ok := errors.AsType[*ChildFailed](err); ok {
			failures <- failure
		}
		return results, err
	})
	child := r.suspendedChild("j")
	r.cancelJob(child)
	r.failsWith("j", `^step "c": 2 of 3 children have not completed; job ".+" of queue "kids" is failed: -2: perm`)
	outcomes := receive(r, failures).Outcomes
	r.equal([]any{outcomes[0].State, string(outcomes[0].Result)}, []any{JobCompleted, "2"})
	r.equal(outcomes[1].State, JobFailed)
	r.equal([]any{outcomes[2].State, outcomes[2].ID, len(failures)}, []any{JobCancelled, child.ID, 0})
}

func TestACancelReachesTheChildren(t *testing.T) {
	r := newRig(t)
	r.serveChildren()
	r.workflow("j", func(ctx context.Context, _ *workflow, _ Message) (any, error) {
		return Children[int](ctx, "c", doubles(0))
	})
	child := r.suspendedChild("j")
	r.cancelJob(jobRef("j"))
	r.ends(child, JobCancelled, "")
}

func TestAnOmittedResultIsAnErrorThatSaysSo(t *testing.T) {
	harness.SkipUnderRace(t)
	r := newRig(t, "QUEEN_FSYNC=never")
	large := strings.Repeat("x", maxResultBytes-2)
	r.work(r.direct, ConsumeOptions{Concurrency: 4}, double.Handle(func(ctx context.Context, _ Message, _ int) error {
		return SetResult(ctx, large)
	}))
	r.pushJobs(withRetries, "j")
	w := r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, _ *workflow, _ Message) (any, error) {
		return Children[string](ctx, "c", doubles(make([]int, 260)...))
	})
	_, err := r.direct.WaitForJob(t.Context(), jobRef("j"))
	r.ok(err)
	r.failsWith("j", `^child ".+" of queue "kids": .*omitted`)
	r.is(w.reported(), ErrResultOmitted)
}

func TestUnfinishedChildrenAreListedInPages(t *testing.T) {
	r := newRig(t)
	r.workflow("j", func(ctx context.Context, _ *workflow, _ Message) (any, error) {
		return Children[int](ctx, "c", doubles(1, 2, 3, 4, 5))
	})
	r.awaitState("j", JobSuspended)
	ids, pages := map[string]bool{}, 0
	for page := (JobPage{}); pages == 0 || page.NextAfter != ""; pages++ {
		var err error
		page, err = r.direct.ListChildren(t.Context(), jobRef("j"), page.NextAfter, 2)
		r.ok(err)
		for _, job := range page.Jobs {
			ids[job.ID] = true
		}
	}
	r.equal([]int{len(ids), pages}, []int{5, 3})
}

func TestASuspensionWaitsForTheStepsOfOtherGoroutines(t *testing.T) {
	r := newRig(t)
	const steps = 20
	w := r.workflow("j", func(ctx context.Context, w *workflow, _ Message) (any, error) {
		var started, all sync.WaitGroup
		waits := make(chan bool)
		defer close(waits)
		for i := range steps {
			started.Add(1)
			hasStarted := sync.OnceFunc(started.Done)
			all.Go(func() {
				defer hasStarted()
				_, err := Step(ctx, fmt.Sprint(i), func(_ context.Context, key string) (int, error) {
					w.note("step", key)
					hasStarted()
					<-waits
					return i, nil
				})
				assert.Check(t, err)
			})
		}
		started.Wait()
		return nil, Sleep(ctx, "rest", time.Hour)
	})
	r.awaitState("j", JobSuspended)
	r.equal(len(r.journal("j").Entries), steps+1)
	r.retry("j")
	r.ends(jobRef("j"), JobCompleted, "")
	r.ok(w.reported())
	r.equal(len(w.ran), steps)
}

func TestASuspendedBranchHoldsBackNoOther(t *testing.T) {
	r := newRig(t)
	r.serveChildren()
	w := r.workflow("j", func(ctx context.Context, w *workflow, _ Message) (any, error) {
		var reply int
		waits := make(chan bool)
		err := Concurrently(ctx, func(ctx context.Context) (err error) {
			defer close(waits)
			reply, _, err = Event[int](ctx, "reply", EventOptions{Timeout: time.Hour})
			return err
		}, func(ctx context.Context) error {
			<-waits
			if err := Sleep(ctx, "rest", 50*time.Millisecond); err != nil {
				return err
			}
			results, err := Children[int](ctx, "c", doubles(21))
			if err != nil {
				return err
			}
			_, err = Step(ctx, "ask", func(ctx context.Context, key string) (int64, error) {
				return r.direct.SendEvent(ctx, jobRef("j"), JobEvent{Name: "reply", Value: results[0], ID: key})
			})
			return err
		})
		if err == nil {
			_, err = w.step(ctx, "after")
		}
		return reply, err
	})
	r.ends(jobRef("j"), JobCompleted, "42")
	r.ok(w.reported())
	w.hasRun("after")
}

func TestAFailureBesideASuspensionFailsTheJob(t *testing.T) {
	r := newRig(t)
	rest := func(ctx context.Context) error { return Sleep(ctx, "rest", time.Hour) }
	r.workflow("branch panic goroutine", func(ctx context.Context, _ *workflow, m Message) (any, error) {
		switch m.JobID() {
		case "branch":
			return nil, Concurrently(ctx, rest, func(context.Context) error { return errors.New("declined") })
		case "panic":
			return nil, Concurrently(ctx, rest, func(context.Context) error {
				return fmt.Errorf("%d", sort.Search(1, func(int) bool { panic("bug") }))
			})
		}
		_, err := Step(ctx, "a", func(context.Context, string) (int, error) { return 0, errors.New("declined") })
		return nil, errors.Join(err, rest(ctx))
	})
	r.failsWith("branch", "^declined$")
	r.failsWith("goroutine", "^declined\n")
	assert.Assert(t, cmp.Regexp(`^panic: bug\n    at sort.Search`, r.ends(jobRef("panic"), JobFailed, "").Error))
}
