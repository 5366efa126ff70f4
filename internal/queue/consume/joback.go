package consume

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// offsetIndex numbers offsets in the order in which they are added. The first needs no map, because under a flow policy
// a request often has one job in each of many partitions.
type offsetIndex struct {
	count  int
	first  queend.Offset
	others map[queend.Offset]int
}

func (x *offsetIndex) find(off queend.Offset) (index int, found bool) {
	if x.count > 0 && off == x.first {
		return 0, true
	}
	index, found = x.others[off]
	return index, found
}

// expect makes room for n more offsets. It must precede add.
func (x *offsetIndex) expect(n int) {
	if x.others == nil && x.count+n > 1 {
		x.others = make(map[queend.Offset]int, n)
	}
}

func (x *offsetIndex) add(off queend.Offset) {
	if x.count == 0 {
		x.first = off
	} else {
		x.others[off] = x.count
	}
	x.count++
}

// jobChanges are the new states that a request has planned for the jobs of one cursor.
type jobChanges struct {
	spans []state.JobSpan // of one job each
	index offsetIndex
}

// job returns the state of a job with the changes planned so far.
func (target *ackTarget) job(off queend.Offset) state.JobState {
	if i, changed := target.jobs.index.find(off); changed {
		return target.jobs.spans[i].JobState
	}
	return target.cursor.Job(off)
}

// expect makes room for n changes.
func (x *jobChanges) expect(n int) {
	x.spans = slices.Grow(x.spans, n)
	x.index.expect(n)
}

func (x *jobChanges) set(off queend.Offset, job state.JobState) {
	if i, changed := x.index.find(off); changed {
		x.spans[i].JobState = job
		return
	}
	x.expect(1)
	x.index.add(off)
	x.spans = append(x.spans, state.JobSpan{First: off, Last: off, JobState: job})
}

func (target *ackTarget) jobEdit() *state.JobEdit {
	edit := state.EditJobs(target.Partition, target.Group, target.cursor)
	for _, span := range target.jobs.spans {
		edit.Put(span)
	}
	return edit
}

// jobAck settles items that name jobs of one cursor. Each job has its own lease and its own result (P2).
type jobAck struct {
	*ackPlan
	target *ackTarget

	// In a transaction a repeated ack must fail, or its pushes would be stored twice. required are its leases (R113).
	inTransaction bool
	required      map[queend.ID]bool

	verdicts []verdict
	named    offsetIndex // the index of each job's verdict

	sentError, storedError string // the last text, which the next job often has too
}

// run returns the results of the entries, which are valid only if the plan is still ready.
func (x *jobAck) run(entries []ackEntry) []AckResult {
	results, verdictOf := make([]AckResult, len(entries)), make([]int, len(entries))
	x.named.expect(len(entries))
	x.verdicts = slices.Grow(x.buffers.verdicts[:0], len(entries))
	x.buffers.verdicts = x.verdicts
	for i, e := range entries {
		verdictOf[i], results[i] = x.admit(e)
	}
	if !x.ready {
		return results
	}
	batchIsHeld := x.followBatch()
	x.target.jobs.expect(len(x.verdicts))
	outcomes := make([]AckResult, len(x.verdicts))
	for i := range x.verdicts {
		outcomes[i] = x.settle(&x.verdicts[i])
		if batchIsHeld && x.inBatch(x.target.cursor.Jobs().At(x.verdicts[i].at)) {
			outcomes[i].LeaseReleased = false
		}
	}
	x.target.traffic.AckRequests++
	for i, e := range entries {
		if verdictOf[i] != noVerdict {
			results[i] = outcomes[verdictOf[i]]
			x.keepEnd(&x.verdicts[verdictOf[i]], e.item, &results[i])
		}
		x.target.count(e.item.Signal, &results[i])
	}
	return results
}

// keepEnd plans the outcome of an item's job, if it needs one.
func (x *jobAck) keepEnd(v *verdict, it *AckItem, result *AckResult) {
	if result.Dropped {
		x.keepDropped(x.target, v.at, it)
	} else if it.hasResult() && v.signal == Completed && result.Success {
		x.keepResult(x.target, v.at, it)
	}
}

const noVerdict = -1

