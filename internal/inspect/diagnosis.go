package inspect

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/queue/retention"
	"queend/internal/queue/where"
	"queend/internal/state"
)

// Cause names the kind of a finding. Programs depend on these names.
type Cause string

// The causes. Findings of one severity are in this order.
const (
	CausePopMaintenance     Cause = "pop_maintenance"
	CausePaused             Cause = "paused"
	CauseDamaged            Cause = "damaged"
	CauseUndecryptable      Cause = "undecryptable"
	CauseUnavailable        Cause = "storage_unavailable"
	CauseMessageFailing     Cause = "message_failing"
	CauseCrowded            Cause = "too_many_open_jobs"
	CauseJobsFailing        Cause = "jobs_failing"
	CauseLeasesExpiring     Cause = "leases_expiring"
	CauseMessageUnacked     Cause = "message_unacked"
	CauseJobUnacked         Cause = "job_unacked"
	CauseJobRunning         Cause = "job_running"
	CauseLeaseHeld          Cause = "lease_held"
	CauseNotPolled          Cause = "partition_not_polled"
	CauseNoWorker           Cause = "no_worker"
	CauseOutranked          Cause = "outranked"
	CauseHotPartition       Cause = "hot_partition"
	CauseWorkersBehind      Cause = "workers_behind"
	CauseStartedLate        Cause = "started_late"
	CauseRetryDelay         Cause = "retry_delay"
	CauseJobsDelayed        Cause = "jobs_delayed"
	CauseBehindJobs         Cause = "behind_open_jobs"
	CauseDelayed            Cause = "delayed"
	CauseWindow             Cause = "window"
	CauseIsolated           Cause = "isolated"
	CauseKeyPaused          Cause = "key_paused"
	CauseRateLimited        Cause = "rate_limited"
	CauseConcurrencyLimited Cause = "concurrency_limited"
	CauseQueueFull          Cause = "queue_full"
	CausePushMaintenance    Cause = "push_maintenance"
	CauseMemory             Cause = "memory"
	CauseRemovedUnconsumed  Cause = "removed_unconsumed"
	CauseImmediateRetries   Cause = "immediate_retries"
	CauseNoBucket           Cause = "no_bucket"
	CauseFiltered           Cause = "filtered"
	CauseHealthy            Cause = "healthy"
)

// Severity says whether a finding calls for action.
type Severity string

// The severities.
const (
	SeverityProblem Severity = "problem" // it is unlikely to pass unless somebody acts
	SeverityNotice  Severity = "notice"  // it explains a wait, but is intended or may pass by itself
	SeverityOK      Severity = "ok"
)

// Finding is one reason why messages do not move, with the facts that a fix needs. If several
// partitions or workers have the same cause, it describes the worst and counts the partitions.
// Facts that do not apply are zero.
type Finding struct {
	Cause           Cause
	Severity        Severity
	Summary, Remedy string // names and errors in them are quoted as in Go, so they are safe to print

	Partition    *string
	Key          *string // of a flow policy
	Offset       *queend.Offset
	TxnID        string // the id of the message at Offset, if that is the first unconsumed one
	Error        string
	Worker       delivery.Caller
	Lease        queend.ID
	Count        int64 // failures, deliveries or expired leases
	Partitions   int
	Messages     int64
	Since, Until int64

	AdvisesParallel bool // the messages would not wait for each other as jobs (P11)
}

// Diagnosis explains the backlog of a group on a queue.
type Diagnosis struct {
	Queue, Group  string
	Status        Status
	Healthy       bool // no finding is a problem
	NeverConsumed bool // the group has received no message yet
	Lag           int64
	OldestAge     int64     // the age of the oldest waiting message; set only if Lag > 0
	Findings      []Finding // at least one; problems first

	Jobs delivery.JobCounts // the part of Lag that is jobs
}

// evidence is what a diagnosis is made from. It holds copies, so the rules in findings.go need
// neither the lock nor the disk.
type evidence struct {
	*survey
	jobEvidence
	condition
	queue, group                 string
	options                      state.Options
	conflation                   bool
	filter                       *where.Filter
	filteredOut                  int64 // messages since brokerStarted
	start                        int64 // the group gets the messages pushed from this time on
	pauseEnd                     int64
	memoryWarning                string
	hasBucket, inCluster         bool
	limits                       heldLimits
	hasty                        delivery.Exhausted
	losses                       []retention.Loss // the losses of all groups of the queue
	expiring                     expiringWorkers
	oldestHolder                 delivery.Caller            // the worker that holds the lease of leased.example
	holdingWorker, runningWorker delivery.Caller            // the same for holding and running
	rows                         map[*tally]*GroupPartition // the details of each tally's example
}

