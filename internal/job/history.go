package job

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"queend/internal/job/outcome"
	"queend/internal/state"
)

// Attempt is one delivery of a job (J10). Times are as in Job.
type Attempt struct {
	Number             int64
	Outcome            AttemptOutcome // "" if only its log is known
	StartedAt, EndedAt int64
	Worker, Error      string
	Log                []LogLine
}

// AttemptOutcome is how an Attempt has ended.
type AttemptOutcome string

// attemptOutcomes has the outcome for each kind of entry. An attempt that goes on is a Progress.
var attemptOutcomes = map[outcome.Kind]AttemptOutcome{
	outcome.Progress: "running", outcome.Completed: "completed", outcome.Failed: "failed",
	outcome.Postponed: "postponed", outcome.Lost: "lost",
}

// LogLine is a line of the log of an Attempt.
type LogLine struct {
	Time int64
	Text string
}

// addHistory reads the entries about the attempts of a job, at all its messages.
func (r *reader) addHistory(v *status) {
	if !r.Ready {
		return
	}
	if v.timer != nil {
		if run, found := r.runOf(v); found && v.timer.Wakes {
			v.history = r.historyUpTo(v.group, outcome.Job{At: run.At})
		}
		return
	}
	replays := r.Replays(v.group, r.firstOf(v.group, v.subject.Job))
	isSubject := func(job outcome.Job) bool { return v.subject.IsAt(r.restoredCopy(job)) }
	if !slices.ContainsFunc(replays, isSubject) { // its link is void
		replays = append(replays, v.subject.Job)
	}
	for _, job := range replays[max(len(replays)-outcome.MaxAttempts, 0):] {
		job = r.restoredCopy(job)
		for _, one := range append(r.Originals(v.group.Queue, job), job) {
			v.history = append(v.history, r.historyUpTo(v.group, one)...)
		}
	}
	last := outcome.Entry{Started: v.StartedAt, Attempts: v.Attempts, Worker: v.Worker}
	switch {
	case v.State == Running:
		last.Kind = outcome.Progress
	case v.State == Completed && v.StartedAt != 0:
		last.Kind, last.Time = outcome.Completed, v.EndedAt
	case v.lostAt != 0: // the next claim records that
		last.Kind, last.Time = outcome.Lost, v.lostAt
	default:
		return
	}
	v.history = append(v.history, last)
}

// historyUpTo is historyOf for a message, and for those that its job had before it was suspended.
func (r *reader) historyUpTo(g *state.Group, job outcome.Job) (all []outcome.Entry) {
	for _, one := range append(r.BeforeSuspensions(g.Queue, job), job) {
		all = append(all, r.historyOf(g, one)...)
	}
	return all
}

// historyOf returns the entries about the attempts at one message.
func (r *reader) historyOf(g *state.Group, job outcome.Job) []outcome.Entry {
	attempts := r.Attempts(g, job)
	slices.Reverse(attempts)
	return append(attempts, r.Log(g, job)...)
}

func (v *status) historyBytes() (n int) {
	for i := range v.history {
		n += len(v.history[i].Value) + len(v.history[i].Error)
	}
	return n
}

func (r *reader) checkLogKeys(v *status) (err error) {
	for i := range v.history {
		err = cmp.Or(err, r.checkKey(v.history[i].Value))
	}
	return err
}

// presentHistory joins entries to the last attempts, the oldest first. The caller does not hold the lock.
func (r *reader) presentHistory(entries []outcome.Entry) (all []Attempt) {
	slices.SortStableFunc(entries, func(a, b outcome.Entry) int { return cmp.Compare(a.Started, b.Started) })
	keys, clock := r.svc.engine.Keys, &r.State.Clock
	for i := range entries {
		x := &entries[i]
		if i == 0 || x.Started != entries[i-1].Started {
			all = append(all, Attempt{Number: x.Attempts, StartedAt: clock.Wall(x.Started), Worker: x.Worker})
		}
		attempt := &all[len(all)-1]
		// A late ack may end an attempt that was lost, but one without a lease ends none that has failed.
		isOpen := attempt.Outcome == "" || attempt.Outcome == attemptOutcomes[outcome.Lost]
		if x.Kind != outcome.Logged && isOpen {
			attempt.Outcome, attempt.Error = attemptOutcomes[x.Kind], keys.DecryptText(x.Error)
			if x.Time != 0 {
				attempt.EndedAt = clock.Wall(x.Time)
			}
		}
		if x.Kind != outcome.Logged {
			continue
		}
		var lines []string
		plain, _ := keys.Decrypt(x.Value)
		_ = json.Unmarshal(plain, &lines) //nolint:errcheck // an erasure leaves no value
		for _, line := range lines {
			attempt.Log = append(attempt.Log, LogLine{clock.Wall(x.Time), line})
		}
	}
	return all[max(len(all)-outcome.MaxAttempts, 0):]
}

// The limits of a log (J10).
const (
	MaxLogBytes  = 64 << 10 // of one attempt
	logCallBytes = 256      // what each request counts besides its lines
	lineBytes    = 8        // and each line besides its text
)

// Log adds lines to the log of a running job, as far as that has room, and returns how many. It also reports whether
// the job is cancelled. The job is named as for its progress.
func (svc *Service) Log(ctx context.Context, held Report, lines []string) (stored int, cancelled bool, err error) {
	release, err := svc.engine.Admission.AdmitDraining(ctx, logCallBytes)
	if err != nil {
		return 0, false, err
	}
	defer release()
	cancelled, err = svc.changeHeld(ctx, &held, func(r *reader, job *heldJob) (err error) {
		stored, err = r.log(job, lines)
		return err
	})
	return stored, cancelled, err
}

func (r *reader) log(held *heldJob, lines []string) (stored int, err error) {
	p, g, e := held.Partition, held.Group, r.svc.engine
	job := p.Cursors.Find(g.ID).Standing(held.offset, false, &p.Queue.Options)
	entry := outcome.AttemptOf(outcome.Logged, p, held.offset, &job, "")
	entry.LogBytes = logCallBytes
	if last := r.LastLogged(g, state.Address{Partition: p.ID, Offset: held.offset}); last.Started == job.Claimed {
		entry.LogBytes += last.LogBytes
	}
	for ; stored < len(lines) && entry.LogBytes+int64(len(lines[stored])+lineBytes) <= MaxLogBytes; stored++ {
		entry.LogBytes += int64(len(lines[stored]) + lineBytes)
	}
	if !r.Ready || stored == 0 || !e.IsUpgraded() || e.Disk.IsFull() {
		return 0, nil
	}
	plain, err := json.Marshal(lines[:stored])
	if err != nil {
		return 0, err
	}
	var refusal string
	entry.Value, _, refusal = r.svc.producer.ProtectValue(p.Queue.Options.EncryptionEnabled, plain, nil)
	if refusal != "" {
		return 0, conflict("%s", refusal)
	}
	rec := e.Begin()
	outcome.For(e, rec, g).Add(entry)
	e.Commit(rec)
	return stored, nil
}
