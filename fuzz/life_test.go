package fuzz

import (
	"cmp"
	"fmt"
	"slices"

	"queend"
	"queend/internal/job"
	"queend/internal/state"
)

// This file is docs/rules/job-rules.md for both models. They tell it what happens to a message, and it says which
// answers a look-up may give.

const (
	scheduled job.State = "scheduled"
	waiting   job.State = "waiting"
	running   job.State = "running"
	retrying  job.State = "retrying"
	completed job.State = "completed"
	failed    job.State = "failed"
	expired   job.State = "expired"
	cancelled job.State = "cancelled"
	skipped   job.State = "skipped"
	unknown   job.State = ""
)

// archive says which records of a queue may have been removed (J2, J5).
type archive struct {
	horizon   int64 // the ends until this time
	idHorizon int64 // the ids of removed messages that were pushed until this time
}

func retentionOf(seconds int64) int64 { return cmp.Or(seconds*second, state.Day) }

// trim follows a round of retention, whose records are ahead of the clock.
func (a *archive) trim(now, seconds, idWindow int64) {
	a.horizon = max(a.horizon, now-retentionOf(seconds)+millisecond)
	a.idHorizon = max(a.idHorizon, now-idWindow+millisecond)
}

// ending is how a group has passed a message.
type ending struct {
	state      job.State
	at         int64
	hasOwn     bool // it has an entry of its own, which outlasts the id of its message
	result     string
	cause      string // of a removal
	isReplayed bool   // a dead letter of the message has been replayed since
}

// life is the history of one message for the groups with one name.
type life struct {
	facts func() facts

	end       ending // the last; it does not count while the message is pending again
	delivered bool
	attempts  []*attempt

	progress   string
	reporter   queend.ID // the lease
	reportedAt int64
	erasedAt   int64 // its values until then go with the scrub
	reopened   bool

	first, replay *life // before its first replay, and after its last
	replayedAt    int64
	isOrphan      bool // the links to it belong to a group that was deleted
	mayBeUnlinked bool // the retention of that replay has been over
}

// facts are what a model knows of a message now.
type facts struct {
	archive
	partition   string
	offset      queend.Offset
	pushed      int64
	registered  int64 // when its group was
	oldUntil    int64 // the retention of the ends until then is over
	cancelledAt int64
	mayGoOn     bool        // in spite of that cancel, which is that of a replacement
	isReplaced  bool        // so it has no name, which could hide an earlier job
	lease       queend.ID   // that holds it
	stages      []job.State // if it is pending
	filedAs     job.State   // if it has a dead letter
	removed     bool
	hasExpired  bool

	isCancelledForAll bool // when it was removed from a queue without an active group
}

func stateOfLetter(text string) job.State {
	if text == "expired" {
		return expired
	}
	return failed
}

// pass ends a message that has no entry of its own, unless it is cancelled (J6).
func (l *life) pass(at int64, state job.State, cause string) {
	if l.facts().cancelledAt != 0 {
		l.finish(at, cancelled)
		return
	}
	l.end = ending{state: state, at: at, cause: cause}
}

// finish ends a message with an entry of its own.
func (l *life) finish(at int64, state job.State) {
	l.end = ending{state: state, at: at, hasOwn: true}
}

func (l *life) complete(at int64, result string) {
	l.end = ending{state: completed, at: at, hasOwn: result != "", result: result}
	l.endAttempt("completed", "", at)
}

// redact follows the end of an erasure (OS42).
func (l *life) redact(until int64) {
	if l.end.at <= until {
		l.end.result = ""
	}
	if l.reportedAt <= until {
		l.progress = ""
	}
	for _, a := range l.attempts {
		if a.startedAt <= until {
			a.isErased, a.log = true, nil
		}
	}
}

// reopen follows a seek that makes the message pending, or leaves it so.
func (l *life) reopen() { l.delivered, l.reopened = false, true }

