package job

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/header"
	"queend/internal/state"
)

// A message that has come back after a purge is a copy at another offset, and still the same job. What was recorded
// before the purge stays with its originals (outcome.Reader.Originals).

// endOfOriginal returns the message of a job that has its end, and that end. own is the one of s, which only an import
// has recorded.
func (r *reader) endOfOriginal(g *state.Group, s subject, own outcome.Entry) (subject, outcome.Entry) {
	for _, job := range r.Originals(g.Queue, s.Job) {
		original := r.subjectOf(job)
		end := r.Ending(g, job, original.pushed)
		p := r.State.Partitions.Peek(job.At.Partition)
		switch {
		case end.Kind != 0 && end.Kind != outcome.Unknown, r.letterOf(g, p, original) != nil:
			return original, end
		case own.Kind == outcome.Unknown && original.pushed != 0 && original.pushed < g.SeedFor(p):
			own.Kind, own.Time = outcome.Skipped, outcome.Implied
		}
	}
	return s, own
}

// firstOf is First for a message that may be a copy.
func (r *reader) firstOf(g *state.Group, job outcome.Job) outcome.Job {
	for _, one := range slices.Backward(r.Originals(g.Queue, job)) {
		if first := r.First(g, one); !first.Is(&one) {
			return first
		}
	}
	return r.First(g, job)
}

// restoredCopy returns the copy of a purged message, or else the message itself.
func (r *reader) restoredCopy(job outcome.Job) outcome.Job {
	p := r.State.Partitions.Peek(job.At.Partition)
	if p == nil || retains(p, job.At.Offset) || !outcome.HasRestored(r.State, p.Queue) {
		return job
	}
	for last := p.End - 1; last > job.At.Offset; {
		m, ready := r.Lookup.FindLast(p, job.ID, r.Now, max(p.LocalIDs(), job.At.Offset+1), last)
		if !r.Needs(ready) || !m.Found {
			break
		}
		later := outcome.JobAt(p, m.Offset, job.ID)
		if slices.ContainsFunc(r.Originals(p.Queue, later), job.IsAt) {
			return later
		}
		last = m.Offset - 1
	}
	return job
}

// successorOf returns the job that had taken the id of a restored message before that came back. A purge removes the
// oldest messages, so any that is retained and was not restored is later.
func (r *reader) successorOf(homes []*state.Partition, s subject) (later subject, found bool) {
	if r.queue == nil || len(r.Originals(r.queue, s.Job)) == 0 {
		return later, false
	}
	for _, p := range homes {
		for first, last := max(p.LocalIDs(), p.Start), p.End-1; first <= last; {
			m, ready := r.Lookup.FindLast(p, s.ID, r.Now, first, last)
			if !r.Needs(ready) || !m.Found {
				break
			}
			other := r.subjectOf(outcome.JobAt(p, m.Offset, s.ID))
			last = m.Offset - 1
			if len(r.Originals(r.queue, other.Job)) > 0 {
				continue
			}
			if other.pushed > later.pushed {
				later, found = other, true
			}
			break
		}
	}
	return later, found
}

// originOf returns the id that a retained message had when it was first pushed, or zero if that is its own.
func (r *reader) originOf(at state.Address) queend.ID {
	m, _ := r.message(r.State.Partitions.Peek(at.Partition), at.Offset)
	_, origin := header.SplitOrigin(m.Headers)
	return origin.ID
}

// letterOfOriginal returns the dead letter of a copy, or nil. It outlives the entry that leads to the original.
func (r *reader) letterOfOriginal(g *state.Group, p *state.Partition, s subject) *state.DeadLetter {
	if !retains(p, s.At.Offset) {
		return nil
	}
	for _, letter := range slices.Backward(r.lettersOf(g, p, s.ID)) {
		d, _, found, ready := r.svc.deadLetters.Read(r.Messages, letter)
		_, origin := header.SplitOrigin(d.Headers)
		if r.Needs(ready) && found && letter.Offset < p.Start && cmp.Or(origin.ID, d.MessageID) == r.originOf(s.At) {
			return letter
		}
	}
	return nil
}
