package job

import (
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/timer"
)

// status is a Job with the reasons for its state. Its times are steady, and its texts may be encrypted.
type status struct {
	Job
	group        *state.Group
	subject      subject             // of Job.Current
	timer        *state.ScheduledJob // if it has no message yet
	ending       outcome.Entry       // that has decided a final state, if any
	letterGroup  string              // of Job.DeadLetter
	lostAt       int64               // when the lease of its last delivery has expired, if that is how it ended
	history      []outcome.Entry     // if it was asked for
	headers      []byte              // with the payload
	changes      int64               // when the state changes by itself, or 0
	awaitsLetter bool                // it has expired, and the next pop makes it a dead letter
}

// mayResume reports whether a job that has ended can be retried, now or later, and so needs its run.
func (v *status) mayResume() bool { return !v.DeadLetter.IsZero() || v.awaitsLetter }

// maxLinks bounds the replays that follow passes. It needs one link from a first id, and more only from a later id.
const maxLinks = 16

// follow is statusOf for a message, or for its last replay (J2).
func (r *reader) follow(g *state.Group, s subject) status {
	v := r.statusOf(g, s)
	first := v.Ref
	for range maxLinks {
		if v.ending.Kind != outcome.Replayed || !r.Ready {
			break
		}
		v = r.statusOf(g, r.subjectOf(r.restoredCopy(v.ending.To)))
	}
	v.Ref = first
	return v
}

// statusOf returns the state of one message for one group. It is the only function that reads one.
func (r *reader) statusOf(g *state.Group, s subject) status {
	if !r.Ready { // the subject may be incomplete
		return status{}
	}
	first := r.firstOf(g, s.Job)
	v := status{group: g, subject: s, Job: Job{
		Ref: Ref{first.Home, first.ID}, Current: Ref{s.Home, s.ID}, Group: g.Name,
		Offset: queend.NoOffset, CreatedAt: s.pushed, UnknownGroup: isUnknown(g),
	}}
	p, off := r.State.Partitions.Peek(s.At.Partition), s.At.Offset
	if retains(p, off) {
		v.PartitionUUID, v.Offset, v.Current.Partition = p.UUID, off, p.Name
		if r.payloads {
			m, _ := r.message(p, off)
			v.Payload, v.headers = m.Payload, m.Headers
		}
	}
	if p != nil {
		pos, exact := delivery.PositionOf(r.Lookup, g, p)
		job := pos.Standing(p, off)
		removedWhileRunning := off < p.Start && job.Leased(r.Now) && !pos.Cursor.IsDone(off)
		unfinished := removedWhileRunning || pos.IsPending(g, p, off)
		if r.Needs(exact) && unfinished && !new(outcome.Superseded).Passes(r.State, p, &pos, off) {
			r.addPending(&v, p, &job)
			return v
		}
	}
	r.addEnd(&v, p)
	return v
}

// addPending reads the state of a message that its group has not passed from the cursor.
func (r *reader) addPending(v *status, p *state.Partition, job *state.JobState) {
	v.Attempts, v.Failures, v.StartedAt = int64(job.Deliveries), int64(job.Failures), job.Claimed
	v.Error, v.Worker = job.Error.String(), job.Worker.String()
	progress, _ := r.State.JobAnnotation(v.progressKey())
	running := job.Leased(r.Now)
	if !running || progress.ID == job.Lease { // an attempt does not inherit progress
		v.Progress = []byte(progress.Value)
	}
	if running {
		v.State, v.LeaseExpiresAt, v.changes = Running, job.Until, job.Until
		v.CancelRequested = outcome.MustStop(r.State, p, v.group, v.subject.At.Offset)
		return
	}
	if job.Unacked {
		v.lostAt = job.Until
	}
	expiry := state.Never
	if p.ExpiresFrom(v.Offset) {
		m, _ := r.message(p, v.Offset)
		expiry = state.Expiry(&m)
	}
	switch cancel, cancelled := r.State.CancelOf(p, v.group, v.subject.At.Offset); {
	case cancelled:
		v.State, v.EndedAt = Cancelled, cancel.Time
		if job.Unacked { // it may have run on until its lease ended
			v.EndedAt = max(cancel.Time, job.Until)
		}
		return
	case expiry <= r.Now:
		v.State, v.EndedAt, v.awaitsLetter = Expired, expiry, p.Queue.Options.FileExpired
		return
	case expiry != state.Never:
		v.changes = expiry
	}
	v.State = stageOf(job, r.Now)
	due := max(job.Until, v.CreatedAt+p.Queue.Options.DelayedProcessing*state.Second)
	if due > r.Now {
		v.NextAttemptAt = due
	}
}

