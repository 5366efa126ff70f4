package consume

import (
	"cmp"
	"math"
	"slices"

	"queend"
	"queend/internal/disk/codec"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/segment"
)

// maxJobPartitions bounds the partitions from which one pop takes jobs.
const maxJobPartitions = 1024

// parallelClaim is the part of a claim for partitions that deliver jobs. It leases each job on its own, so other pops
// may claim from the same partition, and it logs only the jobs that it changes.
type parallelClaim struct {
	pop   *popPlan
	svc   *Service
	req   *PopRequest
	claim *popClaim

	opened int // new jobs that it has leased so far, which count towards the bound of open jobs (P8)
}

// jobsArePartitions reports whether each job counts towards the pop's partitions. A worker that sends both limits has
// that many places, and gives each partitionId one (P5).
func (p *popPlan) jobsArePartitions() bool { return p.req.PerPartition > 0 && p.req.Partitions != 0 }

// partitionsOf returns what n jobs count towards the pop's partitions.
func (pc *parallelClaim) partitionsOf(n int) int {
	if pc.pop.jobsArePartitions() {
		return n
	}
	return 0
}

// room returns how many more new jobs the claim may lease below the bound of open jobs (P8).
func (pc *parallelClaim) room(g *state.Group) int {
	return max(pc.svc.delivery.JobRoom(g)-pc.opened, 0)
}

// job returns the state of one of the candidate's jobs before the claim.
func (c *candidate) job(off queend.Offset) *state.JobState {
	if off < c.pos.Untouched() {
		return &c.pos.Cursor.Jobs().At(off).JobState
	}
	return &neverDelivered
}

var neverDelivered state.JobState

// carryOut adds what a verdict on a candidate changes to the record and the result.
func (pc *parallelClaim) carryOut(rec *state.Record, c *candidate, v *popVerdict, lease queend.ID, left *room) {
	pc.pass(rec, c, v)
	if v.action == actionDeliver {
		pc.claim.admit(rec, c, left)
		left.partitions -= pc.partitionsOf(len(c.msgs))
		pc.claim.noteClaimed(rec, c, pc.lease(rec, c, lease))
	}
}

// pass plans the end of the jobs that a verdict leaves out. If the candidate delivers some too, lease adds one event
// for all.
func (pc *parallelClaim) pass(rec *state.Record, c *candidate, v *popVerdict) {
	x, o := c.jobs, &c.partition.Queue.Options
	x.edit, x.ends = c.pos.EditJobs(c.group, c.partition), nil
	if !v.passesJobs {
		return
	}
	for _, r := range x.ranges {
		x.edit.Finish(r.First, r.Last+1)
	}
	pc.pop.picker.countExamined(len(x.ranges))
	for _, span := range x.damaged {
		x.edit.Put(span)
		markDamaged(c.group, c.partition, x.failure())
	}
	if x.unmatched > 0 {
		delivery.Of(c.group).Filtered += uint64(x.unmatched)
		pc.pop.wait.notePassing()
	}
	delivery.Of(c.group).Expired += uint64(len(x.expired))
	traffic.CountOutcome(c.partition.Queue, traffic.Expired, len(x.expired))
	traffic.CountOutcome(c.partition.Queue, traffic.Failed, len(x.givenUp))
	pc.claim.noteLost(rec, c, slices.Concat(x.cancelled, x.expired, x.givenUp))
	for i := range x.cancelled {
		pc.finishJob(c, &x.cancelled[i])
	}
	for i := range x.expired {
		m := &x.expired[i]
		pc.giveUpJob(rec, c, m, o.FileExpired, deadletter.Expired, c.job(m.Offset).Deliveries)
	}
	for i := range x.givenUp {
		m := &x.givenUp[i]
		pc.giveUpJob(rec, c, m, state.FilesDeadLetters(o), deliveryLimit, c.job(m.Offset).Losses)
	}
	pc.claim.cursorMoved = true
	if v.action != actionDeliver {
		pc.finish(rec, c)
	}
}

// finish adds the edit of a candidate to the record.
func (pc *parallelClaim) finish(rec *state.Record, c *candidate) {
	x := c.jobs
	if x.count() == 0 && !pc.req.AutoAck {
		x.edit.AddTo(rec)
		return
	}
	slices.SortFunc(x.ranges, func(a, b state.DoneRange) int { return cmp.Compare(a.First, b.First) })
	pc.claim.finish(rec, c, &outcome.Step{Jobs: x.edit, Own: x.ends, Unmatched: x.ranges})
}

// finish completes the step of a claim. What that passes is skipped, or completed by autoAck.
func (cl *popClaim) finish(rec *state.Record, c *candidate, s *outcome.Step) {
	s.Group, s.Partition, s.Before, s.Kind = c.group, c.partition, c.pos.CursorFor(c.group), outcome.Skipped
	if cl.req.AutoAck {
		s.Kind, s.AutoAck, s.Worker = outcome.Completed, true, cl.req.Caller.Worker
	}
	outcome.Finish(cl.svc.engine, rec, s)
}

