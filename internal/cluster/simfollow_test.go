package cluster

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"queend/internal/broker"
)

// simFollowed is a parallel queue whose jobs are looked up by their ids (docs/rules/job-rules.md). It has a few
// ordered partitions too.
const simFollowed = "followed"

// simRunLimit is its maxRunSeconds in a seed.
const simRunLimit = 2

var simFollowedScope = broker.JobScope{Tenant: broker.DefaultTenant, Queue: simFollowed}

// simKnown is a value that a client was told at some time.
type simKnown[T comparable] struct {
	value T
	since time.Duration
}

// at returns what every request must see that has begun at a time.
func (k simKnown[T]) at(began time.Duration) (value T) {
	if began > k.since {
		return k.value
	}
	return value
}

// simFollowedJob is what clients were told about one job. Its transaction id is its index in sim.followed.
type simFollowedJob struct {
	ref               broker.JobRef
	stored, cancelled simKnown[bool]
	final             simKnown[broker.JobState]
	result            simKnown[string]
	progress          simKnown[int]
	progressAttempt   int64
	mayBeCompleted    bool
}

func (s *sim) createFollowedQueue(runLimit int64) {
	outcome := s.configure(simFollowed,
		broker.Setting{Name: "delivery", Text: "parallel"}, broker.Setting{Name: "maxRunSeconds", Int: runLimit},
		broker.Setting{Name: "retryLimit", Int: 1}, broker.Setting{Name: "resultRetentionSeconds", Int: 30 * 86400})
	s.check(outcome == simDone, "%s cannot be created", simFollowed)
}

func (s *sim) pushFollowed(partition string, delay *broker.Delay) *simFollowedJob {
	job := &simFollowedJob{ref: broker.JobRef{Partition: partition, ID: fmt.Append(nil, len(s.followed))}}
	s.followed = append(s.followed, job)
	item := broker.PushItem{Queue: simFollowed, Partition: partition, TxnID: job.ref.ID, Payload: []byte("1")}
	item.Delay = delay
	var results []broker.PushResult
	outcome := s.request("push a followed job", func(ctx context.Context, b *simBroker) (err error) {
		results, err = b.replica.Push(ctx, broker.DefaultTenant, nil, []broker.PushItem{item})
		return err
	})
	job.stored = simKnown[bool]{outcome == simDone && results[0].Status != broker.PushBuffered, s.now}
	return job
}

// observeJob checks a response against all that was told before its request began.
func (s *sim) observeJob(job *simFollowedJob, got *broker.Job, began time.Duration) {
	id, final, result := job.ref.ID, job.final.at(began), job.result.at(began)
	s.check(got.State != "" || !job.stored.at(began), "J1: job %s is unknown", id)
	s.check(final == "" || got.State == final, "J1: job %s was %s, and is %q", id, final, got.State)
	s.check(got.State != "done" && got.State != "skipped", "J2: job %s is %s", id, got.State)
	s.check(got.State != "completed" || job.mayBeCompleted, "J2: no worker has completed job %s", id)
	s.check(result == "" || string(got.Result) == result, "J4: job %s has lost its result", id)
	keepsCancel := got.State == "cancelled" || got.State == "completed" || got.CancelRequested
	s.check(keepsCancel || !job.cancelled.at(began), "J6: job %s has lost its cancel, and is %s", id, got.State)
	progress, _ := strconv.Atoi(string(got.Progress)) //nolint:errcheck // none is 0
	runsAgain := got.State == "running" && got.Attempts != job.progressAttempt
	s.check(runsAgain || progress >= job.progress.at(began), "J4: job %s has lost its progress", id)
	if got.State.Final() && job.final.value == "" {
		job.final = simKnown[broker.JobState]{got.State, s.now}
	}
	if got.Error == "timed out" {
		s.reach("jobs timed out")
	}
}

func (s *sim) lookUpJob(job *simFollowedJob) (got broker.Job, outcome simOutcome) {
	var all []broker.Job
	began := s.now
	outcome = s.request("look a job up", func(ctx context.Context, b *simBroker) (err error) {
		all, err = b.replica.Jobs(ctx, broker.JobQuery{Scope: simFollowedScope, Jobs: []broker.JobRef{job.ref}})
		return err
	})
	if outcome == simDone {
		got = all[0]
		s.observeJob(job, &got, began)
	}
	return got, outcome
}

func (s *sim) cancelJob(job *simFollowedJob, group string) {
	var got []broker.Job
	began, scope := s.now, simFollowedScope
	scope.Group = group
	outcome := s.request("cancel a job", func(ctx context.Context, b *simBroker) (err error) {
		got, err = b.replica.CancelJob(ctx, scope, job.ref)
		return err
	})
	if outcome != simDone {
		return
	}
	s.observeJob(job, &got[0], began)
	s.check(got[0].State.Final() || got[0].CancelRequested, "J6: a cancel leaves job %s %s", job.ref.ID, got[0].State)
	if got[0].CancelRequested {
		job.cancelled = simKnown[bool]{true, s.now}
		s.reach("running jobs cancelled")
	} else if got[0].State == "cancelled" {
		s.reach("jobs cancelled")
	}
}

// simFollowedRun is a delivery of such a job.
type simFollowedRun struct {
	*simFollowedJob
	item    broker.AckItem
	attempt int64
}

