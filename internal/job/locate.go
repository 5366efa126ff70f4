package job

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/internal/timer"
)

// subject is the message that a status is about. It may have been removed.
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

// hasTimeOf reports whether the time of a removed message can still be read. It stays for as long as the id.
func hasTimeOf(p *state.Partition, off queend.Offset) bool {
	if p == nil || off < p.LocalIDs() || off >= p.End {
		return false
	}
	return p.Runs().At(off) < len(p.Runs()) || off >= p.TailFrom()
}

// subjectAt returns the subject for a retained message.
func (r *reader) subjectAt(p *state.Partition, off queend.Offset) subject {
	txn, ready := r.Lookup.TxnAt(p, off)
	r.Needs(ready)
	return r.subjectOf(outcome.JobAt(p, off, txn))
}

// find returns the status of the job with an id. If several have had it, that is an unfinished message, or else the
// next timer, or else the last to take the id.
func (r *reader) find(g *state.Group, ref *Ref) (v status) {
	name := cmp.Or(ref.Partition, state.DefaultPartition)
	wanted := outcome.Job{Home: state.JobHome(name), ID: ref.ID}
	homes := r.homes(name, ref.ID)
	v, s, found := r.findMessage(g, homes, wanted, false)
	if !found && r.needsBucket(homes, wanted) {
		v, s, found = r.findMessage(g, homes, wanted, true)
	}
	if !r.Ready || v.State.unfinished() {
		return v
	}
	last, isLater := r.laterJob(g, homes, wanted, s.pushed)
	if isSame := found && last == s.At; isLater && !isSame {
		wanted.At = last
		v = r.follow(g, r.subjectOf(wanted))
	}
	if later, has := r.successorOf(homes, s); has && v.subject.At != outcome.Nowhere && !v.State.unfinished() {
		v = r.follow(g, later)
	}
	if !r.Ready || v.State.unfinished() {
		return v
	}
	if timers := r.timersOf(wanted); len(timers) > 0 {
		return r.statusOfNextTimer(g, timers)
	}
	if v.State == continued { // and its timer has been removed without a record
		v.State = Done
	}
	if v.State == "" {
		return status{Job: Job{Ref: Ref{name, ref.ID}, Group: g.Name, Offset: queend.NoOffset}}
	}
	return v
}

// statusOfNextTimer passes over the timers that are cancelled for a group, unless all are.
func (r *reader) statusOfNextTimer(g *state.Group, timers []state.ScheduledJob) status {
	for i := range timers {
		if v := r.statusOfTimer(g, &timers[i]); v.State != Cancelled {
			return v
		}
	}
	return r.statusOfTimer(g, &timers[0])
}

// needsBucket reports whether an offloaded message could be the job with an id. A finished one yields to a timer.
func (r *reader) needsBucket(homes []*state.Partition, wanted outcome.Job) bool {
	isOffloaded := func(p *state.Partition) bool { return p.Start < p.LocalIDs() }
	isPending := func(p *state.Partition) bool { return r.NextPending(p, p.Start) < p.LocalIDs() }
	if !slices.ContainsFunc(homes, isOffloaded) {
		return false
	}
	mayCount := slices.ContainsFunc(homes, isPending) || len(r.timersOf(wanted)) == 0
	return mayCount && r.Ready
}

