package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/test/harness"
)

// workflow is a worker for the queue q, with a record of the steps that have run.
type workflow struct {
	*rig
	stop       func() // ends the worker, and waits for it
	deliveries atomic.Int64

	mu   sync.Mutex
	ran  []string
	keys []string
	errs []error
}

type workflowHandler func(context.Context, *workflow, Message) (any, error)

// runWorkflow starts a worker, whose handler's value becomes the result of its job.
func (r *rig) runWorkflow(c *Client, o ConsumeOptions, handle workflowHandler) *workflow {
	w := &workflow{rig: r}
	o.OnError = func(err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.errs = append(w.errs, err)
	}
	handler := Task[json.RawMessage]{Queue: "q"}.Handle(func(ctx context.Context, m Message, _ json.RawMessage) error {
		w.deliveries.Add(1)
		result, err := handle(ctx, w, m)
		if err != nil || result == nil {
			return err
		}
		return SetResult(ctx, result)
	})
	ctx, cancel := context.WithCancel(r.Context())
	done := make(chan error, 1)
	go func() { done <- c.Work(ctx, o, handler) }()
	w.stop = sync.OnceFunc(func() {
		cancel()
		r.ok(<-done)
	})
	r.Cleanup(w.stop)
	return w
}

// workflow pushes a job for each id, and starts a worker with one place.
func (r *rig) workflow(ids string, handle workflowHandler) *workflow {
	r.pushJobs(nil, strings.Fields(ids)...)
	return r.runWorkflow(r.direct, ConsumeOptions{}, handle)
}

// step is a step whose value is its name.
func (w *workflow) step(ctx context.Context, name string) (string, error) {
	return Step(ctx, name, func(_ context.Context, key string) (string, error) {
		w.note(name, key)
		return name, nil
	})
}

// steps takes a step for each name, and returns their values.
func (w *workflow) steps(ctx context.Context, names string) (string, error) {
	var values []string
	for name := range strings.FieldsSeq(names) {
		value, err := w.step(ctx, name)
		if err != nil {
			return "", err
		}
		values = append(values, value)
	}
	return strings.Join(values, " "), nil
}

func (w *workflow) note(name, key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ran, w.keys = append(w.ran, name), append(w.keys, key)
}

func (w *workflow) hasRun(names string) {
	w.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.equal(strings.Join(w.ran, " "), names)
}

// reported ends the worker, and returns what it has passed to OnError.
func (w *workflow) reported() error {
	w.stop()
	return errors.Join(w.errs...)
}

func (r *rig) awaitState(id string, state JobState) (job Job) {
	r.Helper()
	harness.Await(r, 30*time.Second, 5*time.Millisecond, fmt.Sprintf("job %s is %s", id, state), func() bool {
		var err error
		job, err = r.direct.Job(r.Context(), jobRef(id))
		r.ok(err)
		return job.State == state
	})
	return job
}

func (r *rig) journal(id string) Journal {
	r.Helper()
	journal, err := r.direct.Journal(r.Context(), jobRef(id))
	r.ok(err)
	return journal
}

// hasEntries checks the kinds and names in a journal.
func (r *rig) hasEntries(id, want string) {
	r.Helper()
	var entries []string
	for _, entry := range r.journal(id).Entries {
		entries = append(entries, fmt.Sprint(entry.Kind, ":", entry.Name))
	}
	r.equal(strings.Join(entries, " "), want)
}

func (r *rig) send(id, name string, value any, eventID string) {
	r.Helper()
	_, err := r.direct.SendEvent(r.Context(), jobRef(id), JobEvent{Name: name, Value: value, ID: eventID})
	r.ok(err)
}

func (r *rig) retry(id string) {
	r.Helper()
	_, err := r.direct.RetryJob(r.Context(), jobRef(id))
	r.ok(err)
}

func (r *rig) failsWith(id, pattern string) Job {
	r.Helper()
	job := r.ends(jobRef(id), JobFailed, "")
	assert.Assert(r, cmp.Regexp(pattern, job.Error))
	return job
}

var withRetries = map[string]any{"retryLimit": 5}

