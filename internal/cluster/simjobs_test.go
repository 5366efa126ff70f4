package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// simParallel is a queue whose messages are jobs (docs/rules/parallel-rules.md).
const simParallel = "parallel"

// simJobRecord is what clients were told about one of them. Its transaction id is its index in sim.jobs.
type simJobRecord struct {
	stored                    bool
	place                     string // its partition and offset, from its first delivery on
	completed, mayBeCompleted bool
	completedAt               time.Duration
	runs                      []*simRun
}

// simRun is a delivery of a job, on which its worker relies in [from, until), in true time.
type simRun struct {
	job         *simJobRecord
	item        consume.AckItem
	attempt     int
	from, until time.Duration
}

func (s *sim) createParallelQueue() {
	outcome := s.configure(simParallel,
		state.Setting{Name: "delivery", Text: "parallel"}, state.Setting{Name: "priorities", Bool: true},
		state.Setting{Name: "retryLimit", Int: 1000}, state.Setting{Name: "dedupWindowSeconds", Int: 86400})
	s.check(outcome == simDone, "%s cannot be created", simParallel)
}

// pushJobs pushes new jobs. It mostly repeats a push with an unknown outcome, with the next priority (P6).
func (s *sim) pushJobs(n int, priority int32) {
	first, items := len(s.jobs), make([]produce.PushItem, n)
	for range n {
		s.jobs = append(s.jobs, &simJobRecord{})
	}
	for try := range int32(3) {
		for i := range items {
			id := strconv.Itoa(first + i)
			items[i] = produce.PushItem{Queue: simParallel, TxnID: []byte(id), Payload: simPayload(id)}
			items[i].Options.Priority = priority + try
		}
		outcome := s.request("push parallel jobs", func(ctx context.Context, b *simBroker) error {
			_, err := b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
			return err
		})
		if outcome == simDone {
			for _, job := range s.jobs[first : first+n] {
				job.stored = true
			}
			return
		}
		s.sleep(s.between(0, 2*time.Second))
	}
}

func (s *sim) popJobs(send simSender, batch int, seconds int64) (runs []*simRun) {
	var res *consume.PopResult
	var until time.Duration
	began := s.now
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: simParallel, Batch: batch, LeaseSeconds: seconds}
	outcome := send("pop parallel jobs", func(ctx context.Context, b *simBroker) (err error) {
		until = b.process.leaseEnd(seconds)
		res, err = b.replica.Consumer.Pop(ctx, req)
		return err
	})
	if outcome != simDone {
		return nil
	}
	for _, m := range res.Messages {
		n, err := strconv.Atoi(string(m.TxnID))
		s.require(err == nil, "a job has the id %s", m.TxnID)
		job, place := s.jobs[n], fmt.Sprint(m.Partition, ":", m.Offset)
		job.stored, job.place = true, cmp.Or(job.place, place)
		s.check(job.place == place, "P6: job %d is at %s and at %s", n, job.place, place)
		s.check(!job.completed || job.completedAt >= began, "P2: job %d is delivered after its completion", n)
		run := &simRun{job: job, attempt: m.Attempt, from: s.now, until: until}
		run.item = consume.AckItem{TxnID: m.TxnID, Partition: m.JobHandle.String(), Lease: res.LeaseID.String()}
		job.runs, runs = append(job.runs, run), append(runs, run)
	}
	return runs
}

// endRun completes a job, or fails it if delayMS is not -1.
func (s *sim) endRun(send simSender, run *simRun, delayMS int64) (settled bool) {
	item, job, began := run.item, run.job, s.now
	item.Signal, item.DelayMS = consume.Completed, delayMS
	if delayMS >= 0 {
		item.Signal, item.Error = consume.Failed, "declined"
	}
	var results []consume.AckResult
	outcome := send("ack a parallel job", func(ctx context.Context, b *simBroker) (err error) {
		results, err = b.replica.Consumer.Ack(ctx, state.DefaultTenant, "", []consume.AckItem{item})
		return err
	})
	settled = outcome == simDone && results[0].Success && !results[0].Noop
	switch {
	case outcome == simRefused:
		return false
	case outcome == simDone && !settled:
		s.check(s.now > run.until-simRounding, "CL15: job %s has lost its lease: %+v", item.TxnID, results[0])
		return false
	case item.Signal == consume.Failed:
	case settled:
		s.check(!job.completed, "P2: job %s is completed twice", item.TxnID)
		job.completed, job.completedAt = true, s.now
	default:
		job.mayBeCompleted = true
	}
	run.until = min(run.until, began)
	return settled
}

