package job

import (
	"cmp"
	"slices"
	"strings"

	"queend"
	"queend/internal/job/journal"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// runOf returns the run of the job of a status, while that is in memory.
func (r *reader) runOf(v *status) (run state.Run, found bool) {
	switch {
	case r.queue == nil:
		return run, false
	case !v.DeadLetter.IsZero():
		run, found = r.State.RunOfLetter(r.State.DeadLetters[v.DeadLetter])
	case v.timer == nil:
		run, found = r.State.RunAt(r.queue, v.subject.At)
	default:
		run, found = r.State.RunOfTimer(v.timer.Key)
		found = found && run.QueueID == r.queue.ID && run.TxnID == string(v.timer.JobID())
	}
	return run, found
}

// newRun returns a run for a job of a queue, which must be able to have one (WF1).
func (r *reader) newRun(q *state.Queue, job outcome.Job) (state.Run, error) {
	if err := r.checkRuns(r.scope.Queue, q); err != nil {
		return state.Run{}, err
	}
	e := r.svc.engine
	key := state.RunKey{Tenant: q.Tenant, Queue: q.Name, ID: e.MintID(e.NextTimestamp())}
	run := state.Run{RunKey: key, QueueID: q.ID, At: job.At, Home: job.Home, TxnID: string(job.ID)}
	return run, e.Memory.CheckReserve(q.Name)
}

// checkRuns refuses a queue whose jobs cannot begin to be runs. It is nil if no queue has that name.
func (r *reader) checkRuns(name string, q *state.Queue) error {
	if err := r.checkJobQueue(name, q); err != nil {
		return err
	}
	if len(q.Groups) > 1 && len(slices.Collect(q.ActiveGroups)) > 1 {
		return badRequest("steps and children need a queue with one consumer group, but %.200q has several", name)
	}
	return nil
}

// checkJobQueue refuses one that can have no runs at all.
func (r *reader) checkJobQueue(name string, q *state.Queue) error {
	switch {
	case !r.svc.engine.IsUpgraded():
		return badRequest(`steps need the latest cluster version; run "queend cluster upgrade"`)
	case q == nil || !q.Options.Parallel:
		return badRequest(`steps and children need a queue with the delivery "parallel", which %.200q is not`, name)
	case name == "" || strings.Contains(name, "\x00"):
		return badRequest("steps and children need the name of a queue, without NUL")
	}
	return nil
}

var errOrdered = badRequest("steps do not work in an ordered partition, whose order a suspension would break")

// heldRun returns the run of a job that a worker holds, or a new one. Either belongs to the group of that worker.
// It sets held.earlier.
func (r *reader) heldRun(held *heldJob) (run state.Run, err error) {
	p, g := held.Partition, held.Group
	if !p.HoldsJobs() || !p.Cursors.Find(g.ID).Parallel(p) {
		return run, errOrdered
	}
	run, found := r.State.RunAt(p.Queue, state.Address{Partition: p.ID, Offset: held.offset})
	if !found {
		run, err = r.newRun(p.Queue, held.job())
	}
	if owner := cmp.Or(r.State.OwnerOf(&run), g); owner != g {
		return run, badRequest("the steps of the job belong to the consumer group %q", owner.Name)
	}
	if run.Group == 0 && err == nil {
		held.earlier = r.earlierMessages(g, held.job())
	}
	run.Group = g.ID
	return run, err
}

// earlierMessages returns those that a job has had before its replays. The record that begins its run must supersede
// them (WF5).
func (r *reader) earlierMessages(g *state.Group, job outcome.Job) (messages []state.Address) {
	all := r.Replays(g, r.First(g, job))
	own := slices.IndexFunc(all, job.IsAt)
	if !r.Ready || own < 0 { // its link has expired, and those that are left may lead to later messages
		return nil
	}
	for _, earlier := range all[:own] {
		if earlier.At.Offset != queend.NoOffset {
			messages = append(messages, earlier.At)
		}
	}
	return messages
}

// appendTo adds entries to a journal of a run, whose queue must exist. The caller then stores the run. After an error
// the record must not be committed.
func (r *reader) appendTo(
	rec *state.Record, run *state.Run, j *state.Journal, moved bool, entries ...journal.Entry,
) error {
	q := r.State.Queues[run.QueueID]
	w := outcome.For(r.svc.engine, rec, outcome.AllGroups(q))
	var partition string
	if j.Length == 0 {
		partition = outcome.JournalPartition(rec.Timestamp, moved)
	}
	for len(entries) > 0 {
		chunk, n := journal.Encode(entries)
		stored, _, refusal := r.svc.producer.ProtectValue(q.Options.EncryptionEnabled || run.Confidential, chunk, nil)
		if refusal != "" {
			return badRequest("%s", refusal)
		}
		w.AddChunk(run, j, partition, stored)
		journal.Count(j, entries[:n])
		entries = entries[n:]
	}
	return nil
}

// wake makes the timer of a suspended job due. That reads nothing, and the firing then pushes the job once (T6).
func (r *reader) wake(rec *state.Record, run *state.Run) {
	if !run.Scheduled {
		return
	}
	if t, pending := r.State.Timers.Get(run.TimerKey()); pending && t.Wakes && t.Due > rec.Timestamp {
		t.Due, t.Named = rec.Timestamp, false
		rec.Add(&state.TimerSet{Timer: t})
	}
}

// statusOfRun returns the state of the job of a run, and makes its queue the scope. That of a timer lacks what only the
// body has.
func (r *reader) statusOfRun(run *state.Run) (v status) {
	r.queue, r.scope = r.State.Queues[run.QueueID], Scope{Tenant: run.Tenant, Queue: run.Queue}
	job := outcome.JobOf(run)
	if r.queue == nil || run.Scheduled {
		return r.statusWithoutMessage(run, Ref{job.Home, job.ID})
	}
	if owner := r.State.OwnerOf(run); owner != nil {
		r.scope.Group = owner.Name
	}
	s := r.subjectOf(job)
	for _, g := range r.groups() { // several only if a group has come since the push of a child
		other := r.statusOf(g, s)
		if other.State.Final() && other.State != Skipped {
			return other
		}
		if !v.State.unfinished() {
			v = other
		}
	}
	if v.State == "" || v.State == continued {
		v.Ref, v.State = Ref{job.Home, job.ID}, Done
	}
	return v
}

// statusWithoutMessage is statusOfRun for a timer, or for a job whose queue is deleted. A firing moves the run in its
// own record, so a timer that is missing has been removed.
func (r *reader) statusWithoutMessage(run *state.Run, ref Ref) status {
	v := status{Job: Job{Ref: ref, Current: ref, State: Cancelled, Offset: outcome.Nowhere.Offset}}
	if t, pending := r.State.Timers.Get(run.TimerKey()); pending && r.queue != nil {
		v.State, v.CreatedAt, v.NextAttemptAt = Scheduled, t.Created, t.FiresAt(r.State.Clock.Offset())
		if t.Wakes {
			v.State = Suspended
		}
	}
	return v
}
