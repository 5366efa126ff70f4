package inspect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"queend/internal/queue/delivery"
	"queend/internal/queue/header"
	"queend/internal/state"
)

// The findings about jobs have causes of their own, because the remedies for a partition do not fit them: a seek to a
// delayed job would repeat the finished ones after it.

// jobEvidence is the part of the evidence that is about jobs.
type jobEvidence struct {
	openJobs     int64
	maySwitch    bool             // the queue is ordered, and could be parallel
	runningOwner delivery.Caller  // the worker of the oldest running job
	errors       map[string]int64 // how many of the sampled jobs have each error
	readable     func(stored string) string
}

const (
	sampledErrors = 1000 // the spans whose errors a diagnosis compares
	listedErrors  = 3
)

// gatherJobs completes the evidence. The caller does not hold the lock.
func (svc *Service) gatherJobs(e *evidence, g *state.Group) {
	var sample []*state.JobSpan
	svc.engine.Locked(func() {
		e.openJobs = delivery.Of(g).OpenJobs
		fifo := strings.HasSuffix(g.Queue.Name, header.FIFOSuffix)
		e.maySwitch = !e.options.Parallel && !fifo
		for other := range g.Queue.ActiveGroups {
			e.maySwitch = e.maySwitch && !other.Conflation
		}
		if j := e.jobs.running.example.jobs; j != nil {
			e.runningOwner = svc.delivery.HolderOf(j.running.Lease, j.running.Worker.String())
		}
		if p := e.jobs.failing.example.partition; p != nil {
			svc.sampleJobs(g, p, sampledErrors, func(span *state.JobSpan) { sample = append(sample, span) })
		}
	})
	e.readable, e.errors = svc.readableError, map[string]int64{}
	for _, span := range sample {
		if span.Failures > 0 && span.Error.String() != "" {
			e.errors[e.readable(span.Error.String())] += span.Len()
		}
	}
	for t, row := range e.rows {
		if t.example.jobs != nil { // the findings mean the oldest ready job, not the oldest of all
			row.OldestAge = e.now - t.example.waitingSince()
		}
	}
}

// aboutJob returns a notice about the first job of a span, which is in the example of a tally.
func (e *evidence) aboutJob(t *tally, cause Cause, job *state.JobSpan) (f *Finding, subject string) {
	f = e.about(t, cause, SeverityNotice)
	f.Offset, f.Error, f.Worker.Worker = new(job.First), e.readable(job.Error.String()), job.Worker.String()
	f.Until = 0
	if job.Until > e.now {
		f.Until = job.Until
	}
	return f, fmt.Sprintf("The job at offset %d of partition %q", job.First, *f.Partition)
}

func (e *evidence) jobsFailing([]Finding) *Finding {
	t := &e.jobs.failing
	if t.partitions == 0 {
		return nil
	}
	f := &Finding{Cause: CauseJobsFailing, Severity: SeverityNotice, Partitions: t.partitions, Messages: t.messages}
	if job := t.example.jobs.failing; job != nil {
		var subject string
		f, subject = e.aboutJob(t, CauseJobsFailing, job)
		f.Count = int64(job.Failures)
		f.Summary = fmt.Sprintf(" %s has failed %s%s.", subject, times(f.Count), withError(f.Error))
		if f.Until != 0 && !job.Unacked {
			f.Summary += fmt.Sprintf(" Its next attempt is in %s.", span(f.Until-e.now))
		}
	}
	f.Summary = fmt.Sprintf("%s %s being retried after a failure.%s%s",
		count(t.messages, "job"), agree(t.messages, "is", "are"), f.Summary, e.otherErrors(f.Error))
	f.Remedy = "Fix the cause of the error in the worker. If the job itself is bad, skip it into the dead letters."
	return f
}

func withError(text string) string {
	if text == "" {
		return ""
	}
	return ", and its last error was " + quoteError(text)
}

// otherErrors returns a sentence, with a leading space, about the most common errors besides one.
func (e *evidence) otherErrors(known string) string {
	byCount := func(x, y string) int { return cmp.Or(cmp.Compare(e.errors[y], e.errors[x]), cmp.Compare(x, y)) }
	var quoted []string
	for _, text := range slices.SortedFunc(maps.Keys(e.errors), byCount) {
		line := quoteError(text)
		if line != quoteError(known) && !slices.Contains(quoted, line) && len(quoted) < listedErrors {
			quoted = append(quoted, line)
		}
	}
	if len(quoted) == 0 {
		return ""
	}
	return " Others have failed with " + strings.Join(quoted, ", ") + "."
}

func (e *evidence) jobUnacked([]Finding) *Finding {
	t := &e.jobs.unacked
	if t.partitions == 0 {
		return nil
	}
	job := t.example.jobs.unacked
	if e.options.MaxDeliveries > 0 && job.Losses > 1 && !job.Received {
		return e.isolatingJobs(t)
	}
	f, subject := e.aboutJob(t, CauseJobUnacked, job)
	f.Count = int64(job.Deliveries)
	f.Summary = fmt.Sprintf("%s has been delivered %s. It keeps coming back because its lease expires or is released, "+
		"or a worker asks for a retry.", subject, times(f.Count))
	f.Remedy = "Check whether it crashes or hangs the worker, and if so skip it into the dead letters."
	if e.options.MaxDeliveries == 0 && !job.Received {
		f.Remedy += " Set the queue's maxDeliveries to have the broker give up on a job that is never acked."
	}
	return f
}

