package client

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"queend/api/wire"
)

// The states of a job, which [wire.JobState] describes. Those from JobCompleted on are final.
const (
	JobScheduled = wire.JobScheduled
	JobWaiting   = wire.JobWaiting
	JobRunning   = wire.JobRunning
	JobRetrying  = wire.JobRetrying
	JobSuspended = wire.JobSuspended
	JobCompleted = wire.JobCompleted
	JobFailed    = wire.JobFailed
	JobExpired   = wire.JobExpired
	JobCancelled = wire.JobCancelled
	JobSkipped   = wire.JobSkipped
	JobDone      = wire.JobDone
)

// JobRef names a job, which is any message, by its queue and its transaction id.
type JobRef struct {
	Queue, ID string
	Partition string // its pool or ordered partition; needed if several of them have the id
	Group     string // needed if the queue has several, except to cancel the job for all

	WithPayload bool // a look-up or a wait returns the payload too
	WithHistory bool // and the last attempts, with their errors and logs

	// Duplicate is set by [Client.Enqueue] if the queue had a job with this id, and has stored nothing. After a lost
	// response, that job may be the one of the call's own first attempt.
	Duplicate bool
}

// details returns the parameters that ask for the larger parts of a job.
func (ref JobRef) details() url.Values {
	query := url.Values{}
	if ref.WithPayload {
		query.Set("payload", "true")
	}
	if ref.WithHistory {
		query.Set("history", "true")
	}
	return query
}

// NotFound returns the error for a job that the broker does not know. It matches [ErrNotFound].
func (ref JobRef) NotFound() error {
	text := fmt.Sprintf("queue %q has no job %q", ref.Queue, ref.ID)
	if ref.Partition != "" {
		text += fmt.Sprintf(" in partition %q", ref.Partition)
	}
	return &Error{Status: http.StatusNotFound, Code: "not_found", Text: text}
}

// maxJobsAtOnce is the broker's limit for the ids of one look-up.
const maxJobsAtOnce = 1000

// check refuses a reference that would select another route, or whose encoding would name another job.
func (ref JobRef) check() error {
	if ref.ID == "" {
		return fmt.Errorf("%w: the id of the job is empty", ErrBadRequest)
	}
	return checkUTF8(ref.ID, ref.Partition)
}

// callJob makes a request to the route of a job, or to that of an action below it.
func callJob[T any](
	ctx context.Context, c *Client, ref JobRef, repeatable bool, action string, body any,
) (out T, err error) {
	if err := ref.check(); err != nil {
		return out, err
	}
	method, path := http.MethodGet, api("jobs", ref.Queue, ref.ID)
	query := ref.query()
	if action != "" {
		method, path = http.MethodPost, path+Path(action)
	} else {
		maps.Copy(query, ref.details())
	}
	reply, err := c.send(ctx, repeatable, method, path, query, body)
	if err == nil {
		err = reply.decode(method, path, &out)
	}
	return out, err
}

// Job looks up a job. If the broker does not know it, the error matches [ErrNotFound].
func (c *Client) Job(ctx context.Context, ref JobRef) (Job, error) {
	return callJob[Job](ctx, c, ref, true, "", nil)
}

// Jobs looks up any number of jobs, and returns them in the same order. An unknown job has no State.
// Neighbours of the same queue and group share a request. While the spool of maintenance mode has
// pushes, an unknown job may be among them, which gives an [Error] with the code "maintenance".
func (c *Client) Jobs(ctx context.Context, refs []JobRef) ([]Job, error) {
	jobs := make([]Job, 0, len(refs))
	for len(jobs) < len(refs) {
		found, err := c.firstJobs(ctx, refs[len(jobs):], 0)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, found...)
	}
	return jobs, nil
}

// firstJobs returns as many jobs from the start of refs as one response holds whole, which is at least one. The broker
// waits for up to wait until they are final.
func (c *Client) firstJobs(ctx context.Context, refs []JobRef, wait time.Duration) ([]Job, error) {
	type jobID struct {
		ID        string `json:"id"`
		Partition string `json:"partition,omitempty"`
	}
	first := refs[0]
	var ids []jobID
	for _, ref := range refs[:min(len(refs), maxJobsAtOnce)] {
		asksAlike := ref.WithPayload == first.WithPayload && ref.WithHistory == first.WithHistory
		if ref.Queue != first.Queue || ref.Group != first.Group || !asksAlike {
			break
		}
		if err := ref.check(); err != nil {
			return nil, err
		}
		ids = append(ids, jobID{ref.ID, ref.Partition})
	}
	path, query := api("jobs", first.Queue), queryOf(map[string]string{"group": first.Group})
	maps.Copy(query, first.details())
	if wait > 0 {
		query.Set("wait", "true")
		query.Set("timeout", strconv.FormatInt(wait.Milliseconds(), 10))
	}
	var out wire.JobList
	reply, err := c.send(ctx, true, http.MethodPost, path, query, map[string]any{"ids": ids})
	if err == nil {
		err = reply.decode(http.MethodPost, path, &out)
	}
	if err != nil {
		return nil, err
	}
	if len(out.Jobs) != len(ids) {
		return nil, fmt.Errorf("the broker returned %d jobs for %d ids", len(out.Jobs), len(ids))
	}
	if i := slices.IndexFunc(out.Jobs[1:], func(j Job) bool { return j.Incomplete }); i >= 0 {
		return out.Jobs[:1+i], nil
	}
	return out.Jobs, nil
}

