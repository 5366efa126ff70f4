package inspect

import (
	"cmp"
	"fmt"
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/queue/where"
	"queend/internal/state"
)

// The thresholds of the findings. docs/operate/stuck-queues.md states them.
const (
	repeatedFailures = 2 // failures of one message that are a problem; a single one is a notice
	repeatedExpiries = 2 // expired leases of one worker that are a problem
	expiryMemory     = 15 * state.Minute
	longLease        = 30 * state.Second // a leased cursor that has not moved for this long is a notice; see blockedLease
	silence          = 10 * state.Second // after this long without a pop, the workers count as gone
	lateAfter        = state.Minute      // the age at which a message that could be delivered is late
	hangsAfter       = state.Hour        // see condition.hangs
	hotBacklog       = 100               // a partition with fewer waiting messages never counts as hot
)

// findings applies every rule. A rule returns nil if it has nothing to say, and may look at what the
// rules before it have found.
func (e *evidence) findings() (found []Finding) {
	for _, rule := range []func([]Finding) *Finding{
		e.popsOff, e.groupPaused, e.damage, e.bucketUnavailable, e.shortOfMemory,
		e.messageFailing, e.tooManyOpen, e.jobsFailing,
		e.leasesExpiring, e.messageUnacked, e.jobUnacked, e.jobRunning, e.batchRunning, e.leaseHeld,
		e.notPolled, e.noWorker, e.starved, e.hotPartition, e.workersBehind, e.startedLate,
		e.retryDelayed, e.jobsDelayed, e.behindJobs, e.processingDelayed, e.windowOpen, e.suspected,
		e.keyPaused, e.atRate, e.atConcurrency,
		e.queueFull, e.pushesSpooled,
		e.removedUnconsumed, e.immediateRetries, e.noBucket, e.filtered, e.late, e.healthy,
	} {
		if f := rule(found); f != nil {
			found = append(found, *f)
		}
	}
	order := []Severity{SeverityProblem, SeverityNotice, SeverityOK}
	slices.SortStableFunc(found, func(x, y Finding) int {
		return cmp.Compare(slices.Index(order, x.Severity), slices.Index(order, y.Severity))
	})
	e.adviseParallel(found)
	return found
}

func has(found []Finding, causes ...Cause) bool {
	return slices.ContainsFunc(found, func(f Finding) bool { return slices.Contains(causes, f.Cause) })
}

func problemIf(serious bool) Severity {
	if serious {
		return SeverityProblem
	}
	return SeverityNotice
}

// about returns a finding with the facts of a tally and its example.
func (e *evidence) about(t *tally, cause Cause, severity Severity) *Finding {
	s := &t.example
	f := &Finding{
		Cause: cause, Severity: severity, Partition: new(s.partition.Name), Offset: new(s.head),
		Partitions: t.partitions, Messages: t.messages, Until: s.until,
	}
	if row := e.rows[t]; row != nil && row.Head != nil && row.Head.Offset == s.head {
		f.TxnID = row.Head.TxnID
	}
	return f
}

// waiting returns a sentence about the size of the backlog.
func (e *evidence) waiting() string {
	if e.lag == 0 {
		return "No message is waiting."
	}
	return fmt.Sprintf("%s %s waiting.", count(e.lag, "message"), agree(e.lag, "is", "are"))
}

func (e *evidence) popsOff([]Finding) *Finding {
	if !e.popMaintenance {
		return nil
	}
	return &Finding{
		Cause: CausePopMaintenance, Severity: SeverityProblem, Messages: e.lag,
		Summary: "Pop maintenance is on, so the broker delivers nothing from any queue. " + e.waiting(),
		Remedy:  "Turn pop maintenance off when the work that needed it is done.",
	}
}

func (e *evidence) groupPaused([]Finding) *Finding {
	if !e.paused {
		return nil
	}
	f := &Finding{Cause: CausePaused, Severity: SeverityProblem, Messages: e.lag, Until: e.pauseEnd}
	f.Summary, f.Remedy = "The group is paused on this queue until somebody resumes it. ", "Resume the group."
	if e.pauseEnd != 0 {
		f.Summary = fmt.Sprintf("The group is paused on this queue for another %s. ",
			span(max(e.pauseEnd-e.now, state.Second)))
		f.Remedy = "Resume the group, or wait for the pause to end."
	}
	f.Summary += e.waiting()
	return f
}