// isolatingJobs names no job, because a crash loses the innocent jobs of a worker as often as the culprit (A3).
func (e *evidence) isolatingJobs(t *tally) *Finding {
	return &Finding{
		Cause: CauseJobUnacked, Severity: SeverityNotice, Partitions: t.partitions, Messages: t.messages,
		Summary: "Jobs keep coming back because their leases end without an ack. " +
			"The broker is isolating the one that crashes or hangs its worker.",
		Remedy: fmt.Sprintf("Keep the workers running. The broker gives up on that job once it has been delivered "+
			"at least %s without an ack, and the others go on.", times(e.options.MaxDeliveries)),
	}
}

func (e *evidence) behindJobs([]Finding) *Finding {
	t := &e.jobs.behind
	if t.partitions == 0 {
		return nil
	}
	f := e.about(t, CauseBehindJobs, SeverityNotice)
	f.Summary = fmt.Sprintf("The queue is ordered again, so %s %s for the jobs that were open at the switch.",
		count(t.messages, "message"), agree(t.messages, "waits", "wait"))
	f.Remedy = "Wait for those jobs, or make the queue parallel again."
	return f
}

func (e *evidence) jobRunning([]Finding) *Finding {
	t := &e.jobs.running
	if t.partitions == 0 || e.now-t.example.jobs.running.Claimed < blockedLease {
		return nil
	}
	job := t.example.jobs.running
	if e.hangs() && job.Claimed > e.runningSince {
		return nil // batchRunning names the lease that hangs
	}
	f, subject := e.aboutJob(t, CauseJobRunning, job)
	f.Severity = problemIf(e.hangs())
	f.Worker, f.Lease, f.Since = e.runningOwner, job.Lease, job.Claimed
	f.Summary = fmt.Sprintf("%s has been leased to %s for %s. The lease ends in %s unless it is extended.",
		subject, who(f.Worker), span(e.now-job.Claimed), span(job.Until-e.now))
	f.Remedy = e.runLimitAdvice(job.Received)
	return f
}

// runLimitAdvice is the remedy for a long job. It never advises a release, which would run a healthy job twice.
// The option does not bound a message that was received through the SQS API (A21).
func (e *evidence) runLimitAdvice(received bool) string {
	wait := "Nothing needs to be done if the job takes that long. "
	if e.hangs() {
		wait = "Check whether the job hangs. "
	}
	switch limit := e.options.MaxRunSeconds; {
	case received:
		return wait + "If its worker is gone, it is delivered again when its visibility timeout ends."
	case limit > 0:
		return wait + "The queue's maxRunSeconds fails it once it has run for " + span(limit*state.Second) + "."
	case e.hangs():
		return wait + "Set the queue's maxRunSeconds above what any job needs, " +
			"and the broker fails and retries those that run for longer."
	}
	return wait + "To fail and retry a job that hangs, set the queue's maxRunSeconds above what any job needs."
}

func (e *evidence) jobsDelayed([]Finding) *Finding {
	t := &e.jobs.delayed
	if t.partitions == 0 {
		return nil
	}
	f, subject := e.aboutJob(t, CauseJobsDelayed, t.example.jobs.delayed)
	f.Summary = fmt.Sprintf("%s %s for a retry. %s is due in %s, as its worker has asked%s.",
		count(t.messages, "job"), agree(t.messages, "waits", "wait"), subject, span(f.Until-e.now), withError(f.Error))
	f.Remedy = "Wait. If the delay is too long, lower the delayMs that the worker sends with its ack."
	return f
}

func (e *evidence) tooManyOpen([]Finding) *Finding {
	t := &e.crowded
	if t.partitions == 0 {
		return nil
	}
	f := e.about(t, CauseCrowded, SeverityProblem)
	f.Count, f.Remedy = e.openJobs, "Fix what keeps the open jobs from completing, or lower retryLimit."
	reason := "which is the most that it may have"
	if e.openJobs < delivery.MaxOpenJobs {
		reason = "and those of all groups have used up their memory"
		f.Remedy += " To allow more, raise QUEEN_OPEN_JOBS_MB."
	}
	f.Summary = fmt.Sprintf("The group has %s that were delivered and are not done, %s. It gets only retries, "+
		"which holds up %s.", count(e.openJobs, "open job"), reason, count(t.messages, "job"))
	return f
}

// inLine are the causes by which one message of an ordered partition holds up others.
var inLine = []Cause{
	CauseMessageFailing, CauseMessageUnacked, CauseLeaseHeld, CauseHotPartition, CauseWorkersBehind, CauseRetryDelay,
	CauseIsolated,
}

// adviseParallel adds to the first finding in which messages wait for each other, although their producers have named
// no partition (P11).
func (e *evidence) adviseParallel(found []Finding) {
	i := slices.IndexFunc(found, func(f Finding) bool {
		lacksWorkers := f.Cause == CauseWorkersBehind && f.Partitions > 1
		if !slices.Contains(inLine, f.Cause) || lacksWorkers || f.Partition == nil {
			return false
		}
		_, pooled := state.JobPool(*f.Partition)
		return pooled && f.Messages > int64(f.Partitions)
	})
	if i < 0 || !e.maySwitch {
		return
	}
	found[i].AdvisesParallel = true
	found[i].Remedy += " If these messages need no order, set the queue's option delivery=parallel, and none of them " +
		"waits for another. Workers then have to ack every job, because an ack completes no earlier one."
}