func TestAJobWithoutStepsAsksForNoJournal(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "plain", "steps")
	r.runWorkflow(r.proxied, ConsumeOptions{}, func(ctx context.Context, w *workflow, m Message) (any, error) {
		if m.JobID() == "plain" {
			return 1, nil
		}
		return w.steps(ctx, "a b")
	})
	r.ends(jobRef("plain"), JobCompleted, "1")
	r.ends(jobRef("steps"), JobCompleted, `"a b"`)
	r.equal([]int{r.requests("/jobs/"), r.requests("/jobs/q/steps/steps")}, []int{2, 2})
	r.hasEntries("plain", "")
}

func TestAFailedJobGoesOnAtItsFailedStepWithTheSameKey(t *testing.T) {
	r := newRig(t)
	r.pushJobs(map[string]any{"retryLimit": 1}, "j")
	var id atomic.Value
	w := r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, w *workflow, m Message) (any, error) {
		id.CompareAndSwap(nil, m.ID)
		if _, err := w.step(ctx, "a"); err != nil {
			return nil, err
		}
		return Step(ctx, "b", func(_ context.Context, key string) (int, error) {
			w.note("b", key)
			if w.deliveries.Load() < 3 {
				return 0, errors.New("declined")
			}
			return 2, nil
		})
	})
	r.failsWith("j", "^declined$")
	r.retry("j")
	r.ends(jobRef("j"), JobCompleted, "2")
	w.hasRun("a b b b")
	prefix := fmt.Sprint(id.Load(), ":")
	r.equal(w.keys, []string{prefix + "a", prefix + "b", prefix + "b", prefix + "b"})
}

func TestARetryFromAStepRunsItAndTheLaterOnesWithNewKeys(t *testing.T) {
	r := newRig(t)
	w := r.workflow("j", func(ctx context.Context, w *workflow, _ Message) (any, error) {
		if _, err := w.steps(ctx, "a b c"); err != nil {
			return nil, err
		}
		if w.deliveries.Load() == 1 {
			return nil, Sleep(ctx, "rest", time.Hour)
		}
		return "done", nil
	})
	r.awaitState("j", JobSuspended)
	for _, step := range []string{"", "\xff"} {
		_, err := r.direct.RetryJobFrom(t.Context(), jobRef("j"), step)
		r.is(err, ErrBadRequest)
	}
	_, err := r.direct.RetryJobFrom(t.Context(), jobRef("j"), "b")
	r.ok(err)
	r.ends(jobRef("j"), JobCompleted, `"done"`)
	w.hasRun("a b c b c")
	r.equal(w.keys[3], strings.Replace(w.keys[1], ":b", ".1:b", 1))
}

// TestWorkerProcess is the worker that TestAKilledWorkersFinishedStepsDoNotRunAgain kills.
func TestWorkerProcess(t *testing.T) {
	url := os.Getenv("WORKER_PROCESS_URL")
	if url == "" {
		t.Skip("it runs only as the child of another test")
	}
	r := &rig{T: t}
	o := ConsumeOptions{Lease: time.Second}
	r.runWorkflow(r.open(url), o, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		if _, err := w.steps(ctx, "a b"); err != nil {
			return nil, err
		}
		return Step(ctx, "c", func(_ context.Context, key string) (int, error) {
			fmt.Println(key)
			select {}
		})
	})
	time.Sleep(time.Minute)
}

func TestAKilledWorkersFinishedStepsDoNotRunAgain(t *testing.T) {
	r := newRig(t)
	r.pushJobs(withRetries, "j")
	worker := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestWorkerProcess$")
	worker.Env = append(os.Environ(), "WORKER_PROCESS_URL="+r.broker.URL)
	out, err := worker.StdoutPipe()
	r.ok(err)
	r.ok(worker.Start())
	key, err := bufio.NewReader(out).ReadString('\n')
	r.ok(err)
	r.ok(worker.Process.Kill())
	assert.Assert(t, worker.Wait() != nil)

	w := r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		return w.steps(ctx, "a b c")
	})
	r.ends(jobRef("j"), JobCompleted, `"a b c"`)
	w.hasRun("c")
	r.equal(w.keys[0], strings.TrimSpace(key))
}