func (e *evidence) damage([]Finding) *Finding {
	t := &e.damaged
	if t.partitions == 0 {
		return nil
	}
	if t.example.undecryptable {
		f := e.about(t, CauseUndecryptable, SeverityProblem)
		f.Summary = damageSummary(&t.example, "no key of the broker decrypts it") +
			t.others("cannot be read either", "cannot be read either")
		f.Remedy = "Restart the broker with the key in QUEEN_ENCRYPTION_KEY, which takes a list. " +
			"Nothing is lost meanwhile. If the key is lost for good, seek the group past those messages."
		return f
	}
	f := e.about(t, CauseDamaged, SeverityProblem)
	reason, repair := "a file on the broker's disk is damaged",
		"Check the disk. Then stop the broker and run queend verify and queend repair, or restore a backup."
	if t.example.lost {
		reason, repair = "an object with offloaded messages is missing from the bucket or damaged",
			"Put the object back if the bucket has an earlier version of it; queend bucket status names it."
	}
	f.Summary = damageSummary(&t.example, reason) + t.others("is damaged too", "are damaged too")
	f.Remedy = repair + " To go on without the damaged messages, seek the group past them on this partition."
	if t.example.jobs != nil {
		f.Remedy = repair + " To give up on a damaged job, skip it by its offset."
	}
	return f
}

func (e *evidence) bucketUnavailable([]Finding) *Finding {
	t := &e.unavailable
	if t.partitions == 0 {
		return nil
	}
	f := e.about(t, CauseUnavailable, SeverityProblem)
	f.Summary = fmt.Sprintf("The next messages of partition %q are offloaded, and the bucket is unavailable. That holds up %s.%s",
		*f.Partition, count(t.example.lag, "message"), t.others("waits for it too", "wait for it too"))
	f.Remedy = "Check the bucket, the network and the credentials; queend health shows the error. " +
		"The messages are delivered once the bucket answers again."
	return f
}

func (e *evidence) noBucket([]Finding) *Finding {
	if e.options.OffloadAfterSeconds == 0 || e.hasBucket {
		return nil
	}
	return &Finding{
		Cause: CauseNoBucket, Severity: SeverityNotice,
		Summary: "The queue has offloadAfterSeconds, but the broker has no bucket, so its messages stay on the disk.",
		Remedy:  "Start the broker with QUEEN_OBJECT_URL, or set offloadAfterSeconds to 0.",
	}
}

// filtered explains why a group gets fewer messages than are pushed, or than the other findings count (G15).
func (e *evidence) filtered([]Finding) *Finding {
	if e.filter == nil {
		return nil
	}
	f := &Finding{Cause: CauseFiltered, Severity: SeverityNotice, Messages: e.filteredOut}
	f.Summary = fmt.Sprintf("The group receives only the messages that match the filter %.500q. "+
		"It has passed over %s since %s.",
		e.filter, count(e.filteredOut, "other"), e.beginning())
	if e.lag > 0 {
		f.Summary += " A message counts as waiting until a pop has examined it, even if it does not match."
	}
	f.Remedy = "If the group misses messages, search with the filter to check it. " +
		"A missing field matches only !exists, and a number never equals a string."
	if warnings := where.Warnings(e.filter.Canonical(), ""); len(warnings) > 0 {
		f.Remedy = "Correct the filter, and seek back for the messages that it has passed: " + warnings[0] + "."
	}
	return f
}