// popFollowed returns nil if it gets no job.
func (s *sim) popFollowed(seconds int64) *simFollowedRun {
	var res *broker.PopResult
	began := s.now
	req := broker.PopRequest{Tenant: broker.DefaultTenant, Queue: simFollowed, Batch: 1, LeaseSeconds: seconds}
	outcome := s.request("pop a followed job", func(ctx context.Context, b *simBroker) (err error) {
		res, err = b.replica.Pop(ctx, req)
		return err
	})
	if outcome != simDone || len(res.Messages) == 0 {
		return nil
	}
	m := res.Messages[0]
	n, err := strconv.Atoi(string(m.TxnID))
	s.require(err == nil, "a job has the id %s", m.TxnID)
	job := s.followed[n]
	s.check(job.final.at(began) == "", "J6: job %d is delivered although it is %s", n, job.final.value)
	s.check(!job.cancelled.at(began), "J6: job %d is delivered again after its cancel", n)
	item := broker.AckItem{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), DelayMS: -1}
	item.Lease = res.LeaseID.String()
	return &simFollowedRun{job, item, int64(m.Attempt)}
}

func (s *sim) reportProgress(run *simFollowedRun) {
	s.serial++
	progress, began, stored := int(s.serial), s.now, false
	report := broker.JobReport{Scope: simFollowedScope, Ref: run.ref, Lease: run.item.Lease}
	report.Progress = fmt.Append(nil, progress)
	var cancelled bool
	outcome := s.request("report progress", func(ctx context.Context, b *simBroker) (err error) {
		cancelled, err = b.replica.SetProgress(ctx, report)
		stored = err == nil
		if refusalCode(err) == broker.CodeConflict { // the lease has ended
			return nil
		}
		return err
	})
	if outcome == simDone && stored {
		s.check(cancelled || !run.cancelled.at(began), "J6: the worker of job %s is not told to stop", run.ref.ID)
		run.progress, run.progressAttempt = simKnown[int]{progress, s.now}, run.attempt
		s.reach("progress reported")
	}
}

// endFollowed completes a job with a result, or fails it.
func (s *sim) endFollowed(run *simFollowedRun, signal broker.Signal) {
	item := run.item
	item.Signal = signal
	if signal == broker.Completed {
		item.Result, run.mayBeCompleted = fmt.Append(nil, run.attempt), true
	}
	var results []broker.AckResult
	outcome := s.request("ack a followed job", func(ctx context.Context, b *simBroker) (err error) {
		results, err = b.replica.Ack(ctx, broker.DefaultTenant, "", []broker.AckItem{item})
		return err
	})
	if outcome == simDone && results[0].Success && !results[0].Noop && signal == broker.Completed {
		s.check(run.final.value == "" || run.final.value == "completed", "J1: job %s ends twice", run.ref.ID)
		run.final = simKnown[broker.JobState]{"completed", s.now}
		run.result = simKnown[string]{string(item.Result), s.now}
		s.reach("results stored")
	}
}

func (s *sim) useFollowedQueue() {
	switch n := s.random.IntN(10); {
	case n < 3 || len(s.followed) == 0:
		delay := simPick(s, []*broker.Delay{nil, nil, nil, {Micros: broker.Second}})
		s.pushFollowed(simPick(s, []string{"", "", "p0", "p1"}), delay)
	case n < 6:
		s.workOnFollowed()
	case n < 8:
		s.lookUpJob(simPick(s, s.followed))
	default:
		if job := simPick(s, s.followed[max(len(s.followed)-4, 0):]); job.stored.value {
			s.cancelJob(job, simPick(s, []string{"", broker.QueueMode}))
		}
	}
}

// workOnFollowed runs a job, and sometimes leaves it to its lease or to the run limit.
func (s *sim) workOnFollowed() {
	run := s.popFollowed(1 + s.random.Int64N(simMaxLease))
	if run == nil {
		return
	}
	for range s.random.IntN(3) {
		s.sleep(s.between(0, 600*time.Millisecond))
		s.reportProgress(run)
	}
	if s.chance(0.75) {
		s.endFollowed(run, simPick(s, []broker.Signal{broker.Completed, broker.Completed, broker.Failed}))
	}
}

// auditFollowed completes all jobs that it can get, and looks each job up.
func (s *sim) auditFollowed() {
	if len(s.followed) == 0 {
		return
	}
	for run := s.popFollowed(60); run != nil; run = s.popFollowed(60) {
		s.endFollowed(run, broker.Completed)
	}
	for _, job := range s.followed {
		s.lookUpJob(job)
	}
}

// The new leader knows the notes and outcomes from following the log, and after the restart from a checkpoint.
func TestScriptedANewLeaderKnowsHowEachJobHasEndedJ1A21(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			script(t, func(s *sim, first *simMember, _ []*simMember) {
				s.do(func() { s.leaveFollowedJobs() })
				s.replaceLeader(first, restart)
				s.awaitAgreement()
				s.wantJobs("completed running running cancelled cancelled completed")
				s.runFor(time.Minute)
				s.wantJobs("completed cancelled completed cancelled cancelled completed")
				s.require(s.followed[2].result.value == "2", "A21: the job that has timed out was not retried")
			})
		})
	}
}

func (s *sim) leaveFollowedJobs() {
	s.createFollowedQueue(50)
	for range 4 {
		s.pushFollowed("", nil)
	}
	s.pushFollowed("", &broker.Delay{Micros: 5 * broker.Second})
	s.pushFollowed("", nil)
	s.endFollowed(s.popFollowed(3600), broker.Completed)
	s.reportProgress(s.popFollowed(3600))
	s.reportProgress(s.popFollowed(3600))
	s.cancelJob(s.followed[1], "")
	s.cancelJob(s.followed[3], "")
	s.cancelJob(s.followed[4], broker.QueueMode)
}

func (s *sim) wantJobs(want string) {
	s.do(func() {
		s.auditFollowed()
		var states []broker.JobState
		for _, job := range s.followed {
			got, _ := s.lookUpJob(job)
			states = append(states, got.State)
		}
		s.check(fmt.Sprint(states) == "["+want+"]", "J1: the jobs are %v, want %s", states, want)
	})
}