func TestAWorkerThatHasLostItsLeaseRecordsNothing(t *testing.T) {
	r := newRig(t)
	r.pushJobs(withRetries, "j")
	causes := make(chan error, 2)
	w := r.runWorkflow(r.proxied, ConsumeOptions{}, func(ctx context.Context, w *workflow, m Message) (any, error) {
		value, err := Step(ctx, "a", func(ctx context.Context, _ string) (int64, error) {
			if m.Attempt == 1 {
				return m.Attempt, r.direct.Release(ctx, m.LeaseID)
			}
			return m.Attempt, nil
		})
		if m.Attempt == 1 {
			causes <- err
			causes <- context.Cause(ctx)
			_, _ = w.step(context.WithoutCancel(ctx), "late") //nolint:errcheck // this handler ignores its errors
		}
		return value, nil
	})
	r.ends(jobRef("j"), JobCompleted, "2")
	r.is(receive(r, causes), ErrLeaseLost)
	r.is(receive(r, causes), ErrLeaseLost)
	r.is(w.reported(), ErrLeaseLost)
	w.hasRun("")
	r.hasEntries("j", "step:a")
	r.equal(r.requests("/ack"), 1)
}

func TestARequestWhoseResponseIsLostTakesEffectOnce(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "j")
	r.serveChildren()
	w := r.runWorkflow(r.proxied, ConsumeOptions{}, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		r.loseNext("/steps")
		if _, err := w.step(ctx, "a"); err != nil {
			return nil, err
		}
		r.loseNext("/journal")
		if _, _, err := Event[int](ctx, "go", EventOptions{}); err != nil {
			r.loseNext("/suspend")
			return nil, err
		}
		r.loseNext("/steps")
		return Children[int](ctx, "c", doubles(4))
	})
	r.awaitState("j", JobSuspended)
	harness.Await(t, 30*time.Second, time.Millisecond, "the repeat", func() bool { return r.requests("/suspend") == 2 })
	r.loseNext("/events")
	_, err := r.proxied.SendEvent(t.Context(), jobRef("j"), JobEvent{Name: "other"})
	r.ok(err)
	r.send("j", "go", 1, "")
	r.ends(jobRef("j"), JobCompleted, "[8]")
	r.ok(w.reported())
	w.hasRun("a")
	ids := map[string]bool{}
	entries := slices.DeleteFunc(r.journal("j").Entries, func(entry JournalEntry) bool {
		if entry.Name == "other" {
			ids[entry.ID] = true
		}
		return entry.Kind == EntryEvent
	})
	r.equal([]int{len(entries), len(ids), r.requests("/events")}, []int{5, 1, 2})
	r.equal(ids[""], false)
}

func TestAStepOutlastsARestartOfTheBroker(t *testing.T) {
	r := newRig(t)
	r.pushJobs(withRetries, "j")
	started, stopped := make(chan bool, 1), make(chan bool)
	o := ConsumeOptions{Lease: time.Minute}
	w := r.runWorkflow(r.direct, o, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		return Step(ctx, "a", func(_ context.Context, key string) (int, error) {
			w.note("a", key)
			started <- true
			<-stopped
			return 1, nil
		})
	})
	receive(r, started)
	r.broker.Stop()
	close(stopped)
	r.ok(r.broker.Start())
	r.ends(jobRef("j"), JobCompleted, "1")
	w.hasRun("a")
}

func TestAShutdownKeepsAFinishedStepAndCatchesNoInterruption(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "finishes", "interrupted")
	started := make(chan bool, 2)
	o := ConsumeOptions{Concurrency: 2}
	w := r.runWorkflow(r.direct, o, func(ctx context.Context, w *workflow, m Message) (any, error) {
		_, err := Step(ctx, "a", func(ctx context.Context, _ string) (int, error) {
			started <- true
			<-ctx.Done()
			if m.JobID() == "interrupted" {
				return 0, ctx.Err()
			}
			return 1, nil
		}, Catch)
		if err != nil {
			return nil, err
		}
		return w.step(ctx, "b")
	})
	receive(r, started)
	receive(r, started)
	r.ok(w.reported())
	r.hasEntries("finishes", "step:a")
	r.hasEntries("interrupted", "")
	r.equal(r.awaitState("finishes", JobRetrying).RetryCount, int64(0))
}