func (e *evidence) messageFailing([]Finding) *Finding {
	t := &e.failing
	if t.partitions == 0 {
		return nil
	}
	s, failure := &t.example, e.rows[t].Failure
	charged := s.inflight().Retry
	f := e.about(t, CauseMessageFailing, problemIf(charged >= repeatedFailures && s.stuckOnFailure(e.now) || s.longRetry(e.now)))
	f.Count, f.Error, f.Worker = cmp.Or(failure.Count, charged), failure.Text, failure.Caller
	f.Remedy = "Fix the cause of the error in the worker. If the message itself is bad, skip it into the dead letters, from where it can be replayed."
	if failure.Count == 0 {
		f.Summary = fmt.Sprintf("Partition %q has had %s and is retrying the message at offset %d.",
			*f.Partition, count(charged, "failure"), s.head)
		if failure.Text != "" {
			f.Summary += fmt.Sprintf(" Its last error was %s.", quoteError(failure.Text))
		}
	} else {
		reason := fmt.Sprintf("%s with the error %s", agree(f.Count, "", ", most recently"), quoteError(failure.Text))
		if failure.Text == "" {
			reason = ", and the worker gave no error text"
		}
		f.Summary = fmt.Sprintf("The message at offset %d of partition %q has failed %s%s.", failure.Offset, *f.Partition, times(f.Count), reason)
		if failure.Offset > s.head {
			f.Offset, f.TxnID = new(failure.Offset), ""
		}
		if failure.Offset > s.head && !e.conflation {
			f.Remedy = fmt.Sprintf("Fix the cause of the error in the worker. The worker should also ack the messages before it, from offset %d on: until then they are delivered again each time.", s.head)
		}
	}
	if failure.Hasty {
		f.Remedy += " " + delayAdvice
	}
	f.Summary += behind(s.lag - int64(*f.Offset-s.head) + s.cursor.Marks().CountDone(s.head, *f.Offset) - 1)
	if s.state == RetryDelay {
		f.Summary += fmt.Sprintf(" The next attempt is in %s.", span(s.until-e.now))
	}
	fate := "becomes a dead letter"
	if !state.FilesDeadLetters(&e.options) {
		fate = "is dropped"
	}
	f.Summary += fmt.Sprintf(" After %s the message %s, and the partition moves on.%s", count(max(e.options.RetryLimit-charged, 0)+1, "more failure"), fate,
		t.others("has a failing message too", "have failing messages too"))
	return f
}

const delayAdvice = "If the failures can be temporary, set the queue's redeliveryDelayMs, so that the retries do not follow each other at once."

func (e *evidence) immediateRetries([]Finding) *Finding {
	x := &e.hasty
	if x.Messages == 0 || e.now-x.Last >= delivery.ExhaustedMemory || e.options.RedeliveryDelayMS > 0 {
		return nil
	}
	f := &Finding{Cause: CauseImmediateRetries, Severity: SeverityNotice, Messages: x.Messages, Since: x.Last, Remedy: delayAdvice}
	f.Summary = fmt.Sprintf("%s used up %s retries, the last one %s ago. The queue retries a failed message immediately, "+
		"so even a short outage of a service that the workers need is enough for that.",
		count(x.Messages, "message"), agree(x.Messages, "its", "their"), span(e.now-x.Last))
	if state.FilesDeadLetters(&e.options) {
		f.Remedy += " Replay the dead letters once the cause is fixed."
	}
	return f
}

func (e *evidence) leasesExpiring([]Finding) *Finding {
	w := &e.expiring.worst
	if !e.losesLeases() {
		return nil
	}
	f := &Finding{Cause: CauseLeasesExpiring, Severity: SeverityProblem, Worker: w.Caller, Count: w.Lately, Since: w.LastExpired}
	f.Summary = fmt.Sprintf("The leases of %s keep expiring: %s ran out before their messages were acked, the last one %s ago. Each time, the messages are delivered again.",
		who(w.Caller), number(w.Lately), span(e.now-w.LastExpired))
	if e.expiring.count > 1 {
		f.Summary += fmt.Sprintf(" The same happens to %s.", count(e.expiring.count-1, "other worker"))
	}
	f.Remedy = "Check whether the worker crashes, hangs or fails to ack. If it only needs more time, let it extend its leases or pop smaller batches, " +
		"or raise the queue's leaseTime (or leaseSeconds, if its pops send that)."
	return f
}