// useParallelQueue pushes jobs, or works on some in any order. A worker may fail a job, or let its lease expire.
func (s *sim) useParallelQueue() {
	if s.chance(0.4) {
		s.pushJobs(1+s.random.IntN(4), s.random.Int32N(2))
		return
	}
	runs := s.popJobs(s.request, 4, 1+s.random.Int64N(simMaxLease))
	for _, i := range s.random.Perm(len(runs)) {
		s.sleep(s.between(0, 500*time.Millisecond))
		if s.chance(0.85) && s.endRun(s.request, runs[i], simPick(s, []int64{-1, -1, 0, 2000})) && i > 0 {
			s.reach("jobs settled out of order")
		}
	}
}

// auditJobs checks that no job has had two workers at once, and that each is pending unless a worker has completed it.
func (s *sim) auditJobs() {
	if len(s.jobs) == 0 {
		return
	}
	s.completeDeliverableJobs()
	var least, most int64
	for n, job := range s.jobs {
		for i, a := range job.runs {
			for _, b := range job.runs[:i] {
				s.check(a.attempt != b.attempt, "P2: two deliveries of job %d are attempt %d", n, a.attempt)
				overlap := min(a.until, b.until) - max(a.from, b.from)
				s.check(overlap < simRounding, "CL15: two leases of job %d overlap by %v", n, overlap)
			}
		}
		if !job.completed {
			most++
		}
		if job.stored && !job.completed && !job.mayBeCompleted {
			least++
		}
	}
	s.mustRequest("count parallel jobs", func(ctx context.Context, b *simBroker) error {
		d, err := shortcut.Depth(ctx, b.replica.Query, state.DefaultTenant, simParallel, new(state.QueueMode))
		if err == nil {
			s.check(least <= d.Pending && d.Pending <= most,
				"P2: %d jobs are pending, want %d to %d", d.Pending, least, most)
		}
		return err
	})
}

func (s *sim) completeDeliverableJobs() {
	for runs := s.popJobs(s.request, 100, 60); len(runs) > 0; runs = s.popJobs(s.request, 100, 60) {
		for _, run := range runs {
			s.endRun(s.request, run, -1)
		}
	}
}

// The new leader knows the jobs from following the log, and after the restart from a checkpoint.
func TestScriptedANewLeaderKnowsTheStateOfEachJobP2(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			script(t, func(s *sim, first *simMember, _ []*simMember) {
				var held []*simRun
				s.do(func() {
					s.createParallelQueue()
					s.pushJobs(6, 0)
					held = s.popJobs(s.request, 5, 3600)
					s.require(len(held) == 5, "a pop has %d jobs", len(held))
					s.endRun(s.request, held[1], 3600_000)
					s.endRun(s.request, held[2], -1)
					s.endRun(s.request, held[3], 0)
				})
				s.replaceLeader(first, restart)
				next := s.to(s.awaitAgreement().serving())
				s.do(func() {
					s.endRun(next, held[4], 0)
					var got []string
					for _, run := range s.popJobs(next, 10, 1) {
						got = append(got, fmt.Sprintf("%s:%d", run.item.TxnID, run.attempt))
					}
					s.check(strings.Join(got, " ") == "3:2 4:2 5:1", "P2, P3: the new leader has delivered %v", got)
					s.endRun(next, held[0], -1)
					s.auditJobs()
				})
			})
		})
	}
}

func TestScriptedTheLeaseOfAJobOutlastsAStepOfTheClockCL15(t *testing.T) {
	script(t, func(s *sim, first *simMember, _ []*simMember) {
		var held []*simRun
		s.do(func() {
			s.createParallelQueue()
			s.pushJobs(1, 0)
			held = s.popJobs(s.request, 1, simMaxLease)
		})
		s.passUnnoticed(first, 300*time.Second)
		next := s.to(s.depose(first).serving())
		s.require(s.now < held[0].until, "the election took longer than the lease")
		s.do(func() {
			for s.popJobs(next, 1, simMaxLease) == nil {
				s.sleep(100 * time.Millisecond)
			}
			s.check(s.now > held[0].until-simRounding, "CL15: the lease of a job has ended early")
			s.check(!s.endRun(next, held[0], -1), "P2: an expired lease has completed a job")
		})
	})
}
