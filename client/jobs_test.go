package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"
)

// pushJobs makes q a parallel queue without retry delays, and pushes a job for each id.
func (r *rig) pushJobs(options map[string]any, ids ...string) {
	r.Helper()
	all := map[string]any{"delivery": "parallel", "retryLimit": 0}
	maps.Copy(all, options)
	r.configure("q", all)
	var items []Item
	for _, id := range ids {
		items = append(items, Item{Queue: "q", TransactionID: id, Payload: []byte("7")})
	}
	_, err := r.direct.Push(r.Context(), items)
	r.ok(err)
}

func jobRef(id string) JobRef { return JobRef{Queue: "q", ID: id} }

// orderedRef names a message of rig.push.
func orderedRef(id string) JobRef { return JobRef{Queue: "q", ID: id, Partition: id[:1]} }

// ends waits for the end of a job, and checks its state and its result.
func (r *rig) ends(ref JobRef, state JobState, result string) Job {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	job, err := r.direct.WaitForJob(ctx, ref)
	r.ok(err)
	r.equal([]any{job.ID, job.State, string(job.Result)}, []any{ref.ID, state, result})
	return job
}

func (r *rig) cancelJob(ref JobRef) Job {
	r.Helper()
	job, err := r.direct.CancelJob(r.Context(), ref)
	r.ok(err)
	return job
}

func TestAJobIsFollowedFromItsPushToItsResult(t *testing.T) {
	r := newRig(t)
	c, ctx, ref := r.direct, t.Context(), jobRef("a/b ?%..é")
	r.pushJobs(nil, ref.ID)
	ref.WithPayload = true
	job, err := c.Job(ctx, ref)
	r.ok(err)
	r.equal([]any{job.State, job.State.Final(), string(job.Payload)}, []any{JobWaiting, false, "7"})

	ack := r.pop("", ref.ID)[0].Ack("", AckCompleted)
	cancelled, err := c.SetJobProgress(ctx, ref, ack.LeaseID, map[string]int{"percent": 40})
	r.ok(err)
	job, err = c.Job(ctx, ref)
	r.ok(err)
	r.equal([]any{cancelled, job.State, string(job.Progress)}, []any{false, JobRunning, `{"percent":40}`})

	ack.Result = `{"n":9007199254740993}`
	_, err = c.Ack(ctx, ack)
	r.ok(err)
	r.equal(string(r.ends(ref, JobCompleted, string(ack.Result)).Payload), "7")
	_, err = c.SetJobProgress(ctx, ref, ack.LeaseID, 1)
	r.is(err, ErrLeaseLost)

	for id, want := range map[string]error{"ghost": ErrNotFound, "": ErrBadRequest, "\xff": ErrBadRequest} {
		_, err = c.Job(ctx, jobRef(id))
		r.is(err, want)
		_, err = c.WaitForJob(ctx, jobRef(id))
		r.is(err, want)
		_, err = c.CancelJob(ctx, jobRef(id))
		r.is(err, want)
	}
}

func TestALookUpTakesAnyNumberOfJobsAndReturnsThemWhole(t *testing.T) {
	r := newRig(t)
	large := strconv.Quote(strings.Repeat("x", 3<<20))
	var items []Item
	var refs []JobRef
	for i := range 1204 {
		item := Item{Queue: "q", Partition: fmt.Sprint(i % 3), TransactionID: fmt.Sprint(i), Payload: []byte("1")}
		if i >= 1200 {
			item.Queue, item.Payload = "large", []byte(large)
		}
		items = append(items, item)
		ref := JobRef{Queue: item.Queue, ID: item.TransactionID, Partition: item.Partition, WithPayload: true}
		refs = append(refs, ref)
	}
	_, err := r.direct.Push(t.Context(), items)
	r.ok(err)
	jobs, err := r.proxied.Jobs(t.Context(), append(refs, jobRef("ghost")))
	r.ok(err)
	for i, item := range items {
		r.equal([]any{jobs[i].ID, len(jobs[i].Payload)}, []any{item.TransactionID, len(item.Payload)})
	}
	r.equal([]any{jobs[len(items)].State, r.requests("/jobs/")}, []any{JobState(""), 5})
}