func TestACancelStopsAJobAtItsNextStep(t *testing.T) {
	r := newRig(t)
	w := r.workflow("running suspended", func(ctx context.Context, w *workflow, m Message) (any, error) {
		if m.JobID() == "suspended" {
			return nil, Sleep(ctx, "rest", time.Hour)
		}
		if _, err := r.direct.CancelJob(ctx, jobRef("running")); err != nil {
			return nil, err
		}
		return w.steps(ctx, "a b")
	})
	r.ends(jobRef("running"), JobCancelled, "")
	r.awaitState("suspended", JobSuspended)
	r.equal(r.cancelJob(jobRef("suspended")).State, JobCancelled)
	r.ok(w.reported())
	w.hasRun("a")
}

func TestTheFirstRunOfAStepReturnsWhatAReplayDoes(t *testing.T) {
	type value struct {
		Big    any
		hidden int
	}
	r := newRig(t)
	var seen []any
	w := r.workflow("j", func(ctx context.Context, w *workflow, _ Message) (any, error) {
		v, err := Step(ctx, "value", func(context.Context, string) (value, error) { return value{1<<53 + 1, 7}, nil })
		seen = append(seen, v, err)
		for _, text := range []string{"declined", ""} {
			_, err = Step(ctx, "caught "+text, func(_ context.Context, key string) (int, error) {
				w.note("caught", key)
				return 1, errors.New(text)
			}, Catch)
			seen = append(seen, err)
		}
		return Step(ctx, "postponed", func(context.Context, string) (int, error) {
			if w.deliveries.Load() == 1 {
				return 0, RetryAfter(0, nil)
			}
			return 1, nil
		}, Catch)
	})
	r.ends(jobRef("j"), JobCompleted, "1")
	w.stop()
	want := []any{
		value{Big: json.Number("9007199254740993")}, nil,
		&StepError{"caught declined", "declined"}, &StepError{"caught ", "failed"},
	}
	r.equal(seen, slices.Concat(want, want))
	w.hasRun("caught caught")
}

func TestReplayStepsStartsTheHandlerAgainAfterEachStep(t *testing.T) {
	r := newRig(t, "QUEEN_SKIP_SLEEPS=true")
	r.pushJobs(nil, "j")
	o := ConsumeOptions{ReplaySteps: true}
	w := r.runWorkflow(r.direct, o, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		if err := Sleep(ctx, "rest", time.Hour); err != nil {
			return nil, err
		}
		return w.steps(ctx, "a b c")
	})
	r.ends(jobRef("j"), JobCompleted, `"a b c"`)
	w.hasRun("a b c")
	r.equal(w.deliveries.Load(), int64(4))
	r.ok(w.reported())
}

func TestChangedCodeStrandsNoJob(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "j")
	brief := ConsumeOptions{Lease: 3 * time.Second} // its last pop may claim the job after it has gone
	old := r.runWorkflow(r.direct, brief, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		if _, err := w.steps(ctx, "a removed b"); err != nil {
			return nil, err
		}
		_, _, err := Event[int](ctx, "old name", EventOptions{Step: "wait"})
		return nil, err
	})
	r.awaitState("j", JobSuspended)
	old.stop()
	w := r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		hadRemoved, err1 := Has(ctx, "removed")
		hadAdded, err2 := Has(ctx, "added")
		values, err3 := w.steps(ctx, "b added a")
		hasAdded, err4 := Has(ctx, "added")
		event, _, err5 := Event[int](ctx, "new name", EventOptions{Step: "wait"})
		return []any{hadRemoved, hadAdded, values, hasAdded, event}, errors.Join(err1, err2, err3, err4, err5)
	})
	r.send("j", "new name", 5, "")
	r.ends(jobRef("j"), JobCompleted, `[true,false,"b added a",true,5]`)
	w.hasRun("added")
}

func TestARecordedErrorThatTheHandlerReturnsFailsTheJobForGood(t *testing.T) {
	r := newRig(t)
	r.pushJobs(withRetries, "j")
	w := r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, _ *workflow, _ Message) (any, error) {
		return Step(ctx, "a", func(context.Context, string) (int, error) { return 0, errors.New("declined") }, Catch)
	})
	r.failsWith("j", `step "a": declined`)
	r.equal(w.deliveries.Load(), int64(1))
}

