package job

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/internal/timer"
)

// subject is the message that a verdict is about. It may have been removed.
type subject struct {
	outcome.Job
	pushed int64 // 0 if its id is gone too
}

func retains(p *state.Partition, off queend.Offset) bool {
	return p != nil && p.Start <= off && off < p.End
}

// subjectOf returns the subject for a job whose address is known.
func (r *reader) subjectOf(job outcome.Job) subject {
	s := subject{Job: job}
	p, off := r.State.Partitions.Peek(job.At.Partition), job.At.Offset
	if retains(p, off) || hasTimeOf(p, off) {
		var ready bool
		s.pushed, ready = r.Lookup.TimeAt(p, off)
		r.Needs(ready)
	}
	return s
}

// hasTimeOf reports whether the time of a removed message can still be read. Its id may outlast that, because the runs
// before offloaded ones are out of reach.
func hasTimeOf(p *state.Partition, off queend.Offset) bool {
	if p == nil || off < p.LocalIDs() || off >= p.End {
		return false
	}
	runs := p.Stored()
	i := runs.At(off)
	if i == runs.Len() {
		return off >= p.TailFrom()
	}
	return runs.Get(i).First <= off
}

// subjectAt returns the subject for a retained message.
func (r *reader) subjectAt(p *state.Partition, off queend.Offset) subject {
	txn, ready := r.Lookup.TxnAt(p, off)
	r.Needs(ready)
	return r.subjectOf(outcome.JobAt(p, off, txn))
}

// find returns the verdict on the job with an id. If several have had it, that is an unfinished message, or else the
// next timer, or else the last to be pushed.
func (r *reader) find(g *state.Group, ref *Ref) (v verdict) {
	name := cmp.Or(ref.Partition, state.DefaultPartition)
	wanted := outcome.Job{Home: state.JobHome(name), ID: ref.ID}
	homes := r.homes(name, ref.ID)
	s, found := r.newestMessage(homes, wanted, false)
	if found {
		v = r.follow(g, s)
	}
	unfinished := found && !v.State.Final()
	if !r.Ready || unfinished {
		return v
	}
	if timers := r.timersOf(wanted); len(timers) > 0 {
		return r.judgeTimer(g, &timers[0])
	}
	if found && r.Ready && r.endedAsTimer(g, wanted, s.pushed) {
		wanted.At = outcome.Nowhere
		return r.follow(g, r.subjectOf(wanted))
	}
	if found || !r.Ready {
		return v
	}
	s, found = r.removedMessage(g, homes, wanted)
	if !found && r.Ready {
		s, found = r.newestMessage(homes, wanted, true)
	}
	if found {
		return r.follow(g, s)
	}
	return verdict{Job: Job{Ref: Ref{name, ref.ID}, Group: g.Name, Offset: queend.NoOffset}}
}

// endedAsTimer reports whether the last job with an id has ended after a time without having become a message.
func (r *reader) endedAsTimer(g *state.Group, wanted outcome.Job, after int64) bool {
	last := r.Newest(g, wanted, after)
	return last.At == outcome.Nowhere && last.Time > after
}

func (r *reader) homes(name string, txn []byte) []*state.Partition {
	if r.queue == nil {
		return nil
	}
	return r.svc.producer.Homes(r.queue, name, txn)
}

// newestMessage searches the ids that this node has, or else those that only the bucket has.
func (r *reader) newestMessage(homes []*state.Partition, wanted outcome.Job, cold bool) (newest subject, found bool) {
	for _, p := range homes {
		lo, hi := p.LocalIDs(), p.End-1
		if cold {
			lo, hi = p.Start, lo-1
		}
		m, ready := r.Lookup.FindLast(p, wanted.ID, r.Now, lo, hi)
		if !r.Needs(ready) || !m.Found {
			continue
		}
		if s := r.subjectOf(outcome.JobAt(p, m.Offset, wanted.ID)); s.pushed >= newest.pushed {
			newest, found = s, true
		}
	}
	return newest, found && r.Ready
}

func (r *reader) timersOf(wanted outcome.Job) []timer.Job {
	timers, indexed, ready := r.svc.timers.OfJob(r.Messages, r.queueKey(), wanted.Home, wanted.ID)
	r.unindexed = r.unindexed || !indexed
	r.Needs(indexed && ready)
	return timers
}

// removedMessage finds a job of which only an outcome or a dead letter is left.
func (r *reader) removedMessage(g *state.Group, homes []*state.Partition, wanted outcome.Job) (s subject, found bool) {
	if r.queue == nil {
		return s, false
	}
	last := r.Newest(g, wanted, 0)
	if last.Kind == outcome.Unknown {
		last.At = outcome.Nowhere
	}
	for _, p := range homes {
		for _, letter := range r.lettersOf(g, p, wanted.ID) {
			if letter.FailedAt > last.Time {
				last = outcome.Entry{Time: letter.FailedAt, Job: outcome.JobAt(p, letter.Offset, wanted.ID)}
			}
		}
	}
	wanted.At = last.At
	return r.subjectOf(wanted), last.Time != 0
}

// lettersOf returns the dead letters with an id that concern a group, the oldest first.
func (r *reader) lettersOf(g *state.Group, p *state.Partition, txn []byte) []*state.DeadLetter {
	letters, ready := r.svc.deadLetters.At(r.Lookup, p, txn)
	r.Needs(ready)
	return slices.DeleteFunc(letters, func(l *state.DeadLetter) bool { return !concerns(l, g) })
}

// concerns reports whether a dead letter is that of a group or of a timer.
func concerns(l *state.DeadLetter, g *state.Group) bool {
	return l.Group == g.Name || l.Group == timer.DeadLetterGroup
}