func (e *evidence) messageUnacked([]Finding) *Finding {
	t := &e.unsettled
	if t.partitions == 0 {
		return nil
	}
	f := e.about(t, CauseMessageUnacked, SeverityProblem)
	f.Count, f.Worker = t.example.inflight().Attempts, e.rows[t].Holder
	f.Summary = fmt.Sprintf("The batch at offset %d of partition %q has been delivered %s. It keeps coming back because its lease expires or is released, or a worker asks for a retry. That holds up %s.%s",
		*f.Offset, *f.Partition, times(f.Count), count(t.example.lag, "message"), t.others("has the same trouble", "have the same trouble"))
	f.Remedy = "Check whether a message of the batch crashes or hangs the worker, and if so skip it into the dead letters."
	if limit := e.options.MaxDeliveries; limit > 0 {
		f.Remedy += fmt.Sprintf(" The queue's maxDeliveries gives up on a message by itself once it has been delivered %s without an ack.", times(limit))
	} else {
		f.Remedy += " Such deliveries do not count against retryLimit, so set the queue's maxDeliveries to have the broker give up on a message that is never acked."
	}
	f.Remedy += " No limit counts an ack with retry, so a worker that should give up must ack with failed."
	return f
}

// batchRunning is jobRunning for an ordered partition in which nothing waits behind the lease.
func (e *evidence) batchRunning(found []Finding) *Finding {
	t := &e.running
	if t.partitions == 0 || e.now-t.example.stillSince() < blockedLease || has(found, CauseJobRunning) {
		return nil
	}
	lease, received := t.example.inflight(), t.example.cursor.Marks().ReceivedFrom(0)
	f := e.about(t, CauseJobRunning, problemIf(e.hangs()))
	f.Worker, f.Lease, f.Since = e.runningWorker, lease.Lease, lease.Claimed
	f.Summary = fmt.Sprintf("Partition %q has been leased to %s for %s, and no message waits behind the lease. "+
		"It ends in %s unless it is extended.", *f.Partition, who(f.Worker), span(e.now-f.Since), span(f.Until-e.now))
	f.Remedy = e.runLimitAdvice(len(received) > 0 && received[0].Early != state.Never)
	return f
}

func (e *evidence) leaseHeld([]Finding) *Finding {
	t := &e.holding
	lease := t.example.inflight()
	held, still := e.now-lease.Claimed, e.now-t.example.stillSince()
	if t.partitions == 0 || still < longLease {
		return nil
	}
	f := e.about(t, CauseLeaseHeld, problemIf(still >= blockedLease))
	f.Worker, f.Lease, f.Since, f.Partitions, f.Messages = e.holdingWorker, lease.Lease, lease.Claimed, 1, t.example.lag
	f.Summary = fmt.Sprintf("Partition %q has been leased to %s for %s, and no other worker can get its %s meanwhile. The lease ends in %s unless it is extended.",
		*f.Partition, who(f.Worker), span(held), count(f.Messages, "message"), span(f.Until-e.now))
	f.Remedy = "Check whether that worker is still working. If it hangs or is gone, release the lease, and the messages are delivered again at once."
	return f
}

// beginning returns a clause about the time from which the broker has seen pops.
func (e *evidence) beginning() string {
	if e.inCluster {
		return "this member became the leader"
	}
	return "the broker started"
}

// lastPop returns a clause about the time of a pop.
func (e *evidence) lastPop(at int64) string {
	if at == 0 {
		return fmt.Sprintf("there has been no pop since %s %s ago", e.beginning(), span(e.now-e.brokerStarted))
	}
	return fmt.Sprintf("the last pop was %s ago", span(e.now-at))
}

// readyMessages returns a clause about the messages that a pop could get now.
func (e *evidence) readyMessages() string {
	t := &e.ready
	return fmt.Sprintf("%s %s ready", t.amount(), agree(t.messages, "is", "are"))
}

// readyFor returns how long the example of a tally of ready partitions could have been claimed, at most.
func (e *evidence) readyFor(t *tally) int64 {
	s := &t.example
	if t.partitions == 0 || e.rows[t].State != Ready {
		return 0
	}
	return min(e.rows[t].OldestAge-delayOf(&e.options), e.now-max(s.inflight().NotBefore, s.limits.Freed))
}

