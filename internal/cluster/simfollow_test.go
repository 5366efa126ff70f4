package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// simFollowed is a parallel queue whose jobs are looked up by their ids (docs/rules/job-rules.md). It has a few
// ordered partitions too.
const simFollowed = "followed"

// simRunLimit is its maxRunSeconds in a seed.
const simRunLimit = 2

// simShownAttempts is the length of a full history.
const simShownAttempts = 10

var simFollowedScope = job.Scope{Tenant: state.DefaultTenant, Queue: simFollowed}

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
	ref               job.Ref
	stored, cancelled simKnown[bool]
	final             simKnown[job.State]
	result            simKnown[string]
	progress          simKnown[int]
	progressAttempt   int64
	logged            simKnown[string] // its last line
	mayBeCompleted    bool
}

func (s *sim) createFollowedQueue(runLimit int64) {
	outcome := s.configure(simFollowed,
		state.Setting{Name: "delivery", Text: "parallel"}, state.Setting{Name: "maxRunSeconds", Int: runLimit},
		state.Setting{Name: "retryLimit", Int: 1}, state.Setting{Name: "resultRetentionSeconds", Int: 30 * 86400})
	s.check(outcome == simDone, "%s cannot be created", simFollowed)
}

func (s *sim) pushFollowed(partition string, delay *produce.Delay) *simFollowedJob {
	job := &simFollowedJob{ref: job.Ref{Partition: partition, ID: fmt.Append(nil, len(s.followed))}}
	s.followed = append(s.followed, job)
	item := produce.PushItem{Queue: simFollowed, Partition: partition, TxnID: job.ref.ID, Payload: []byte("1")}
	item.Delay = delay
	var results []produce.PushResult
	outcome := s.request("push a followed job", func(ctx context.Context, b *simBroker) (err error) {
		results, err = b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
		return err
	})
	job.stored = simKnown[bool]{outcome == simDone && results[0].Status != produce.PushBuffered, s.now}
	return job
}

// observeJob checks a response against all that was told before its request began.
func (s *sim) observeJob(followed *simFollowedJob, got *job.Job, began time.Duration) {
	id, final, result := followed.ref.ID, followed.final.at(began), followed.result.at(began)
	s.check(got.State != "" || !followed.stored.at(began), "J1: job %s is unknown", id)
	s.check(final == "" || got.State == final, "J1: job %s was %s, and is %q", id, final, got.State)
	s.check(got.State != "done" && got.State != "skipped", "J2: job %s is %s", id, got.State)
	s.check(got.State != "completed" || followed.mayBeCompleted, "J2: no worker has completed job %s", id)
	s.check(result == "" || string(got.Result) == result, "J4: job %s has lost its result", id)
	keepsCancel := got.State == "cancelled" || got.State == "completed" || got.CancelRequested
	s.check(keepsCancel || !followed.cancelled.at(began), "J6: job %s has lost its cancel, and is %s", id, got.State)
	progress, _ := strconv.Atoi(string(got.Progress)) //nolint:errcheck // none is 0
	runsAgain := got.State == "running" && got.Attempts != followed.progressAttempt
	s.check(runsAgain || progress >= followed.progress.at(began), "J4: job %s has lost its progress", id)
	if got.State.Final() && followed.final.value == "" {
		followed.final = simKnown[job.State]{got.State, s.now}
	}
	if got.Error == "timed out" {
		s.reach("jobs timed out")
	}
}

func (s *sim) lookUpJob(followed *simFollowedJob) (got job.Job, outcome simOutcome) {
	var all []job.Job
	began := s.now
	outcome = s.request("look a job up", func(ctx context.Context, b *simBroker) (err error) {
		query := job.Query{Scope: simFollowedScope, Jobs: []job.Ref{followed.ref}, History: true}
		all, err = b.replica.Jobs.Get(ctx, query)
		return err
	})
	if outcome == simDone {
		got = all[0]
		s.observeJob(followed, &got, began)
		s.observeHistory(followed, &got, began)
	}
	return got, outcome
}

// observeHistory checks that a job has each of its attempts once, and the lines that it was told are stored (J10).
func (s *sim) observeHistory(followed *simFollowedJob, got *job.Job, began time.Duration) {
	line := followed.logged.at(began)
	hasLine := line == ""
	for i, a := range got.History {
		hasLine = hasLine || slices.ContainsFunc(a.Log, func(l job.LogLine) bool { return l.Text == line })
		isLast := i == len(got.History)-1
		isOver := a.Outcome != "running" && a.Outcome != "completed"
		s.check(isLast || isOver, "J10: job %s has the history %+v", got.ID, got.History)
		s.check(!isLast || (a.Outcome == "completed") == (got.State == job.Completed),
			"J10: job %s is %s after the attempts %+v", got.ID, got.State, got.History)
	}
	s.check(hasLine || len(got.History) == simShownAttempts, "J10: job %s has lost the line %s", got.ID, line)
}

func (s *sim) cancelJob(followed *simFollowedJob, group string) {
	var got []job.Job
	began, scope := s.now, simFollowedScope
	scope.Group = group
	outcome := s.request("cancel a job", func(ctx context.Context, b *simBroker) (err error) {
		got, err = b.replica.Jobs.Cancel(ctx, scope, followed.ref)
		return err
	})
	if outcome != simDone {
		return
	}
	s.observeJob(followed, &got[0], began)
	s.check(got[0].State.Final() || got[0].CancelRequested, "J6: a cancel leaves job %s %s", followed.ref.ID,
		got[0].State)
	if got[0].CancelRequested {
		followed.cancelled = simKnown[bool]{true, s.now}
		s.reach("running jobs cancelled")
	} else if got[0].State == "cancelled" {
		s.reach("jobs cancelled")
	}
}