// forget follows the deletion of the group.
func (l *life) forget() {
	l.reopen()
	l.end, l.replay, l.attempts, l.isOrphan = ending{}, nil, nil, true
}

// link follows the replay of a dead letter into its own queue.
func (l *life) link(to *life, now int64) {
	to.first = cmp.Or(l.first, l)
	to.first.replay, to.first.replayedAt, to.first.mayBeUnlinked = to, now, l != to.first && to.first.mayBeUnlinked
	l.replay, l.replayedAt = to, now
	l.end.isReplayed, to.first.end.isReplayed = true, true
}

// sharesCancel reports whether a cancel of the job at one message also holds for another (J6).
func (l *life) sharesCancel(other *life) bool {
	first := cmp.Or(l.first, l)
	isLinked := other.first == first && !other.isOrphan
	isSameJob := other == first || isLinked
	return other != l && isSameJob
}

// answer is a state that a look-up may give, with the message that it is about, if any.
type answer struct {
	state job.State
	of    *life
}

func (a answer) String() string {
	if a.of == nil {
		return fmt.Sprintf("%q", a.state)
	}
	f := a.of.facts()
	return fmt.Sprintf("%q of %s:%d", a.state, f.partition, f.offset)
}

func (a answer) isOver() bool { return a.state == unknown || a.state.Final() }

func (l *life) answers() (all []answer) {
	f := l.facts()
	if l.replay != nil {
		wasNeedless := l.mayBeUnlinked || l.replay.mayBeForgotten()
		l.mayBeUnlinked = l.replayedAt <= f.horizon && wasNeedless
	}
	switch {
	case len(f.stages) > 0:
	case l.end.isReplayed && l.mayBeUnlinked:
		return append(l.replay.answers(), answer{cmp.Or(f.filedAs, unknown), l})
	case l.end.isReplayed:
		return l.replay.answers()
	case l.replay != nil && l.end.at <= f.horizon: // it has run again after a seek, and the link outlasts that end
		all = l.replay.answers()
	}
	for _, state := range l.states(&f) {
		all = append(all, answer{state, l})
	}
	return all
}

// states returns the true state of a message, and then what is left of it once its retention is over (J2).
func (l *life) states(f *facts) []job.State {
	switch isPending := len(f.stages) > 0; {
	case !f.lease.IsZero() && f.removed && f.pushed <= f.idHorizon:
		return []job.State{running, unknown}
	case !f.lease.IsZero():
		return []job.State{running}
	case isPending && f.cancelledAt != 0:
		return []job.State{cancelled}
	case isPending && f.hasExpired:
		return []job.State{expired}
	case isPending:
		return f.stages
	case l.end.state == "" && f.filedAs != "": // by a group with the same name
		return []job.State{f.filedAs}
	case l.end.state == "" && f.isCancelledForAll:
		return []job.State{cancelled, unknown}
	case l.end.state == "" && f.removed: // it has never been a job of the group
		return []job.State{skipped, unknown}
	}
	end := cmp.Or(l.end, ending{state: skipped, at: max(f.pushed, f.registered)}) // by its start, or a reservation
	isNameless := f.removed && !end.hasOwn && f.pushed <= f.idHorizon
	isOverdue := l.end.state == "" && end.at <= f.oldUntil // it has no record that could outlast its retention
	if end.at <= f.horizon || isNameless || isOverdue {
		return []job.State{end.state, cmp.Or(f.filedAs, unknown)}
	}
	return []job.State{end.state}
}

// holder is a job that has taken an id: by its push, by a replay, or by the cancel of its timer.
type holder struct {
	*life
	tookAt int64
}

// cancelledTimer returns the life of a job that has never been a message.
func cancelledTimer(at int64, a *archive) *life {
	l := &life{facts: func() facts { return facts{archive: *a, removed: true, offset: queend.NoOffset} }}
	l.finish(at, cancelled)
	return l
}