// laterJob returns the address of the job that has taken an id since the push of its last known message. That time is 0
// if the queue has forgotten them all, so that only an outcome or a dead letter can be left.
func (r *reader) laterJob(
	g *state.Group, homes []*state.Partition, wanted outcome.Job, pushed int64,
) (at state.Address, found bool) {
	if r.queue == nil {
		return at, false
	}
	last := r.Name(r.queue, wanted.Home, wanted.ID)
	if pushed != 0 && last.Kind == outcome.Named {
		wasCompared := hasTimeOf(r.State.Partitions.Peek(last.At.Partition), last.At.Offset) // by findMessage
		if wasCompared || last.Started <= pushed {
			last = outcome.Entry{}
		}
	}
	if last.Kind == 0 || last.Kind == outcome.Named { // the link of a replay outlasts the name that came with it
		x := r.NewestByID(g, wanted.Home, wanted.ID)
		isLink := x.Kind == outcome.Replayed
		followsNamed := isLink && x.To.At.Partition == last.At.Partition && x.To.At.Offset > last.At.Offset
		takesID := isLink || pushed == 0 || x.At == outcome.Nowhere
		isAllThatIsLeft := last.Kind == 0 && takesID
		if followsNamed || isAllThatIsLeft {
			last = x
		}
	}
	taken := last.Time
	if last.Kind != outcome.Replayed { // which is stored again while its job needs it
		taken = max(taken, last.StoredAt) // an import stores a name after the messages and the dead letters
	}
	isTakenOver := last.Kind == outcome.Renamed || last.Kind == outcome.Held // although an earlier job may fail later
	for i := 0; i < len(homes) && pushed == 0 && !isTakenOver; i++ {
		for _, letter := range r.lettersOf(g, homes[i], wanted.ID) {
			hasOffset := letter.Offset != queend.NoOffset // that of a timer has none
			isEarlier := hasOffset && letter.Partition == last.At.Partition && letter.Offset < last.At.Offset
			if letter.FailedAt > taken && !isEarlier {
				taken = letter.FailedAt
				last = outcome.Entry{Job: outcome.JobAt(homes[i], letter.Offset, wanted.ID)}
			}
		}
	}
	return last.At, taken >= max(pushed, 1) && r.Ready
}

func (r *reader) homes(name string, txn []byte) []*state.Partition {
	if r.queue == nil {
		return nil
	}
	return r.svc.producer.Homes(r.queue, name, txn)
}

// findMessage returns the status of an unfinished message with an id, or else of the newest. It searches the ids that
// this node has, or else those that only the bucket has.
func (r *reader) findMessage(
	g *state.Group, homes []*state.Partition, wanted outcome.Job, cold bool,
) (v status, newest subject, found bool) {
	for _, p := range homes {
		lo, hi := p.LocalIDs(), p.End-1
		if cold {
			lo, hi = p.Start, lo-1
		}
		m, ready := r.Lookup.FindLast(p, wanted.ID, r.Now, lo, hi)
		if !r.Needs(ready) || !m.Found {
			continue
		}
		s := r.subjectOf(outcome.JobAt(p, m.Offset, wanted.ID))
		other := r.follow(g, s)
		isNewer := !found || r.isPushedAfter(s, newest)
		isFirstUnfinished := other.State.unfinished() && !v.State.unfinished()
		isNewerOfAKind := isNewer && other.State.unfinished() == v.State.unfinished()
		if isFirstUnfinished || isNewerOfAKind {
			v, newest, found = other, s, true
		}
	}
	return v, newest, found && r.Ready
}

// isPushedAfter compares two messages with one id. If an import has stored them in another order, it has given the last
// a name with the time of its push, which the name of a replay lacks.
func (r *reader) isPushedAfter(a, b subject) bool {
	name := r.Name(r.queue, a.Home, a.ID)
	namesOne := name.At == a.At || name.At == b.At
	if name.Kind == outcome.Renamed && name.Started != 0 && namesOne {
		return name.At == a.At
	}
	return a.pushed > b.pushed
}

// timersOf returns the timers of a job. Its home may be "".
func (r *reader) timersOf(wanted outcome.Job) []state.ScheduledJob {
	keys := r.unhashed[string(wanted.ID)]
	if keys == nil && r.svc.timers.HasUnhashed(r.queueKey()) {
		if r.unhashed == nil {
			r.unhashed = map[string][]string{}
		}
		r.unhashed[string(wanted.ID)], r.Ready = nil, false
	}
	return r.Scheduled(r.queueKey(), wanted.Home, wanted.ID, keys...)
}

// lettersOf returns the dead letters with an id that concern a group, the oldest first.
func (r *reader) lettersOf(g *state.Group, p *state.Partition, txn []byte) []*state.DeadLetter {
	letters, ready := r.Lookup.DeadLetters(p, txn)
	r.Needs(ready)
	return slices.DeleteFunc(letters, func(l *state.DeadLetter) bool { return !concerns(l, g) })
}

// concerns reports whether a dead letter is that of a group or of a timer.
func concerns(l *state.DeadLetter, g *state.Group) bool {
	return l.Group == g.Name || l.Group == timer.DeadLetterGroup
}
