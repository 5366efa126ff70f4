package jobapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/state"
)

// The default and the longest wait of a long poll, which are those of a pop.
const (
	defaultWaitMS = 30_000
	maxWaitMS     = 60_000
)

const lookUpParams = selectorParams + " wait:boolean timeout:integer payload:boolean history:boolean"

// waitOf returns for how many milliseconds a request waits for final states (J3).
func waitOf(q *httpx.Query) int64 {
	timeout := q.Int("timeout", defaultWaitMS)
	if timeout < 0 {
		q.Reject("timeout", "less than 0")
	}
	if !q.Flag("wait", false) {
		return 0
	}
	return min(max(timeout, 0), maxWaitMS)
}

func lookUpTraits(r *httpx.Request) httpx.Traits {
	wait := time.Duration(waitOf(&httpx.Query{Args: r.Query.Args})) * time.Millisecond
	return httpx.Traits{Timeout: r.Server.StatementTimeout + wait, Wait: wait}
}

// lookUp makes its own context for a wait, which does not count against StatementTimeout.
func lookUp(ctx context.Context, r *httpx.Request, q job.Query) ([]job.Job, error) {
	q.WaitMS, q.Payloads = waitOf(&r.Query), r.Query.Flag("payload", false)
	q.History = r.Query.Flag("history", false)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	if q.WaitMS > 0 {
		if err := engine.MayWait(ctx); err != nil {
			return nil, err
		}
		r.RequestedWait = q.WaitMS * state.Millisecond
		timeout := r.Server.StatementTimeout + time.Duration(q.WaitMS)*time.Millisecond
		var cancel, stop func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), r.TimeLeft(timeout))
		defer cancel()
		q.WaitMS = min(q.WaitMS, r.WaitLeft(q.WaitMS))
		if r.Call != nil || r.Forwarded { // a plain client may have closed only its sending side
			q.Gone, stop = r.WatchHangup()
			defer stop()
		}
	}
	found, err := r.Broker.Jobs.Get(ctx, q)
	warnOfGroup(r, found)
	return found, err
}

// warnOfGroup warns of a misspelled group, for which a job would wait for ever, and whose cancel would stop nothing.
func warnOfGroup(r *httpx.Request, jobs []job.Job) {
	if slices.ContainsFunc(jobs, func(j job.Job) bool { return j.UnknownGroup }) {
		r.Top().Warn("group", "the queue has no consumer group of that name so far, but has others")
	}
}

var _ = Routes.Add("GET /api/v1/jobs/:queue/:txn", httpx.ReadOnly, httpx.ByPath, httpx.Answer("job", getJob),
	httpx.Awaits|httpx.Batches, lookUpParams, httpx.TraitsFunc(lookUpTraits), httpx.Strict)

func getJob(ctx context.Context, r *httpx.Request) (*wire.Job, error) {
	scope, ref, err := jobSelector{}.target(r)
	if err != nil {
		return nil, err
	}
	found, err := lookUp(ctx, r, job.Query{Scope: scope, Jobs: []job.Ref{ref}, MustExist: true})
	if err != nil {
		return nil, err
	}
	return new(jobOf(scope.Queue, &found[0])), nil
}

type jobsRequest struct {
	jobSelector
	IDs jobIDs `json:"ids" body:"required" schema:"any"`
}

// jobIDs is an array whose elements are ids, or objects with an id and a partition.
type jobIDs []job.Ref

// maxIDs bounds the jobs of one request or page.
const maxIDs = 1000

var (
	errIDs        = errors.New("ids must be an array of strings, or of objects with id and partition")
	errTooManyIDs = fmt.Errorf("ids has more than %d elements", maxIDs)
)

func (ids *jobIDs) Decode(f httpx.Field) error {
	if f.Value.Kind != jsonscan.Array {
		return errIDs
	}
	return httpx.ReadArray(new(f.Value.Scanner()), maxIDs, errTooManyIDs, func(i int, v jsonscan.Value) (err error) {
		var one struct {
			ID        httpx.Text `json:"id" body:"required"`
			Partition string     `json:"partition,omitempty"`
		}
		switch v.Kind {
		case jsonscan.String:
			err = one.ID.Decode(httpx.Field{Key: "id", Value: v})
		case jsonscan.Object:
			err = httpx.Place{}.Decode(v.Raw, &one, true)
		default:
			return errIDs
		}
		if err != nil {
			return fmt.Errorf("ids[%d]: %w", i, err)
		}
		*ids = append(*ids, job.Ref{Partition: one.Partition, ID: []byte(one.ID)})
		return nil
	})
}