// Diagnose explains why the messages of a queue do or do not reach a group.
func (svc *Service) Diagnose(ctx context.Context, tenant queend.ID, queue, group string) (*Diagnosis, error) {
	g, err := svc.groupNamed(tenant, queue, group)
	if err != nil {
		return nil, err
	}
	e, err := svc.gather(ctx, g)
	if err != nil {
		return nil, err
	}
	d := &Diagnosis{Queue: e.queue, Group: e.group, NeverConsumed: !e.delivered, Lag: e.lag, OldestAge: e.oldestAge(e.now), Findings: e.findings()}
	d.Status, d.Jobs = e.status(), e.jobs.JobCounts
	d.Healthy = !slices.ContainsFunc(d.Findings, isProblem)
	return d, svc.engine.AwaitAll(ctx)
}

func isProblem(f Finding) bool { return f.Severity == SeverityProblem }

func (svc *Service) gather(ctx context.Context, g *state.Group) (*evidence, error) {
	v, err := svc.survey(ctx, g)
	if err != nil {
		return nil, err
	}
	e := &evidence{
		survey: v, queue: g.Queue.Name, hasBucket: svc.engine.Bucket != nil, rows: map[*tally]*GroupPartition{},
	}
	for _, t := range []*tally{&v.ready, &v.outranked, &v.damaged, &v.failing, &v.unsettled, &v.retryDelay} {
		if t.partitions == 0 {
			continue
		}
		row, err := svc.describe(ctx, g, t.example.partition.ID)
		if err != nil {
			return nil, err
		}
		e.rows[t] = cmp.Or(row, &GroupPartition{}) // the partition may have been deleted since
		if t == &v.ready && e.rows[t].State == Damaged {
			v.damaged.add(&t.example, t.example.lag, t.example.lag) // no pop has run into it yet
			v.blocked++
		}
	}
	svc.engine.Locked(func() {
		at := svc.currentMoment()
		e.condition = svc.conditionOf(g, new(detailOf(g, v, delayOf(&g.Queue.Options), at.now)), &at)
		e.expiring = at.expiringByGroup[g.ID]
		e.group, e.inCluster = g.Name, svc.engine.Replica != nil
		e.options, e.conflation, e.start = g.Queue.Options, g.Conflation, g.Start
		e.filter, e.filteredOut = g.Filter, int64(delivery.Of(g).Filtered)
		if p := v.passed.example.partition; p != nil {
			e.start = g.SeedFor(p)
		} else if v.passed.partitions > 0 {
			e.start = g.Seed
		}
		e.pauseEnd, e.memoryWarning = pauseEnd(g), svc.engine.Memory.Warning()
		e.limits = v.limitsOf(g)
		e.hasty, e.losses = delivery.Of(g).Hasty, svc.losses.Of(g.Queue)
		if v.leased.partitions > 0 {
			e.oldestHolder = svc.delivery.Holder(v.leased.example.cursor)
		}
		if v.holding.partitions > 0 {
			e.holdingWorker = svc.delivery.Holder(v.holding.example.cursor)
		}
		if v.running.partitions > 0 {
			e.runningWorker = svc.delivery.Holder(v.running.example.cursor)
		}
	})
	svc.gatherJobs(e, g)
	return e, nil
}

// expiringWorkers are the workers of a group that keep letting their leases expire.
type expiringWorkers struct {
	count int
	worst delivery.Worker // the one with the most expired leases lately
}

// findExpiring returns them for the groups that have any. The caller holds the lock.
func (svc *Service) findExpiring(now int64) map[queend.GroupID]expiringWorkers {
	all := map[queend.GroupID]expiringWorkers{}
	for _, w := range svc.delivery.Workers() {
		if w.Lately < repeatedExpiries {
			continue
		}
		g := svc.state.Groups[w.Group]
		if g == nil {
			continue
		}
		// A worker with long leases cannot let them expire often.
		recently := max(expiryMemory, 2*min(g.Queue.Options.LeaseTime, state.Day/state.Second)*state.Second)
		if now-w.LastExpired > recently {
			continue
		}
		x := all[g.ID]
		x.count++
		if cmp.Or(cmp.Compare(w.Lately, x.worst.Lately), cmp.Compare(w.LastExpired, x.worst.LastExpired)) > 0 {
			x.worst = *w
		}
		all[g.ID] = x
	}
	return all
}
