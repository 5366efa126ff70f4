package jobapi

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/job"
)

type progressRequest struct {
	heldSelector
	Progress json.RawMessage `json:"progress" body:"required"`
}

var _ = Routes.Add("POST /api/v1/jobs/:queue/:txn/progress", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("progress", setProgress), httpx.Awaits|httpx.Batches|httpx.Strict, selectorParams)

// setProgress follows rule J4.
func setProgress(ctx context.Context, r *httpx.Request, body *progressRequest) (*wire.ProgressStored, error) {
	report, err := body.held(r)
	if err != nil {
		return nil, err
	}
	report.Progress = body.Progress
	cancelled, err := r.Broker.Jobs.SetProgress(ctx, report)
	return &wire.ProgressStored{Success: true, Cancelled: cancelled}, err
}

type logRequest struct {
	heldSelector
	Lines logLines `json:"lines" body:"required"`
}

// logLines is an array of texts.
type logLines []string

var errLines = errors.New("lines must be an array of strings")

// Decode keeps only as many as a log can take. It mends what is not Unicode, because no line may fail its job.
func (lines *logLines) Decode(f httpx.Field) error {
	if f.Value.Kind != jsonscan.Array {
		return errLines
	}
	size := 0
	return httpx.ReadArray(new(f.Value.Scanner()), math.MaxInt, nil, func(_ int, v jsonscan.Value) error {
		if v.Kind != jsonscan.String {
			return errLines
		}
		if size > job.MaxLogBytes {
			return nil
		}
		var line string
		err := json.Unmarshal(v.Raw, &line)
		size += len(line) + 1
		*lines = append(*lines, line)
		return err
	})
}

var _ = Routes.Add("POST /api/v1/jobs/:queue/:txn/log", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("log", addLog), httpx.Awaits|httpx.Batches|httpx.Strict, selectorParams)

// addLog follows rule J10.
func addLog(ctx context.Context, r *httpx.Request, body *logRequest) (*wire.LogStored, error) {
	held, err := body.held(r)
	if err != nil {
		return nil, err
	}
	stored, cancelled, err := r.Broker.Jobs.Log(ctx, held, body.Lines)
	progress := wire.ProgressStored{Success: true, Cancelled: cancelled}
	return &wire.LogStored{ProgressStored: progress, Stored: stored}, err
}

// cancelledJob is the job for the first group that it was cancelled for, or else for the first of all.
type cancelledJob struct {
	wire.Job
	Groups []wire.JobOfGroup `json:"groups"`
}

var _ = Routes.Add("POST /api/v1/jobs/:queue/:txn/cancel", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("cancel", cancelJob), httpx.Strict|httpx.OptionalBody|httpx.NullBody, selectorParams,
	httpx.Batches, httpx.Audit{Action: "job.cancel", Details: "state"})

// cancelJob follows rule J6.
func cancelJob(ctx context.Context, r *httpx.Request, body *jobSelector) (*cancelledJob, error) {
	scope, ref, err := auditedTarget(r, body)
	if err != nil {
		return nil, err
	}
	r.Unchanged = r.DeclinesAudit()
	all, err := r.Broker.Jobs.Cancel(ctx, scope, ref)
	if err != nil {
		return nil, err
	}
	warnOfGroup(r, all)
	shown := slices.IndexFunc(all, func(j job.Job) bool { return j.CancelRequested || j.State == "cancelled" })
	out := &cancelledJob{Job: jobOf(scope.Queue, &all[max(shown, 0)])}
	for i := range all {
		out.Groups = append(out.Groups, wire.JobOfGroup{
			Group: all[i].Group, State: wire.JobState(all[i].State), CancelRequested: all[i].CancelRequested,
		})
	}
	return out, nil
}

type retryRequest struct {
	jobSelector
	From string `json:"from,omitempty" body:"filter"`
}

var _ = Routes.Add("POST /api/v1/jobs/:queue/:txn/retry", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("retry", retryJob), httpx.Strict|httpx.OptionalBody|httpx.NullBody, selectorParams,
	httpx.Batches, httpx.Audit{Action: "job.retry"})

// retryJob follows the rules J7 and WF8.
func retryJob(ctx context.Context, r *httpx.Request, body *retryRequest) (*wire.Job, error) {
	scope, ref, err := auditedTarget(r, &body.jobSelector)
	if err != nil {
		return nil, err
	}
	var found job.Job
	if body.From == "" {
		found, err = r.Broker.Jobs.Retry(ctx, scope, ref, r.Producer)
	} else {
		r.AuditDetails["from"] = httpx.ShortDetail(body.From)
		found, err = r.Broker.Jobs.RetryFrom(ctx, scope, ref, body.From, r.Producer)
	}
	if unread, is := errors.AsType[*job.Unread](err); is {
		return nil, httpx.AnswerLater(r, "retry", func(ctx context.Context) (*wire.Job, error) {
			found, err := unread.Read(ctx)
			return new(jobOf(scope.Queue, &found)), err
		})
	}
	return new(jobOf(scope.Queue, &found)), err
}

// jobDeleted names the dead letter that a job had.
type jobDeleted struct {
	Success bool   `json:"success"`
	ID      string `json:"dlqId"`
}

var _ = Routes.Add("DELETE /api/v1/jobs/:queue/:txn", httpx.ReadWrite, httpx.ByPath, httpx.Answer("delete", deleteJob),
	httpx.Batches|httpx.Strict, selectorParams, httpx.Audit{Action: "dlq.delete"})

// deleteJob follows rule J7.
func deleteJob(ctx context.Context, r *httpx.Request) (*jobDeleted, error) {
	scope, ref, err := auditedTarget(r, &jobSelector{})
	if err != nil {
		return nil, err
	}
	gone, err := r.Broker.Jobs.Delete(ctx, scope, ref)
	if !gone.ID.IsZero() { // also if its commit is uncertain
		details := r.AuditDetails
		details["dlqId"], details["consumerGroup"], details["partition"] = gone.ID.String(), gone.Group, gone.Partition
	}
	return &jobDeleted{true, gone.ID.String()}, err
}

// auditedTarget is jobSelector.target for a change, which the audit trail records.
func auditedTarget(r *httpx.Request, body *jobSelector) (job.Scope, job.Ref, error) {
	scope, ref, err := body.target(r)
	r.AuditDetails = map[string]any{"id": httpx.ShortDetail(string(ref.ID))}
	for name, value := range map[string]string{"consumerGroup": scope.Group, "partition": ref.Partition} {
		if value != "" {
			r.AuditDetails[name] = value
		}
	}
	return scope, ref, err
}