// admit merges an item into the verdict on its job (R22), or returns the result with which it changes nothing.
func (x *jobAck) admit(e ackEntry) (index int, result AckResult) {
	it := e.item
	lease, err := queend.ParseID(it.Lease)
	fenced := it.Lease != "" || len(x.required) > 0
	switch {
	case e.refused != "":
		return noVerdict, AckResult{Error: e.refused}
	case it.Lease != "" && err != nil:
		return noVerdict, AckResult{Error: errBadLease}
	case !fenced && x.target.Partition.Queue.Options.RequireLease:
		return noVerdict, AckResult{Error: errLeaseRequired}
	}
	maySettle := func(job state.JobState) bool {
		switch now := x.rec.Timestamp; {
		case it.Lease != "":
			return job.Holds(lease, now)
		case fenced:
			return job.Leased(now) && x.required[job.Lease]
		case it.Signal == Completed && x.target.Partition.HoldsJobs(): // an ordered message must not be overtaken
			return !job.Done
		}
		return job.Deliveries > 0
	}
	at, found := x.find(it, maySettle)
	if !found {
		return noVerdict, AckResult{Error: errUnresolvable}
	}
	switch job := x.target.job(at); {
	case maySettle(job):
		return x.addVerdict(at, it), AckResult{}
	case fenced:
		return noVerdict, x.repeated(&job, lease, it.Signal)
	case !job.Done:
		return noVerdict, AckResult{Error: errUnresolvable}
	case it.Signal == Completed:
		return noVerdict, AckResult{Success: true, Noop: true}
	}
	return noVerdict, AckResult{Error: errPassed}
}

// repeated returns the result of an item whose lease does not hold its job. It succeeds if it may be the repetition of
// the ack that has ended that lease (R34).
func (x *jobAck) repeated(job *state.JobState, lease queend.ID, signal Signal) AckResult {
	handedBack := job.Deliveries > 0 && job.Lease == lease && !job.Unacked
	handsBack := signal == Failed || signal == Retry
	switch {
	case x.inTransaction:
	case job.Done && signal == Completed && !x.svc.delivery.Lapsed(lease):
		return AckResult{Success: true, Noop: true, LeaseReleased: true}
	case handedBack && handsBack && x.svc.engine.Config.APIDefaults >= 2:
		return AckResult{Success: true, LeaseReleased: true}
	}
	return AckResult{Error: errBadLease}
}

// find returns the job that an item names. A handle has its offset. Otherwise the transaction id is looked up, and if
// several jobs have it, the first is preferred that the item may settle and no earlier item has named.
func (x *jobAck) find(it *AckItem, maySettle func(state.JobState) bool) (at queend.Offset, found bool) {
	p, cur := x.target.Partition, x.target.cursor
	id, _ := queend.ParseID(it.Partition) //nolint:errcheck // it has led to the partition
	if job, is := state.SplitHandle(id); is && job.Offset < p.End && p.JobHandle(job.Offset, it.TxnID) == id {
		return job.Offset, true
	}
	for span := cur.Jobs().FirstFrom(0); span != nil; span = cur.Jobs().FirstFrom(at + 1) {
		from := span.First
		if found {
			from = max(from, at+1)
		}
		next, more := x.findOffset(x.target, it.TxnID, 0, from, cur.Jobs().Next-1)
		if !more || !x.ready {
			break
		}
		at, found = next, true
		if _, named := x.named.find(at); !named && maySettle(x.target.job(at)) {
			return at, true
		}
	}
	if found {
		return at, true
	}
	if it.Lease == "" {
		at, found = x.findOffset(x.target, it.TxnID, x.since(p), cur.Untouched(), p.End-1)
	}
	if !found {
		at, found = x.findOffset(x.target, it.TxnID, x.since(p), 0, cur.Committed)
	}
	return at, found
}

func (x *jobAck) addVerdict(at queend.Offset, it *AckItem) (index int) {
	v := verdict{at: at, signal: it.Signal, text: it.Error, delay: it.DelayMS, maxFailures: it.MaxFailures}
	index, named := x.named.find(at)
	if named {
		x.verdicts[index].join(&v)
		return index
	}
	x.named.add(at)
	x.verdicts = append(x.verdicts, v)
	return len(x.verdicts) - 1
}