// FindJobs looks for an id in all queues that the token may read.
func (c *Client) FindJobs(ctx context.Context, id string) (FoundJobs, error) {
	if err := (JobRef{ID: id}).check(); err != nil {
		return FoundJobs{}, err
	}
	return get[FoundJobs](ctx, c, api("jobs"), url.Values{"id": {id}})
}

// JobQuery selects a page of the jobs of a queue. It needs State, Counts or both.
type JobQuery struct {
	Queue  string
	Group  string // needed if the queue has several
	State  JobState
	Counts bool   // also count the jobs in every state
	After  string // the NextAfter of the previous page
	Limit  int    // the default is 100, and the maximum 1,000
}

// JobPage holds some of the jobs in one state.
type JobPage struct {
	Jobs      []Job
	NextAfter string `json:"next"` // empty on the last page, which an empty page need not be

	Counts        map[JobState]int64
	CountsPartial bool // there may be more completed, skipped and done jobs than Counts says
}

// ListJobs lists jobs without their results, and counts them.
func (c *Client) ListJobs(ctx context.Context, q JobQuery) (JobPage, error) {
	query := queryOf(map[string]string{
		"group": q.Group, "state": string(q.State), "after": q.After, "limit": numberText(q.Limit),
	})
	if q.Counts {
		query.Set("counts", "true")
	}
	return get[JobPage](ctx, c, api("jobs", q.Queue), query)
}

// AllJobs iterates over the jobs of all pages of [Client.ListJobs]. An error ends it.
func (c *Client) AllJobs(ctx context.Context, q JobQuery) iter.Seq2[Job, error] {
	return func(yield func(Job, error) bool) {
		for next := q; ; {
			page, err := c.ListJobs(ctx, next)
			if err != nil {
				yield(Job{}, err)
				return
			}
			for _, job := range page.Jobs {
				if !yield(job, nil) {
					return
				}
			}
			if page.NextAfter == "" {
				return
			}
			next.After = page.NextAfter
		}
	}
}

// CancelJob cancels a job for ref.Group, or else for all groups, and returns it as it is afterwards. A running job only
// gets CancelRequested, and may still complete. One that is final stays as it is, which is no error.
func (c *Client) CancelJob(ctx context.Context, ref JobRef) (Job, error) {
	return callJob[Job](ctx, c, ref, true, "cancel", nil)
}

// RetryJob makes a scheduled or retrying job due now, or replays a failed one to its group. It wakes a suspended job,
// and ends its sleeps and timeouts. For a job in another state it returns an [Error] with the status 409. It is not
// repeated after an unknown outcome.
func (c *Client) RetryJob(ctx context.Context, ref JobRef) (Job, error) {
	return callJob[Job](ctx, c, ref, false, "retry", nil)
}

// DeleteJob deletes the dead letter of a job. For a job that has none it returns an [Error] with the status 409.
func (c *Client) DeleteJob(ctx context.Context, ref JobRef) error {
	if err := ref.check(); err != nil {
		return err
	}
	query := queryOf(map[string]string{"partition": ref.Partition, "group": ref.Group})
	_, err := c.send(ctx, false, http.MethodDelete, api("jobs", ref.Queue, ref.ID), query, nil)
	return err
}

// SetJobProgress replaces the progress of a job that a lease holds with up to 4 KiB of JSON, and reports whether the
// job is cancelled. If the lease has ended, the error matches [ErrLeaseLost]. A [Handler] calls [SetProgress] instead.
func (c *Client) SetJobProgress(
	ctx context.Context, ref JobRef, leaseID string, progress any,
) (cancelled bool, err error) {
	body := map[string]any{"leaseId": leaseID, "progress": progress}
	out, err := callJob[wire.ProgressStored](ctx, c, ref, true, "progress", body)
	return out.Cancelled, err
}