// simFollowedRun is a delivery of such a job.
type simFollowedRun struct {
	*simFollowedJob
	item    consume.AckItem
	attempt int64
}

// popFollowed returns nil if it gets no job.
func (s *sim) popFollowed(seconds int64) *simFollowedRun {
	var res *consume.PopResult
	began := s.now
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: simFollowed, Batch: 1, LeaseSeconds: seconds}
	outcome := s.request("pop a followed job", func(ctx context.Context, b *simBroker) (err error) {
		res, err = b.replica.Consumer.Pop(ctx, req)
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
	item := consume.AckItem{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), DelayMS: -1}
	item.Lease = res.LeaseID.String()
	return &simFollowedRun{job, item, int64(m.Attempt)}
}

func (s *sim) reportProgress(run *simFollowedRun) {
	s.serial++
	progress, began, stored := int(s.serial), s.now, false
	report := job.Report{Scope: simFollowedScope, Ref: run.ref, Lease: run.item.Lease}
	report.Progress = fmt.Append(nil, progress)
	var cancelled bool
	outcome := s.request("report progress", func(ctx context.Context, b *simBroker) (err error) {
		cancelled, err = b.replica.Jobs.SetProgress(ctx, report)
		stored = err == nil
		if refusalCode(err) == engine.CodeConflict { // the lease has ended
			return nil
		}
		return err
	})
	if outcome == simDone && stored {
		s.check(cancelled || !run.cancelled.at(began), "J6: the worker of job %s is not told to stop", run.ref.ID)
		run.progress, run.progressAttempt = simKnown[int]{progress, s.now}, run.attempt
		s.reach("progress reported")
		s.writeLog(run, report)
	}
}

func (s *sim) writeLog(run *simFollowedRun, held job.Report) {
	line, stored := string(held.Progress), 0
	outcome := s.request("write a log", func(ctx context.Context, b *simBroker) (err error) {
		stored, _, err = b.replica.Jobs.Log(ctx, held, []string{line})
		if refusalCode(err) == engine.CodeConflict {
			return nil
		}
		return err
	})
	if outcome == simDone && stored == 1 {
		run.logged = simKnown[string]{line, s.now}
		s.reach("lines logged")
	}
}

// endFollowed completes a job with a result, or fails it.
func (s *sim) endFollowed(run *simFollowedRun, signal consume.Signal) {
	item := run.item
	item.Signal = signal
	if signal == consume.Completed {
		run.mayBeCompleted = true
	}
	if signal == consume.Completed && run.ref.ID[0] != '1' { // the others share the entries for ranges
		item.Result = fmt.Append(nil, run.attempt)
	}
	var results []consume.AckResult
	outcome := s.request("ack a followed job", func(ctx context.Context, b *simBroker) (err error) {
		results, err = b.replica.Consumer.Ack(ctx, state.DefaultTenant, "", []consume.AckItem{item})
		return err
	})
	if outcome == simDone && results[0].Success && !results[0].Noop && signal == consume.Completed {
		s.check(run.final.value == "" || run.final.value == "completed", "J1: job %s ends twice", run.ref.ID)
		run.final = simKnown[job.State]{"completed", s.now}
		run.result = simKnown[string]{string(item.Result), s.now}
		s.reach("results stored")
	}
}

func (s *sim) useFollowedQueue() {
	switch n := s.random.IntN(10); {
	case n < 3 || len(s.followed) == 0:
		delay := simPick(s, []*produce.Delay{nil, nil, nil, {Micros: state.Second}})
		s.pushFollowed(simPick(s, []string{"", "", "p0", "p1"}), delay)
	case n < 6:
		s.workOnFollowed()
	case n < 8:
		s.lookUpJob(simPick(s, s.followed))
	default:
		if job := simPick(s, s.followed[max(len(s.followed)-4, 0):]); job.stored.value {
			s.cancelJob(job, simPick(s, []string{"", state.QueueMode}))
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
		s.endFollowed(run, simPick(s, []consume.Signal{consume.Completed, consume.Completed, consume.Failed}))
	}
}

// auditFollowed completes all jobs that it can get, and looks each job up.
func (s *sim) auditFollowed() {
	if len(s.followed) == 0 {
		return
	}
	for run := s.popFollowed(60); run != nil; run = s.popFollowed(60) {
		s.endFollowed(run, consume.Completed)
	}
	for _, job := range s.followed {
		s.lookUpJob(job)
	}
}

// The new leader knows the annotations and outcomes from following the log, and after the restart from a checkpoint.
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
	s.pushFollowed("", &produce.Delay{Micros: 5 * state.Second})
	s.pushFollowed("", nil)
	s.endFollowed(s.popFollowed(3600), consume.Completed)
	s.reportProgress(s.popFollowed(3600))
	s.reportProgress(s.popFollowed(3600))
	s.cancelJob(s.followed[1], "")
	s.cancelJob(s.followed[3], "")
	s.cancelJob(s.followed[4], state.QueueMode)
}

func (s *sim) wantJobs(want string) {
	s.do(func() {
		s.auditFollowed()
		var states []job.State
		for _, job := range s.followed {
			got, _ := s.lookUpJob(job)
			states = append(states, got.State)
		}
		s.check(fmt.Sprint(states) == "["+want+"]", "J1: the jobs are %v, want %s", states, want)
	})
}