func TestAWaitEndsWithItsContextAndOutlastsARestart(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "a", "b")
	brief, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, err := r.proxied.WaitForJob(brief, jobRef("a"))
	r.is(err, context.DeadlineExceeded)
	r.equal(r.requests("/jobs/"), 1)

	impatient, err := Open(Config{URLs: []string{r.broker.URL}, Attempts: 1})
	r.ok(err)
	done := make(chan string)
	go func() {
		jobs, err := impatient.WaitForJobs(t.Context(), []JobRef{jobRef("a"), jobRef("ghost"), jobRef("b")})
		states := fmt.Sprint(err)
		for _, job := range jobs {
			states += "," + string(job.State)
		}
		done <- states
	}()
	r.cancelJob(jobRef("a"))
	r.broker.Kill()
	r.ok(r.broker.Start())
	_, err = r.direct.Ack(t.Context(), r.pop("", "b")[0].Ack("", AckDeadLetter))
	r.ok(err)
	r.equal(receive(r, done), "<nil>,cancelled,,failed")
}

func TestAWaitOutlastsTheTimeOfItsJobInTheSpool(t *testing.T) {
	r := newRig(t)
	r.ok(r.direct.SetPushMaintenance(t.Context(), true))
	_, err := r.direct.Push(t.Context(), []Item{{Queue: "q", TransactionID: "a", Payload: []byte("1")}})
	r.ok(err)
	brief, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, err = r.direct.WaitForJob(brief, jobRef("a"))
	r.is(err, context.DeadlineExceeded)
}

func TestJobsAreListedCountedAndRetried(t *testing.T) {
	r := newRig(t)
	c, ctx := r.direct, t.Context()
	r.pushJobs(nil, "a")
	_, err := c.Ack(ctx, r.pop("", "a")[0].Ack("", AckFailed))
	r.ok(err)
	r.pushJobs(nil, "b", "c")
	query := JobQuery{Queue: "q", State: JobWaiting, Limit: 1, Counts: true}
	var ids string
	for more := true; more; more = query.After != "" {
		page, err := c.ListJobs(ctx, query)
		r.ok(err)
		r.equal([]int64{page.Counts[JobWaiting], page.Counts[JobFailed]}, []int64{2, 1})
		for _, job := range page.Jobs {
			ids += job.ID
		}
		query.After = page.NextAfter
	}
	r.equal(ids, "bc")

	job, err := c.RetryJob(ctx, jobRef("a"))
	r.ok(err)
	r.equal([]any{job.ID, job.State}, []any{"a", JobWaiting})
	_, err = c.RetryJob(ctx, jobRef("a"))
	failure, _ := errors.AsType[*Error](err)
	r.equal([]any{failure.Status, errors.Is(err, ErrLeaseLost)}, []any{http.StatusConflict, false})
}

func TestACancelEndsBothTimersOfARepeatedDelayedPush(t *testing.T) {
	r := newRig(t)
	r.loseNext("/push")
	delayed := Item{Queue: "q", TransactionID: "a", Payload: []byte("1"), DelayMs: 600_000}
	_, err := r.proxied.Push(t.Context(), []Item{delayed})
	r.ok(err)
	for _, want := range []int{2, 0} {
		page, err := r.direct.Timers(t.Context(), TimerQuery{Queue: "q"})
		r.ok(err)
		r.equal(len(page.Timers), want)
		r.equal(r.cancelJob(jobRef("a")).State, JobCancelled)
	}
}

func TestOnlyTheCancelsOfAnOperatorAreAudited(t *testing.T) {
	r := newRig(t)
	r.pushJobs(nil, "a", "b")
	operator, err := Open(Config{URLs: []string{r.broker.URL}, Audit: true})
	r.ok(err)
	r.equal(r.cancelJob(jobRef("a")).Groups[0].State, JobCancelled)
	_, err = operator.CancelJob(t.Context(), jobRef("b"))
	r.ok(err)
	page, err := r.direct.Audit(t.Context(), AuditQuery{Action: "job.cancel"})
	r.ok(err)
	r.equal(len(page.Entries), 1)
}
