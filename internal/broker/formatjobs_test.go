package broker

import (
	"fmt"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// populateFormat6 stores what format 6 adds: a filter that selects one of three messages, a packed SQS message, open
// jobs, the retry counts of several ordered messages, partitionIdleSeconds, and all that follows a job.
func (r *rig) populateFormat6(stage string) {
	queue := "exact-" + stage
	r.settings(queue, "partitionIdleSeconds=777")
	r.popReq(func(q *consume.PopRequest) {
		q.Queue, q.Group, q.Where = queue, "g", "data.id = 1234567890123456789 and data.test !exists"
	})
	r.pushItems([]produce.PushItem{
		{Queue: queue, TxnID: []byte("neighbour"), Payload: []byte(`{"id":1234567890123456790}`)},
		{Queue: queue, TxnID: []byte("test"), Payload: []byte(`{"id":1234567890123456789,"test":1}`)},
		{Queue: queue, TxnID: []byte("match"), Payload: []byte(`{"id":1234567890123456789}`)},
		{Queue: queue, TxnID: []byte("packed"), Payload: []byte(`{"body":"b"}`), Headers: []byte(`{"sqs.packed":"1"}`)},
	})
	queue = "parallel-" + stage
	r.settings(queue, "delivery=parallel", "ackMode=individual", "retryScope=message", "leaseTime=100000000")
	for _, partition := range []string{"Default", "ordered"} {
		r.pushTo(queue, partition, "a", "b", "c", "d", "e")
		got := r.popReq(func(q *consume.PopRequest) {
			q.Queue, q.Pinned, q.Partition, q.Batch = queue, true, partition, 4
		})
		(&popped{r, got}).ack("a=failed:no b=completed c=failed")
	}
	r.populateOutcomes("followed-" + stage)
}

// populateOutcomes stores each kind of annotation, and the outcomes that followedStates shows.
func (r *rig) populateOutcomes(queue string) {
	r.settings(queue, "delivery=parallel", "leaseTime=80000", "maxRunSeconds=86000", "resultRetentionSeconds=999999",
		"retryLimit=0", "deadLetterQueue=false", "dlqAfterMaxRetries=false", "encryptionEnabled=true")
	r.pushTo(queue, "", "result", "dropped", "replayed", "running", "skipped", "cancelled")
	ctx, scope := r.Context(), job.Scope{Tenant: state.DefaultTenant, Queue: queue}
	held := &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Batch = queue, 4 })}
	held.completeWith("result", `{"rows":3}`)
	held.ack("dropped=failed:broken replayed=dlq")
	_, err := r.b.Jobs.Retry(ctx, scope, refOf("replayed"), nil)
	r.must(err)
	_, err = r.b.Jobs.SetProgress(ctx, job.Report{
		Scope: scope, Ref: refOf("running"), Lease: held.LeaseID.String(), Progress: []byte("40"),
	})
	r.must(err)
	skip := admin.SkipRequest{
		Tenant: state.DefaultTenant, Queue: queue, Partition: "Default", Offset: new(queend.Offset(4)),
	}
	_, err = r.b.Admin.Skip(ctx, skip)
	r.must(err)
	delay := &produce.Delay{Micros: 80 * state.Day}
	r.pushItems([]produce.PushItem{{Queue: queue, TxnID: []byte("timer"), Payload: []byte("1"), Delay: delay}})
	for _, id := range []string{"running", "cancelled", "timer"} {
		_, err = r.b.Jobs.Cancel(ctx, scope, refOf(id))
		r.must(err)
		if id == "cancelled" {
			scope.Group = state.QueueMode // so that the timer stays
		}
	}
}

func annotationsInventory(s *state.State) (lines []string) {
	kinds := []state.AnnotationKind{state.Cancellation, state.TimerCancellation, state.Progress, state.Replacement}
	for _, kind := range kinds {
		for annotation := range s.AnnotationsFrom(state.AnnotationKey{Kind: kind}) {
			const form = "note %s of queue %d at %d/%d timer %q group %q: %d txn %q id %v value %q"
			lines = append(lines, fmt.Sprintf(form,
				kind, annotation.Queue, annotation.At.Partition, annotation.At.Offset, annotation.Timer,
				annotation.Group,
				annotation.Time, annotation.TxnID, annotation.ID, annotation.Value))
		}
	}
	if len(lines) > 0 { // the samples of earlier formats have no such line
		lines = append(lines, fmt.Sprint("outcomes since ", s.OutcomesSince))
	}
	return lines
}

func (r *rig) wantOutcomes(queue string) {
	r.Helper()
	want := map[string]string{
		"result": `completed {"rows":3}`, "dropped": "failed broken", "replayed": "waiting ", "running": "running 40",
		"skipped": "skipped ", "cancelled": "cancelled ", "timer": "cancelled ",
	}
	for id, text := range want {
		query := job.Query{Scope: job.Scope{Tenant: state.DefaultTenant, Queue: queue}, Jobs: []job.Ref{refOf(id)}}
		jobs, err := r.b.Jobs.Get(r.Context(), query)
		r.must(err)
		job := jobs[0]
		assert.Equal(r, fmt.Sprintf("%s %s%s%s", job.State, job.Result, job.Error, job.Progress), text, id)
		assert.Equal(r, job.CancelRequested, id == "running", id)
	}
}

func TestTheOutcomesInTheSampleOfFormat6AreStillRead(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"killed.tar.gz", "closed.tar.gz"} {
		r := formatRig(t, unpack(t, filepath.Join(formats, "6", name)))
		for _, queue := range []string{"followed-base", "followed-delta", "followed-log"} {
			r.wantOutcomes(queue)
		}
	}
}

func TestTheFiltersInTheSampleOfFormat6StillWork(t *testing.T) {
	t.Parallel()
	dir := unpack(t, filepath.Join(formats, "6", "killed.tar.gz"))
	format, err := datadir.ReadFormat(dir)
	assert.NilError(t, err)
	assert.Equal(t, format, 6)
	r := formatRig(t, dir)
	for _, queue := range []string{"exact-base", "exact-delta", "exact-log"} {
		(&popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group = queue, "g" })}).want("match")
	}
}

func TestTheJobsInTheSampleOfFormat6KeepTheirStates(t *testing.T) {
	t.Parallel()
	r := formatRig(t, unpack(t, filepath.Join(formats, "6", "killed.tar.gz")))
	for _, queue := range []string{"parallel-base", "parallel-delta", "parallel-log"} {
		(&popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Pinned = queue, true })}).want("a c e")
	}
}

// populatePages packs the partitions that are flushed, so that the next checkpoint copies them.
func (r *rig) populatePages() {
	r.flushed()
	e := r.b.Engine
	e.State.PackEagerly = true
	e.Pack()
	e.State.PackEagerly = false
}

func TestTheSampleOfFormat6HasPagesInABaseAndInADelta(t *testing.T) {
	t.Parallel()
	isBase := map[bool]bool{}
	for _, file := range checkpointsWithPages(t, unpack(t, filepath.Join(formats, "6", "killed.tar.gz"))) {
		isBase[file.IsBase()] = true
	}
	assert.Equal(t, len(isBase), 2)
}