func (pc *parallelClaim) finishJob(c *candidate, m *segment.Message) {
	c.jobs.edit.Finish(m.Offset, m.Offset+1)
	pc.pop.picker.examine(m)
}

func (pc *parallelClaim) giveUpJob(
	rec *state.Record, c *candidate, m *segment.Message, file bool, why string, attempts int32,
) {
	pc.finishJob(c, m)
	pc.claim.filed = true
	job := c.job(m.Offset)
	if !file || m.Gone {
		entry := outcome.Ended(outcome.Expired, c.partition, m.Offset, m.TxnID, job)
		if why != deadletter.Expired {
			entry.Kind, entry.Error = outcome.Dropped, why
		}
		c.jobs.ends = append(c.jobs.ends, entry)
		return
	}
	failure := deadletter.FailureOf(m.Offset, why, job)
	failure.Attempts = int64(attempts)
	_, end := pc.svc.deadLetters.File(rec, c.group.Name, c.partition, &deadletter.Entry{Message: *m, Failure: failure})
	c.jobs.ends = append(c.jobs.ends, end)
}

// lease plans the claim of a candidate's jobs, and adds them to the result.
func (pc *parallelClaim) lease(rec *state.Record, c *candidate, lease queend.ID) claimed {
	part, edit := c.partition, c.jobs.edit
	delivery.NoteTurn(part, c.group, c.job(c.msgs[0].Offset).Deliveries > 0)
	delivery.Of(c.group).JobBatch = pc.pop.mostFrom(part, c.group, pc.pop.limits.batch)
	sortByOffset(c.msgs)
	pc.claim.noteLost(rec, c, c.msgs)
	undo := claimed{partition: part, group: c.group, messages: len(c.msgs), jobs: make([]claimedJob, len(c.msgs))}
	from := slices.Repeat([]DeliveredFrom{deliveredFrom(part)}, len(c.msgs))
	size := countedSize(part, c.msgs) // one size keeps the batch in one span, and will do for a later limit
	for i := range c.msgs {
		m := &c.msgs[i]
		was := c.job(m.Offset)
		is := pc.leased(*was, part.Queue, lease, rec.Timestamp)
		from[i].Attempt, from[i].firstAt = int(is.Deliveries), is.FirstAt
		from[i].JobHandle = part.JobHandle(m.Offset, m.TxnID)
		from[i].Journal = pc.svc.state.HasJournal(part, c.group, m.Offset)
		pc.pop.result.Messages = append(pc.pop.result.Messages, Delivered{m, &from[i]})
		undo.jobs[i] = claimedJob{m.Offset, was}
		if pc.req.AutoAck {
			edit.Finish(m.Offset, m.Offset+1)
			continue
		}
		if part.Queue.Options.MaxBytes > 0 {
			size = countedSize(part, c.msgs[i:i+1])
		}
		is.Size = cmp.Or(was.Size, uint32(size))
		pc.claim.noteLeaseEnd(is.Until, rec.Timestamp)
		is.Until = pc.claim.limitRun(part.Queue, rec.Timestamp, is.Until)
		edit.Set(m.Offset, is)
		delivery.PlanJobTrial(c.group, was, &is)
		if was.Deliveries == 0 {
			pc.opened++
		}
	}
	edit.NoteDelivery(rec.Timestamp)
	pc.finish(rec, c)
	return undo
}

// countedSize returns what the smallest of some jobs counts towards maxBytes. On disk that is at most what the first
// has counted while it waited, so that a claim cannot overfill a queue (P7).
func countedSize(p *state.Partition, msgs []segment.Message) int {
	size := math.MaxInt
	if first := msgs[0].Offset; !p.InTail(first) {
		runs := p.Stored()
		run := runs.Get(runs.At(first))
		size = max(int(run.Bytes)/int(run.Last+1-run.First), 1)
	}
	for i := range msgs {
		size = min(size, codec.MessageBytes(&msgs[i]))
	}
	return size
}

// leased returns the state of a job after its claim. The delivery counts as lost until an ack takes that back (A3).
func (pc *parallelClaim) leased(job state.JobState, q *state.Queue, lease queend.ID, now int64) state.JobState {
	job.Lease, job.Worker = lease, state.Share(pc.req.Caller.Worker)
	job.Claimed, job.Until, job.FirstAt = now, now+pc.claim.leaseLength(q), cmp.Or(job.FirstAt, now)
	job.Unacked, job.Received = true, pc.req.Receive != nil
	job.Cumulative, job.Individual = false, false
	job.Deliveries, job.Losses = state.OneMore(job.Deliveries), state.OneMore(job.Losses)
	if !pc.claim.countsLosses(q) {
		job.Losses = 0
	}
	return job
}

// claimedJob is a job with the state that GiveBack restores.
type claimedJob struct {
	offset queend.Offset
	before *state.JobState
}