func (e *evidence) noWorker(found []Finding) *Finding {
	d := &e.demand
	if !e.unattended(e.now) || d.Waiting > 0 {
		return nil
	}
	last := e.lastPop(d.LastPoll)
	f := &Finding{Cause: CauseNoWorker, Severity: SeverityProblem, Partitions: e.ready.partitions, Messages: e.ready.messages, Since: d.LastPoll}
	f.Summary = fmt.Sprintf("No worker is polling: %s, but %s.", e.readyMessages(), last)
	check := fmt.Sprintf("check that it can reach the broker and pops from queue %q with the consumer group %q", e.queue, e.group)
	if e.group == state.QueueMode {
		check = fmt.Sprintf("check that it can reach the broker and pops from queue %q without a consumer group", e.queue)
	}
	f.Remedy = "Start a worker. If one is running, " + check + "."
	switch {
	case e.lacksWorker():
		return f
	case d.LastPoll != 0 || slices.ContainsFunc(found, isProblem):
		return nil // a worker is between two pops, or the findings so far say more
	}
	f.Severity = SeverityNotice
	f.Summary = fmt.Sprintf("No worker is polling yet: %s, and %s.", e.readyMessages(), last)
	f.Remedy = "Give the workers a few seconds to connect. If this lasts, start one, or " + check + "."
	return f
}

func (e *evidence) notPolled([]Finding) *Finding {
	d := &e.demand
	onlyPinned := d.WaitingAny == 0 && d.LastPoll > d.LastPollAny && e.now-d.LastPollAny >= lateAfter
	polling := d.Waiting > 0 || e.now-d.LastPoll < silence
	if !onlyPinned || !polling || e.readyFor(&e.ready) < silence {
		return nil
	}
	s := &e.ready.example
	if s.cursor != nil && e.now-s.cursor.LastDelivery < silence {
		return nil
	}
	f := e.about(&e.ready, CauseNotPolled, problemIf(e.readyFor(&e.ready) >= lateAfter))
	f.Summary = fmt.Sprintf("The workers ask only for particular partitions, and none is asking for partition %q, which has %s ready. The oldest was pushed %s ago.",
		*f.Partition, count(s.lag, "message"), span(e.rows[&e.ready].OldestAge))
	f.Remedy = "Start a worker for that partition, or let a worker pop from the whole queue."
	return f
}

func (e *evidence) hotPartition([]Finding) *Finding {
	s := &e.backlog.example
	if e.conflation || s.lag < hotBacklog || 2*s.lag <= e.lag || s.blocked(e.now) || s.state != Ready && s.state != Leased {
		return nil
	}
	if s.running {
		return nil // it is one batch, and none of it waits
	}
	if s.outrankedBy > 0 {
		return nil // its size is not why it waits
	}
	f := e.about(&e.backlog, CauseHotPartition, problemIf(e.now-s.unheldSince()-delayOf(&e.options) >= lateAfter))
	f.Partitions, f.Messages, f.Until = 1, s.lag, 0
	share := fmt.Sprintf("most of the backlog: %s of %s", number(s.lag), count(e.lag, "message"))
	if s.lag == e.lag {
		share = "the whole backlog of " + count(e.lag, "message")
	}
	f.Summary = fmt.Sprintf("Partition %q holds %s. Only one worker at a time can work on a partition, so more workers will not drain it faster.", *f.Partition, share)
	f.Remedy = "Let the worker pop larger batches or handle them faster. If these messages need not all be in order, have the producers spread them over more partitions."
	return f
}