// stageOf is the state of a pending message that is neither cancelled nor expired.
func stageOf(job *state.JobState, now int64) State {
	switch {
	case job.Leased(now):
		return Running
	case job.Deliveries > 0:
		return Retrying
	}
	return Waiting
}

func (v *status) progressKey() state.AnnotationKey {
	return state.AnnotationKey{Kind: state.Progress, Queue: v.group.Queue.ID, At: v.subject.At, Group: v.group.Name}
}

// endStates has the state for each kind of outcome that decides one. A link decides only where follow gives up.
var endStates = map[outcome.Kind]State{
	outcome.Completed: Completed, outcome.Filed: Failed, outcome.Dropped: Failed, outcome.Expired: Expired,
	outcome.Cancelled: Cancelled, outcome.Skipped: Skipped, outcome.Unknown: Done, outcome.Replayed: Done,
	outcome.Suspended: continued,
}

// addEnd reads the recorded end of a message that its group has passed. p is nil if its partition is gone.
func (r *reader) addEnd(v *status, p *state.Partition) {
	g, s := v.group, v.subject
	end := r.Ending(g, s.Job, s.pushed)
	if end.Kind == outcome.Reopened && end.IsImported() { // only its source could infer the end
		end.Kind = outcome.Unknown
	}
	if end.Kind == outcome.Skipped && p != nil && new(outcome.Superseded).Has(r.State, p, s.At.Offset) {
		end = r.Find(g, outcome.Replayed, s.Job, s.pushed) // only the message was skipped, and its job has moved on
		if end.Kind == 0 || end.LeadsBack() {
			end = outcome.Entry{Kind: outcome.Suspended}
		}
	}
	if end.Kind == outcome.Unknown || end.IsImported() {
		s, end = r.endOfOriginal(g, s, end)
	}
	letter := r.letterOf(g, p, s)
	if letter == nil && end.Kind == 0 {
		letter = r.letterOfOriginal(g, p, s)
	}
	recorded := end.Time
	if letter != nil && end.Time != outcome.Implied && !r.mayYieldToLetter(&end, max(s.pushed, g.Queue.Created)) {
		recorded = max(end.Time, end.StoredAt) // an import stores it after the dead letters
	}
	isOfDeletedGroup := end.Kind == outcome.Reopened && end.End == 0
	switch {
	case letter == nil, end.Kind == outcome.Expired:
	case letter.FailedAt > recorded, end.Kind == outcome.Unknown, isOfDeletedGroup && letter.FailedAt == recorded:
		end = outcome.Entry{Kind: outcome.Filed, Time: letter.FailedAt}
	case end.Kind != outcome.Filed: // the group has had the message again since
		letter = nil
	}
	v.ending, v.State = end, endStates[end.Kind]
	switch {
	case v.State == "":
		v.State = r.withoutRecord(g, p, s, end.End != 0)
	case v.State != Done && end.HasTimes():
		v.StartedAt, v.EndedAt, v.Attempts, v.Failures = end.Started, end.Time, end.Attempts, end.Failures
		v.Worker, v.Error, v.Result = end.Worker, end.Error, end.Value
	}
	if letter != nil {
		r.addLetter(v, letter)
	}
	v.Progress = r.lastProgress(g, v.subject)
}

// mayYieldToLetter reports whether an end is a link whose time of storing says nothing, because retention stores links
// again. One from before its message or queue began was imported, and one to an unfinished replay always counts.
func (r *reader) mayYieldToLetter(end *outcome.Entry, began int64) bool {
	return end.Kind == outcome.Replayed && end.Time >= began && r.StageOf(end.To.At) == outcome.Over
}

// lastProgress returns the last that a worker has reported of a finished job.
func (r *reader) lastProgress(g *state.Group, s subject) []byte {
	for _, job := range slices.Insert(r.Originals(g.Queue, s.Job), 0, s.Job) {
		key := state.AnnotationKey{Kind: state.Progress, Queue: g.Queue.ID, At: job.At, Group: g.Name}
		if progress, found := r.State.JobAnnotation(key); found {
			return []byte(progress.Value)
		}
		if entry := r.Find(g, outcome.Progress, job, s.pushed); entry.Kind != 0 {
			return entry.Value
		}
		s.pushed = 0
	}
	return nil
}