func TestAMistakeOrALimitEndsInADeadLetterThatSaysSo(t *testing.T) {
	r := newRig(t)
	step := func(ctx context.Context, name string, value any) error {
		_, err := Step(ctx, name, func(context.Context, string) (any, error) { return value, nil })
		return err
	}
	children := func(ctx context.Context, items ...Item) error {
		_, err := Children[int](ctx, "c", items)
		return err
	}
	large := strings.Repeat("x", maxResultBytes-2)
	cases := []struct {
		want string
		run  func(ctx context.Context) error
	}{
		{`name "a" for two steps`, func(ctx context.Context) error {
			return errors.Join(step(ctx, "a", 1), Sleep(ctx, "a", 0))
		}},
		{`name "a" for two steps; .*EventOptions.Step`, func(ctx context.Context) error {
			_, _, first := Event[int](ctx, "a", EventOptions{Timeout: -1})
			_, _, second := Event[int](ctx, "a", EventOptions{})
			return errors.Join(first, second)
		}},
		{`1 to 256 bytes`, func(ctx context.Context) error { return step(ctx, "", 1) }},
		{`no control character`, func(ctx context.Context) error { return step(ctx, "a\n", 1) }},
		{`1 to 256 bytes`, func(ctx context.Context) error { return step(ctx, strings.Repeat("n", 257), 1) }},
		{`step "a": it is not JSON`, func(ctx context.Context) error { return step(ctx, "a", func() {}) }},
		{`step "a": it is too large`, func(ctx context.Context) error { return step(ctx, "a", large+"x") }},
		{`restart is not JSON`, func(ctx context.Context) error { return Restart(ctx, func() {}) }},
		{`could not restart.*413`, func(ctx context.Context) error { return Restart(ctx, strings.Repeat(large, 5)) }},
		{`step "c".*invalid character`, func(ctx context.Context) error {
			return children(ctx, Item{Queue: "k", Payload: []byte("x")})
		}},
		{`step "c".*transactionId`, func(ctx context.Context) error {
			return children(ctx, Item{Queue: "q", TransactionID: "t"})
		}},
		{`step "c".*10,?000`, func(ctx context.Context) error {
			return children(ctx, doubles(make([]int, 10_001)...)...)
		}},
		{`step "6\d".*journal.*413`, func(ctx context.Context) (err error) {
			for i := 0; err == nil; i++ {
				err = step(ctx, fmt.Sprint(i), large)
			}
			return err
		}},
	}
	var ids []string
	for i := range cases {
		ids = append(ids, string(rune('a'+i)))
	}
	r.pushJobs(withRetries, ids...)
	w := r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, w *workflow, m Message) (any, error) {
		if cases[m.JobID()[0]-'a'].run(ctx) != nil {
			_, _ = w.step(ctx, "after") //nolint:errcheck // this handler ignores its errors
		}
		return "completed", nil
	})
	for i, id := range ids {
		job := r.ends(jobRef(id), JobFailed, "")
		assert.Check(t, cmp.Regexp(cases[i].want, job.Error))
		assert.Check(t, job.Attempts == 1 && job.DeadLetterID != "", "%+v", job)
	}
	w.hasRun("")
}

func TestAStepOfAnotherKindFailsTheJobForGood(t *testing.T) {
	r := newRig(t)
	r.pushJobs(withRetries, "j")
	r.runWorkflow(r.direct, ConsumeOptions{}, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		if w.deliveries.Load() > 1 {
			return nil, Sleep(ctx, "a", 0)
		}
		_, err := w.step(ctx, "a")
		return nil, errors.Join(err, errors.New("once more"))
	})
	r.equal(r.failsWith("j", `"a" is of the kind "sleep", but the journal has it as "step"`).Attempts, int64(2))
}

func TestARunGoesOnAfterItsQueueHasGotASecondGroup(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "j")
	r.runWorkflow(r.direct, ConsumeOptions{Group: "g"}, takeEvents)
	r.awaitState("j", JobSuspended)
	_, err := r.direct.Pop(t.Context(), Pop{Queue: "q", Group: "audit"})
	r.ok(err)
	ref := JobRef{Queue: "q", ID: "j", Group: "g"}
	for _, value := range []int{1, 0} {
		_, err = r.direct.SendEvent(t.Context(), ref, JobEvent{Name: "e", Value: value})
		r.ok(err)
	}
	r.ends(ref, JobCompleted, "[1]")
}