func (e *evidence) workersBehind(found []Finding) *Finding {
	s := &e.ready.example
	if e.readyFor(&e.ready) < lateAfter || s.blocked(e.now) || e.demand.WaitingAny > 0 || has(found, CauseNoWorker, CauseNotPolled, CauseHotPartition) {
		return nil
	}
	if s.outrankedBy > 0 && has(found, CauseOutranked) {
		return nil
	}
	last := e.lastPop(e.demand.LastPoll)
	f := e.about(&e.ready, CauseWorkersBehind, SeverityProblem)
	f.Summary = fmt.Sprintf("The workers are behind: %s, and the oldest was pushed %s ago. No worker is waiting for more, and %s.",
		e.readyMessages(), span(e.rows[&e.ready].OldestAge), last)
	f.Remedy = "If the backlog is not shrinking, add workers, or let each pop larger batches from more partitions."
	if s.jobs != nil {
		f.Remedy = "If the backlog is not shrinking, add workers, or let each run more jobs at once."
	} else if e.backlog.partitions == 1 {
		f.Remedy = "If the backlog is not shrinking, let the worker pop larger batches or handle them faster. More workers will not help, because all of it is in one partition."
	}
	return f
}

func (e *evidence) startedLate([]Finding) *Finding {
	t := &e.passed
	if t.partitions == 0 {
		return nil
	}
	f := &Finding{
		Cause: CauseStartedLate, Severity: problemIf(e.skippedAll),
		Partitions: t.partitions, Messages: t.messages, Since: e.start,
	}
	if p := t.example.partition; p != nil {
		f.Partition = new(p.Name)
	}
	them := agree(t.messages, "it", "them")
	start := "starts in " + span(e.start-e.now)
	if e.start <= e.now {
		start = "started " + span(e.now-e.start) + " ago"
	}
	f.Summary = fmt.Sprintf("The group %s, after %s in %s had been pushed, so it will not receive %s.",
		start, count(t.messages, "stored message"), count(t.partitions, "partition"), them)
	f.Remedy = fmt.Sprintf("If it should process %s, seek the group to the beginning. A new group gets earlier messages only if its first pop sends subscriptionMode=all.", them)
	if e.delivered {
		f.Remedy += " The seek also repeats the messages that the group has completed."
	}
	return f
}

// heldBack returns the finding about partitions that wait for a time.
func (e *evidence) heldBack(t *tally, cause Cause, reason, remedy string) *Finding {
	if t.partitions == 0 {
		return nil
	}
	f := e.about(t, cause, SeverityNotice)
	f.Summary = fmt.Sprintf("%s %s held back, because %s. Delivery continues in %s.",
		t.amount(), agree(t.messages, "is", "are"), reason, span(f.Until-e.now))
	f.Remedy = remedy
	return f
}

func (e *evidence) retryDelayed([]Finding) *Finding {
	f := e.heldBack(&e.retryDelay, CauseRetryDelay, "a worker asked for a retry after a delay",
		"Wait. If the delay is too long, lower the delayMs that the worker sends with its ack.")
	if row := e.rows[&e.retryDelay]; row != nil && row.Failure.Text != "" {
		f.Error = row.Failure.Text
		f.Summary += fmt.Sprintf(" The last error in partition %q was %s.", *f.Partition, quoteError(f.Error))
		f.Remedy = "If the error does not pass by itself, fix its cause. The worker chooses the delay, with the delayMs of its ack."
	}
	return f
}

func (e *evidence) processingDelayed([]Finding) *Finding {
	reason := "the queue's delayedProcessing delivers each message " + count(e.options.DelayedProcessing, "second") + " after its push"
	return e.heldBack(&e.delayed, CauseDelayed, reason, "Wait, or lower delayedProcessing, which also applies to the messages that are already stored.")
}

func (e *evidence) windowOpen([]Finding) *Finding {
	reason := "the queue's windowBuffer collects the messages of a partition for " + count(e.options.WindowBuffer, "second") + " to deliver them together"
	return e.heldBack(&e.window, CauseWindow, reason, "Wait, or lower windowBuffer, which also applies to the messages that are already stored.")
}