// withoutRecord returns the state of a passed message for which no end is found. That is "" if its retention is over.
// reopened is for inferFormat6.
func (r *reader) withoutRecord(g *state.Group, p *state.Partition, s subject, reopened bool) State {
	off := s.At.Offset
	switch {
	case s.pushed == 0:
		return ""
	case retains(p, off) && p.Reservations().Next(g.Name, off) != off:
		return Skipped
	case r.IsFromFormat6(s.pushed):
		return r.inferFormat6(g, p, s, reopened)
	}
	isBeforeStart := s.pushed < max(g.SeedFor(p), r.LastChange(g)) || r.HasLeapt(g)
	if isBeforeStart && r.KeepsAllSince(g, max(g.Created, s.pushed)) { // so it has never been pending
		return Skipped
	}
	return ""
}

// letterOf returns a group's newest dead letter of a message, or nil.
func (r *reader) letterOf(g *state.Group, p *state.Partition, s subject) *state.DeadLetter {
	homes := []*state.Partition{p}
	if p == nil {
		homes = r.homes(s.Home, s.ID)
	}
	for _, home := range slices.Backward(homes) {
		for _, letter := range slices.Backward(r.lettersOf(g, home, s.ID)) {
			if r.isLetterOf(g, home, letter, s.Job) {
				return letter
			}
		}
	}
	return nil
}

// isLetterOf reports whether a dead letter with the id of a job is its own, and not that of another with that id.
func (r *reader) isLetterOf(g *state.Group, home *state.Partition, letter *state.DeadLetter, job outcome.Job) bool {
	if letter.Offset != queend.NoOffset {
		return outcome.JobAt(home, letter.Offset, job.ID).At == job.At
	}
	apart := outcome.Job{Home: job.Home, ID: job.ID, At: outcome.Apart(serialOf(letter))}
	if job.At == outcome.Nowhere {
		return r.Ending(g, apart, 0).Kind == 0
	}
	return job.At == apart.At
}

func (r *reader) addLetter(v *status, letter *state.DeadLetter) {
	d, _, found, ready := r.svc.deadLetters.Read(r.Messages, letter)
	if !r.Needs(ready) || !found {
		return
	}
	v.DeadLetter, v.letterGroup, v.Attempts, v.Failures = letter.ID, letter.Group, d.Attempts, d.RetryCount
	v.Error, v.LastError, v.CreatedAt = d.Error, d.LastError, d.EnqueuedAt
	isAllThatIsLeft := v.ending.StoredAt == 0 && len(d.Error) <= maxErrorBytes
	if isAllThatIsLeft && r.svc.engine.Keys.DecryptText(d.Error) == deadletter.Expired && r.mayHaveExpired(v, letter) {
		v.State = Expired
	}
	if r.payloads {
		v.Payload, v.headers = d.Payload, d.Headers
	}
}

// mayHaveExpired tells the dead letter of an expired job from one whose worker has sent the same error.
func (r *reader) mayHaveExpired(v *status, letter *state.DeadLetter) bool {
	if v.Offset == queend.NoOffset {
		return letter.Queue.Options.FileExpired
	}
	m, found := r.message(r.State.Partitions.Peek(v.subject.At.Partition), v.Offset)
	latest := letter.FailedAt
	if found && !r.originOf(v.subject.At).IsZero() { // an import gives a message that has expired another second
		latest += state.Second
	}
	return found && state.Expiry(&m) <= latest
}

// statusOfTimer returns the state of a job that is not a message yet.
func (r *reader) statusOfTimer(g *state.Group, t *state.ScheduledJob) status {
	ref := Ref{state.JobHome(t.Message.Partition), t.JobID()}
	v := status{group: g, timer: t, Job: Job{
		Ref: ref, Current: ref, Group: g.Name, State: Scheduled, Offset: queend.NoOffset, Timer: t.Name,
		Error: t.LastError, CreatedAt: t.Created, NextAttemptAt: t.FiresAt(r.State.Clock.Offset()),
		UnknownGroup: isUnknown(g),
	}}
	if t.Wakes {
		v.State, v.Timer = Suspended, ""
	}
	if r.payloads {
		v.Payload, v.headers = timer.PayloadOf(&t.Message), t.Message.Headers
	}
	if cancel, found := r.State.JobAnnotation(timerCancelKey(g, t)); found && t.Message.IsCancelledBy(&cancel) {
		v.State, v.NextAttemptAt, v.EndedAt = Cancelled, 0, cancel.Time
	}
	return v
}

func timerCancelKey(g *state.Group, t *state.ScheduledJob) state.AnnotationKey {
	return state.AnnotationKey{Kind: state.TimerCancellation, Queue: g.Queue.ID, Timer: t.Name, Group: g.Name}
}