func TestStepsNeedAHandlerOfAJobQueue(t *testing.T) {
	r := newRig(t)
	r.is(Sleep(t.Context(), "a", 0), errNotInHandler)
	r.push("a1")
	w := r.consume(r.direct, ConsumeOptions{})
	call := w.next("a1")
	call.result <- Sleep(call.ctx, "a", time.Hour)
	assert.Assert(t, cmp.Regexp("ordered partition", r.ends(orderedRef("a1"), JobFailed, "").Error))
	r.is(Sleep(call.ctx, "b", 0), ErrDeadLetter)
}

func TestALongJournalIsReadInPagesOnceAndThenOnlyWhatIsNew(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "j")
	const steps = 300
	padding := strings.Repeat("x", 20_000)
	var readsOfASleep atomic.Int64
	w := r.runWorkflow(r.proxied, ConsumeOptions{}, func(ctx context.Context, w *workflow, _ Message) (any, error) {
		for i := range steps {
			value, err := Step(ctx, fmt.Sprint(i), func(_ context.Context, key string) (string, error) {
				w.note("step", key)
				return fmt.Sprint(i, padding), nil
			})
			if err != nil || value != fmt.Sprint(i, padding) {
				return nil, fmt.Errorf("step %d has returned %.10q: %w", i, value, err)
			}
		}
		if _, _, err := Event[int](ctx, "go", EventOptions{}); err != nil {
			return nil, err
		}
		before := r.requests("/journal")
		err := Sleep(ctx, "none", 0)
		readsOfASleep.Store(int64(r.requests("/journal") - before))
		return nil, err
	})
	r.awaitState("j", JobSuspended)
	before := r.requests("/journal")
	r.send("j", "go", 1, "")
	r.ends(jobRef("j"), JobCompleted, "")
	w.stop()
	assert.Assert(t, r.requests("/journal")-before > 2, "the journal has only one page")
	r.equal([]int{len(w.ran), int(readsOfASleep.Load())}, []int{steps, 1})
	entries := r.journal("j").Entries
	r.equal(len(entries), steps+4)
	for i, entry := range entries {
		r.equal(entry.Index, int64(i))
	}
}

func TestAReadBeginsAgainIfTheJournalIsMovedBetweenTwoPages(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "j")
	const steps = 20
	large := func(context.Context, string) (string, error) { return strings.Repeat("x", 250_000), nil }
	w := r.runWorkflow(r.proxied, ConsumeOptions{}, func(ctx context.Context, _ *workflow, _ Message) (any, error) {
		for i := range steps {
			if _, err := Step(ctx, fmt.Sprint(i), large); err != nil {
				return nil, err
			}
		}
		return nil, Sleep(ctx, "rest", time.Hour)
	})
	r.awaitState("j", JobSuspended)

	r.moveJournals(2)
	journal, err := r.proxied.Journal(t.Context(), jobRef("j"))
	r.ok(err)
	r.equal([]int{len(journal.Entries), r.moveJournals(2)}, []int{steps + 1, 0})

	r.retry("j")
	r.ends(jobRef("j"), JobCompleted, "")
	r.ok(w.reported())
	r.equal([]int{int(w.deliveries.Load()), r.moveJournals(0)}, []int{2, 0})
}

func TestAJournalTakesTenThousandSteps(t *testing.T) {
	harness.SkipUnderRace(t)
	if testing.Short() {
		t.Skip("it makes 10,000 requests in a row")
	}
	r := newRig(t, "QUEEN_FSYNC=never")
	r.workflow("j", func(ctx context.Context, w *workflow, _ Message) (_ any, err error) {
		for i := 1; err == nil; i++ {
			_, err = w.step(ctx, fmt.Sprint(i))
		}
		return nil, err
	})
	_, err := r.direct.WaitForJob(t.Context(), jobRef("j"))
	r.ok(err)
	r.failsWith("j", `step "10001".*10,?000`)
	r.equal(len(r.journal("j").Entries), 10_000)
}