var _ = Routes.Add("POST /api/v1/jobs/:queue", httpx.ReadOnly, httpx.ByPath, httpx.AnswerBody("jobs", getJobs),
	httpx.Awaits|httpx.Strict, lookUpParams, httpx.TraitsFunc(lookUpTraits))

func getJobs(ctx context.Context, r *httpx.Request, body *jobsRequest) (*wire.JobList, error) {
	scope, common, err := body.target(r)
	if err != nil {
		return nil, err
	}
	for i := range body.IDs {
		body.IDs[i].Partition = cmp.Or(body.IDs[i].Partition, common.Partition)
	}
	found, err := lookUp(ctx, r, job.Query{Scope: scope, Jobs: body.IDs})
	return &wire.JobList{Jobs: jobsOf(scope.Queue, found)}, err
}

var _ = Routes.Add("GET /api/v1/jobs", httpx.ReadOnly, httpx.Filtered, httpx.Answer("jobs", findJobs),
	httpx.Strict, httpx.Params("id"))

// findJobs follows rule J1.
func findJobs(ctx context.Context, r *httpx.Request) (*wire.FoundJobs, error) {
	id := r.Query.Text("id", "")
	if id == "" {
		r.Query.Reject("id", "required")
	}
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	all, partial, err := r.Broker.Jobs.Search(ctx, r.Tenant, []byte(id))
	found := &wire.FoundJobs{Jobs: make([]wire.Job, len(all)), Partial: partial}
	for i := range all {
		found.Jobs[i] = jobOf(all[i].Queue, &all[i].Job)
	}
	return found, err
}

type jobPage struct {
	Jobs []wire.Job `json:"jobs"`
	Next *string    `json:"next"` // null at the end

	Counts        map[string]int64 `json:"counts,omitempty"`
	CountsPartial bool             `json:"countsPartial,omitempty"`

	Statistics *jobStatistics `json:"statistics,omitempty"` // only of a job queue
}

var _ = Routes.Add("GET /api/v1/jobs/:queue", httpx.ReadOnly, httpx.ByPath, httpx.Answer("jobs", listJobs),
	httpx.Strict, httpx.Params("state group after limit:integer counts:boolean statistics:boolean"))

// listJobs follows rules J9 and J14.
func listJobs(ctx context.Context, r *httpx.Request) (*jobPage, error) {
	q := &r.Query
	query := job.ListQuery{State: job.State(q.Text("state", "")), After: q.Text("after", "")}
	query.Limit = q.Limit(100, maxIDs)
	wantsCounts, wantsStatistics := q.Flag("counts", false), q.Flag("statistics", false)
	scope, _, err := jobSelector{}.target(r)
	if err != nil {
		return nil, err
	}
	page := &jobPage{Jobs: []wire.Job{}}
	if wantsSums := wantsCounts || wantsStatistics; query.State != "" || !wantsSums {
		query.Scope = scope
		found, err := r.Broker.Jobs.List(ctx, query)
		if err != nil {
			return nil, err
		}
		page.Jobs = jobsOf(scope.Queue, found.Jobs)
		if found.Next != "" {
			page.Next = &found.Next
		}
	}
	if wantsCounts {
		err = page.addCounts(ctx, r, scope)
	}
	if wantsStatistics && err == nil {
		err = page.addStatistics(ctx, r, scope)
	}
	return page, err
}

func (p *jobPage) addCounts(ctx context.Context, r *httpx.Request, scope job.Scope) error {
	counts, err := r.Broker.Jobs.Count(ctx, scope)
	p.Counts, p.CountsPartial = map[string]int64{}, counts.Partial
	for state, n := range counts.Jobs {
		p.Counts[string(state)] = n
	}
	return err
}