// named returns the answers for an id (J1), given its holders in the order of their pushes, and its next timers. Only
// a job queue notes when an id passes from a job that may yet end to another.
func named(holders []holder, timers []answer, isJobQueue bool) (all []answer) {
	if len(holders) == 0 && len(timers) == 0 {
		return []answer{{state: unknown}}
	}
	last := 0
	for i, h := range holders {
		if h.tookAt >= holders[last].tookAt {
			last = i
		}
		all = append(all, slices.DeleteFunc(h.answers(), answer.isOver)...)
	}
	isUnfinished := func(h holder) bool { return !slices.ContainsFunc(h.answers(), answer.isOver) }
	messages := those(holders, func(h holder) bool { return h.facts().offset != queend.NoOffset })
	switch {
	case len(messages) > 0 && slices.ContainsFunc([]holder{messages[len(messages)-1], holders[last]}, isUnfinished):
		return all
	case len(timers) > 0:
		return append(all, timers...)
	}
	h := holders[last]
	all = append(all, those(h.answers(), answer.isOver)...)
	if !h.mayBeForgotten() && !h.facts().isReplaced {
		return all
	}
	earlier := those(holders, func(other holder) bool {
		isUnnoticed := other.reopened || !isJobQueue
		endsUnnoticed := other.end.at >= h.tookAt && isUnnoticed
		mayShow := h.tookAt <= h.facts().horizon || endsUnnoticed
		return other != h && mayShow
	})
	others := named(earlier, nil, isJobQueue)
	if !h.mayBeForgotten() { // the id may pass over a replaced version only to a job that is known
		others = those(others, func(a answer) bool { return a.state != unknown })
	}
	return append(all, others...)
}

// mayBeForgotten reports whether the retention of a job is over, so that at most its dead letter is left.
func (l *life) mayBeForgotten() bool {
	f := l.facts()
	isOnlyFiled := f.filedAs != "" && l.end.at <= f.horizon
	return isOnlyFiled || slices.ContainsFunc(l.answers(), func(a answer) bool { return a.state == unknown })
}

// choose returns the answer that a look-up has given.
func choose(all []answer, got *job.Job) (answer, error) {
	err := fmt.Errorf("J1: it is %q at %s:%d, want one of %v", got.State, got.Current.Partition, got.Offset, all)
	for _, a := range all {
		if a.state != got.State {
			continue
		}
		if a.of == nil || a.state == unknown {
			return a, nil
		}
		f := a.of.facts()
		isThere := got.Offset == f.offset && got.Current.Partition == f.partition
		if f.removed {
			isThere = got.Offset == queend.NoOffset
		}
		if isThere {
			err = a.of.verifyValues(&f, got)
		}
		if err == nil {
			return a, nil
		}
	}
	return answer{}, err
}

// verifyValues checks J4 and J5.
func (l *life) verifyValues(f *facts, got *job.Job) error {
	results, progress := []string{l.end.result}, []string{l.progress}
	switch {
	case got.State != completed:
		results = []string{""}
	case l.end.at <= l.erasedAt:
		results = append(results, "")
	}
	mayBeLost := l.reopened || f.removed || max(l.reportedAt, l.end.at) <= f.horizon
	switch {
	case got.State == running && f.lease != l.reporter:
		progress = []string{""}
	case got.State == running:
	case mayBeLost:
		progress = append(progress, "")
	}
	switch wantsCancel := got.State == running && f.cancelledAt != 0 && !f.mayGoOn; {
	case !slices.Contains(results, string(got.Result)):
		return fmt.Errorf("J4: the result is %q, want one of %q", got.Result, results)
	case !slices.Contains(progress, string(got.Progress)):
		return fmt.Errorf("J4: the progress is %q, want one of %q", got.Progress, progress)
	case got.State == skipped && l.end.state == skipped && got.Error != l.end.cause:
		return fmt.Errorf("J2: it is skipped with the error %q, want %q", got.Error, l.end.cause)
	case got.CancelRequested != wantsCancel:
		return fmt.Errorf("J6: cancelRequested is %t", got.CancelRequested)
	}
	return nil
}