// exhausts reports whether a verdict fails a job that has no retry left.
func (x *jobAck) exhausts(v *verdict) bool {
	return v.exhausts(int64(x.target.job(v.at).Failures), &x.target.Partition.Queue.Options)
}

// settle is applyVerdict, and notes the attempt that it has ended.
func (x *jobAck) settle(v *verdict) AckResult {
	job := x.target.job(v.at)
	result := x.applyVerdict(v, &job)
	if result.Success {
		x.noteAttempt(x.target, v.at, &job, v.signal, v.text)
	}
	return result
}

// applyVerdict completes a job, hands it back or gives it up (R26).
func (x *jobAck) applyVerdict(v *verdict, job *state.JobState) AckResult {
	target, o := x.target, &x.target.Partition.Queue.Options
	result := AckResult{Success: true, LeaseReleased: job.Unacked}
	exhausted := x.exhausts(v)
	switch {
	case job.Deliveries == 0 && x.svc.delivery.ShortOfMemory(): // the jobs before it would need a span
		return AckResult{Error: errTooManyGaps}
	case x.svc.state.HasCancels(target.Partition) && x.finishIfCancelled(target, v.at, v.signal):
		return result
	case v.signal == Completed:
	case v.signal != DLQ && !exhausted:
		target.jobs.set(v.at, x.handedBack(*job, v))
		x.noteJobEnd(target, job, outcomeOf(v.signal, &result))
		return result
	case v.signal != DLQ && !state.FilesDeadLetters(o), x.svc.state.HasReplacement(target.Partition, v.at):
		result.Dropped = true
	case x.file(job, v):
		result.DLQ = true
	default:
		return AckResult{Error: errRejected}
	}
	if exhausted && job.Failures > 0 {
		target.exhausted++
	}
	target.jobs.set(v.at, state.JobState{Done: true})
	x.noteJobEnd(target, job, outcomeOf(v.signal, &result))
	return result
}

// file plans the dead letter of a job (R30), unless its message has been removed (R31).
func (x *jobAck) file(job *state.JobState, v *verdict) bool {
	m, found, ready := x.messages.Get(x.target.Partition, v.at)
	x.ready = x.ready && ready
	if found {
		f := deadletter.FailureOf(v.at, cmp.Or(v.text, x.fallback, retriesExhausted), job)
		if v.text != "" {
			f.LastError = ""
		}
		x.target.deadLetters = append(x.target.deadLetters, deadletter.Entry{Failure: f, Message: m})
	}
	return found
}

// handedBack returns the state of a job that will be delivered again (R25, A2, A5).
func (x *jobAck) handedBack(job state.JobState, v *verdict) state.JobState {
	o := &x.target.Partition.Queue.Options
	if job.Unacked { // otherwise an earlier request has ended this delivery
		job.Uncount(o)
	}
	job.Unacked, job.Received = false, false
	backoff, delay := x.svc.backoffOf(o), max(v.delay, 0)
	if v.signal == Failed {
		job.Failures = state.OneMore(job.Failures)
		if v.delay < 0 {
			delay = backoff.after(o, int64(job.Failures))
		}
		x.target.retried = &deadletter.Failure{At: v.at, Text: cmp.Or(v.text, x.fallback)}
	}
	job.Until = x.rec.Timestamp
	if v.at >= x.target.Partition.Start { // a removed job has nothing to wait for
		job.Until += backoff.withJitter(o, delay) * state.Millisecond
	}
	if p := x.target.Partition; delay > 0 && p.ExpiresFrom(v.at) { // it waits no longer than it lives (FL44)
		m, _, ready := x.messages.Get(p, v.at)
		x.ready = x.ready && ready
		job.Until = min(job.Until, max(state.Expiry(&m), x.rec.Timestamp))
	}
	if v.text != "" {
		job.Error = state.Share(x.errorOf(v.text))
	}
	return job
}

// shortError is how many bytes of an error a job keeps while open jobs are short of memory.
const shortError = 48

func (x *jobAck) errorOf(text string) string {
	if text != x.sentError {
		x.sentError = text
		if x.svc.delivery.ShortOfMemory() {
			text = delivery.Shorten(text, shortError)
		}
		x.storedError = x.svc.storedError(text, &x.target.Partition.Queue.Options)
	}
	return x.storedError
}