func (e *evidence) suspected([]Finding) *Finding {
	t := &e.isolated
	if t.partitions == 0 {
		return nil
	}
	f := e.about(t, CauseIsolated, SeverityNotice)
	f.Summary = fmt.Sprintf("Leases have ended without an ack, so their messages take turns, in case one of them "+
		"crashes its worker. That holds up %s.", t.amount())
	f.Remedy = "Check whether the workers crash or hang. Each ack lets more of these messages run at once."
	if e.options.MaxDeliveries == 0 {
		f.Remedy += " Set the queue's maxDeliveries to have the broker give up on a message that is never acked."
	}
	return f
}

func (e *evidence) queueFull([]Finding) *Finding {
	full := &e.full
	if full.Option == "" {
		return nil
	}
	effect := "pushes are refused with 429"
	if e.options.DropOldest {
		effect = "each push removes the oldest messages, which the slowest group then never receives"
	}
	f := &Finding{Cause: CauseQueueFull, Severity: problemIf(e.refusesPushes()), Messages: e.lag}
	f.Summary = fmt.Sprintf("The queue is full, so %s. Its %s is %s, and its backlog is %s.", effect, full.Option, number(full.Limit), number(full.Backlog))
	if e.lag == 0 {
		f.Summary += " None of that waits for this group."
	}
	f.Remedy = fmt.Sprintf("Let the slowest group catch up, or delete it if nobody needs it. Otherwise raise %s.", full.Option)
	return f
}

func (e *evidence) pushesSpooled([]Finding) *Finding {
	if !e.pushMaintenance {
		return nil
	}
	return &Finding{
		Cause: CausePushMaintenance, Severity: SeverityProblem,
		Summary: "Push maintenance is on, so new messages are set aside on the broker's disk and reach no queue.",
		Remedy:  "Turn push maintenance off when the work that needed it is done. The messages are then delivered.",
	}
}

func (e *evidence) shortOfMemory([]Finding) *Finding {
	if e.memoryWarning == "" {
		return nil
	}
	return &Finding{
		Cause: CauseMemory, Severity: problemIf(e.memoryFull),
		Summary: "This concerns all queues: " + e.memoryWarning + ".",
		Remedy:  "To make room, " + engine.MemoryRemedy + ".",
	}
}

// asides are the causes whose notices do not explain why a message waits now.
var asides = []Cause{
	CauseStartedLate, CauseRemovedUnconsumed, CauseImmediateRetries, CauseNoBucket, CauseFiltered, CauseMemory,
}

func explainsWait(f Finding) bool { return isProblem(f) || !slices.Contains(asides, f.Cause) }

// late explains the status behind if no other finding does, as when the late messages wait behind fresh leases.
func (e *evidence) late(found []Finding) *Finding {
	if e.status() != StatusBehind || slices.ContainsFunc(found, explainsWait) {
		return nil
	}
	return &Finding{
		Cause: CauseWorkersBehind, Severity: SeverityNotice, Messages: e.lag,
		Summary: fmt.Sprintf("The workers are behind: the group has %s left, and the oldest was due %s ago.",
			count(e.lag, "message"), span(e.now-e.due)),
		Remedy: "If the backlog is not shrinking, let the workers pop larger batches or handle them faster.",
	}
}

func (e *evidence) healthy(found []Finding) *Finding {
	if slices.ContainsFunc(found, explainsWait) {
		return nil
	}
	f := &Finding{Cause: CauseHealthy, Severity: SeverityOK, Messages: e.lag, Summary: "Nothing is stuck. ", Remedy: "Nothing needs to be done."}
	if e.lag == 0 {
		f.Summary += "No message is waiting for the group."
	} else {
		f.Summary += fmt.Sprintf("The group has %s left, and the oldest was pushed %s ago.", count(e.lag, "message"), span(e.oldestAge(e.now)))
	}
	if n := e.jobs.Running; n > 0 {
		f.Summary += fmt.Sprintf(" %s %s running.", count(n, "job"), agree(n, "is", "are"))
	}
	if t := &e.leased; t.partitions > 0 {
		f.Summary += fmt.Sprintf(" %s %s being worked on, and the oldest lease went to %s %s ago.",
			count(t.partitions, "partition"), agree(t.partitions, "is", "are"), who(e.oldestHolder), span(e.now-t.example.inflight().Claimed))
	}
	return f
}
