package outcome

import (
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// The history of a job is an entry for each attempt that has not completed it, and those of its log (J10).

// MaxAttempts is how many attempts a history shows.
const MaxAttempts = 10

// KeepsAttempts reports whether a queue records the attempts of its jobs now. No job waits for room for its history.
func KeepsAttempts(e *engine.Engine, q *state.Queue) bool {
	return q.Options.Parallel && e.IsUpgraded() && !e.Disk.IsFull()
}

// AttemptOf returns the entry for the last delivery of a job, which is Failed, Postponed or Lost.
func AttemptOf(kind Kind, p *state.Partition, off queend.Offset, job *state.JobState, storedError string) Entry {
	x := Ended(kind, p, off, nil, job)
	x.Error = storedError
	if kind == Lost {
		x.Time = job.Until
	}
	return x
}

// addInterrupted adds the last delivery of a message that is being passed, unless an ack has ended that delivery.
func (w Writer) addInterrupted(p *state.Partition, cur *state.Cursor, off queend.Offset) {
	job := cur.Standing(off, off <= cur.Committed+1, &p.Queue.Options)
	if job.Unacked && KeepsAttempts(w.engine, p.Queue) {
		job.Until = min(job.Until, w.rec.Timestamp)
		w.Add(AttemptOf(Lost, p, off, &job, ""))
	}
}

// Attempts returns a group's last attempts at a message, the newest first.
func (r *Reader) Attempts(g *state.Group, job Job) (all []Entry) {
	for x := range r.each(Partition(r.State, g, Failed), historyKey(job), 0) {
		if x.Group == g.ID {
			all = append(all, *x)
		}
		if len(all) == MaxAttempts {
			break
		}
	}
	return all
}

// LastLogged returns a group's newest entry in the log of a message. Its Kind is 0 if there is none.
func (r *Reader) LastLogged(g *state.Group, at state.Address) Entry {
	return r.last(Partition(r.State, g, Logged), addressKey(at), 0, func(*Entry) bool { return true })
}

// Log returns a group's last entries in the log of a message, the oldest first. It finds all before it reads any, so
// that one round notes the reads.
func (r *Reader) Log(g *state.Group, job Job) (all []Entry) {
	p := Partition(r.State, g, Logged)
	var offsets []queend.Offset
	for off := range r.offsets(p, historyKey(job), 0) {
		offsets = append(offsets, off)
	}
	for _, off := range slices.Backward(offsets) {
		if x := r.At(p, off); x.Kind == Logged && x.Group == g.ID {
			all = append(all, x)
		}
	}
	return all
}

// historyKey is the address of a message, or the id of a job that was imported without one.
func historyKey(job Job) []byte { return new(Entry{Kind: Failed, Job: job}).key(format7Entry) }
