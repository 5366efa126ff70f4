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
	done      job.State = "done"
	unknown   job.State = ""
)

var jobStates = []job.State{
	scheduled, waiting, running, retrying, completed, failed, expired, cancelled, skipped, done,
}

// archive says which records of a queue may have been removed (J2, J5).
type archive struct {
	horizon int64            // those until this time
	raised  int64            // when resultRetentionSeconds was last raised
	oldest  map[string]int64 // the first unusual outcome of each group; "" stands for all
	doubted map[string]int64 // the messages of each group that were pushed until this time may be done
}

func newArchive() *archive { return &archive{oldest: map[string]int64{}, doubted: map[string]int64{}} }

func retentionOf(seconds int64) int64 { return cmp.Or(seconds*second, state.Day) }

// trim follows a round of retention, whose records are ahead of the clock.
func (a *archive) trim(now, seconds int64) {
	a.horizon = max(a.horizon, now-retentionOf(seconds)+millisecond)
}

func (a *archive) add(group string, at int64) {
	a.oldest[group] = min(cmp.Or(a.oldest[group], at), at)
}

func (a *archive) doubt(group string, until int64) { a.doubted[group] = max(a.doubted[group], until) }

// mayBeDone reports whether J2 allows that state for a retained message without a record.
func (a *archive) mayBeDone(f *facts) bool {
	hasLost := func(group string) bool { return a.oldest[group] != 0 && a.oldest[group] <= a.horizon }
	isOld := f.pushed <= max(f.oldUntil+millisecond, a.raised)
	mayBeGone := isOld && slices.ContainsFunc([]string{f.group, ""}, hasLost)
	isAnticipated := f.isEarly && a.doubted[f.group] != 0
	return mayBeGone || f.conflates || f.pushed <= a.doubted[f.group] || isAnticipated
}

// record says what the end of a job leaves behind.
type record int

const (
	noRecord record = iota
	byOffset        // it is found only through the message's id
	byID
)

// life is the history of one message for the groups with one name.
type life struct {
	facts func() facts

	ends    []job.State // how it was passed; several if the rules leave that open
	endedAt int64
	record  record
	result  string

	delivered, reopened bool
	freedBy             int // the last command whose position has ended its lease or made it pending again

	progress   string
	reporter   queend.ID // the lease
	reportedAt int64
	erasedAt   int64 // its values until then go with the scrub

	first, replay *life // before its first replay, and after its last
	replayedAt    int64
	tangled       bool // the message has also been pending since
}

// facts are what a model knows of a message now.
type facts struct {
	*archive
	group, partition   string
	offset             queend.Offset
	pushed, expires    int64
	oldUntil           int64 // what was pushed until then is older than resultRetentionSeconds
	cancelledAt        int64
	lease              queend.ID   // that holds it
	stages             []job.State // if it is pending
	mayBePassed        bool        // although it is pending for the model
	removed, conflates bool
	unmatched, isFiled bool
	isEarly            bool // it was pushed before its group's start
	hasExpired         bool
}

func (l *life) pass(at int64, r record, ends ...job.State) {
	l.ends, l.endedAt, l.record, l.result = ends, at, r, ""
	f := l.facts()
	if r != noRecord && ends[0] != completed {
		f.add(f.group, at)
	}
}

func (l *life) complete(at int64, result string) {
	l.pass(at, noRecord, completed)
	if result != "" {
		l.record, l.result = byID, result
	}
}

// redact follows the end of an erasure (OS42).
func (l *life) redact(until int64) {
	if l.endedAt <= until {
		l.result = ""
	}
	if l.reportedAt <= until {
		l.progress = ""
	}
}

// reopen follows a seek that makes the message pending, or leaves it so.
func (l *life) reopen() {
	l.ends, l.record, l.result, l.delivered, l.reopened, l.tangled = nil, noRecord, "", false, true, true
}

// link follows the replay of a dead letter into its own queue.
func (l *life) link(to *life, now int64) {
	f := l.facts()
	f.add(f.group, now)
	to.first = cmp.Or(l.first, l)
	for _, from := range []*life{to.first, l} {
		mayBeForgotten := from != l && l.facts().pushed <= f.horizon
		from.tangled = mayBeForgotten || len(from.facts().stages) > 0
		from.replay, from.replayedAt = to, now
	}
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
	mayBePassed := len(f.stages) == 0 || f.mayBePassed
	if l.replay != nil && mayBePassed {
		all = l.replay.answers()
		isNeeded := !l.replay.reopened && l.replay.replay == nil && !all[0].state.Final() && len(all) == 1
		isKept := isNeeded || l.replayedAt > f.horizon
		if isKept && !l.tangled {
			return all
		}
		all = append(all, answer{done, l})
	}
	for _, state := range l.states(&f) {
		all = append(all, answer{state, l})
	}
	return all
}

func (l *life) states(f *facts) []job.State {
	switch {
	case !f.lease.IsZero() && f.removed: // its id may be gone too
		return []job.State{running, unknown}
	case !f.lease.IsZero():
		return []job.State{running}
	case len(f.stages) > 0:
		return l.pendingStates(f)
	}
	all := slices.Clone(l.ends)
	if len(all) == 0 && !f.removed { // by the start or the filter of the group, or by a reservation
		all = append(all, skipped)
	}
	isKept := l.record != noRecord && l.endedAt > f.horizon
	staysFiled := f.isFiled && l.record != noRecord && slices.Contains([]job.State{failed, expired}, all[0])
	if staysFiled && isKept {
		return all
	}
	if f.isFiled && !isKept { // of an earlier round
		all = append(all, l.filedAs(f)...)
	}
	switch {
	case staysFiled && l.replay == nil:
	case isKept && f.removed && l.record == byOffset:
		all = append(all, done, unknown)
	case isKept:
	case f.removed:
		all = append(all, done, unknown)
	case f.mayBeDone(f):
		all = append(all, done)
	}
	return all
}

// filedAs returns the states of a dead letter whose message has been delivered again since.
func (l *life) filedAs(f *facts) []job.State {
	if !l.reopened || f.oldest[f.group] > f.horizon {
		return nil
	}
	return []job.State{failed, expired}
}

func (l *life) pendingStates(f *facts) []job.State {
	all, since := slices.Clone(f.stages), f.pushed
	if f.cancelledAt != 0 {
		all, since = []job.State{cancelled}, f.cancelledAt
	} else if f.hasExpired {
		all, since = []job.State{expired}, f.expires
	}
	if !f.mayBePassed {
		return all
	}
	if f.unmatched {
		all = append(all, skipped)
	}
	mayBeGone := since <= f.horizon || f.unmatched
	if mayBeGone && f.mayBeDone(f) {
		all = append(all, done)
	}
	if mayBeGone && f.isFiled {
		all = append(all, l.filedAs(f)...)
	}
	return all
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
	results, progress := []string{l.result}, []string{l.progress}
	if l.endedAt <= max(f.horizon, l.erasedAt) || got.State != completed {
		results = append(results, "")
	}
	mayBeLost := l.reopened || f.removed || max(l.reportedAt, l.endedAt) <= f.horizon
	switch {
	case got.State == running && f.lease != l.reporter:
		progress = []string{""}
	case got.State == running:
	case mayBeLost:
		progress = append(progress, "")
	}
	switch wantsCancel := got.State == running && f.cancelledAt != 0; {
	case !slices.Contains(results, string(got.Result)):
		return fmt.Errorf("J4: the result is %q, want one of %q", got.Result, results)
	case !slices.Contains(progress, string(got.Progress)):
		return fmt.Errorf("J4: the progress is %q, want one of %q", got.Progress, progress)
	case got.CancelRequested != wantsCancel:
		return fmt.Errorf("J6: cancelRequested is %t", got.CancelRequested)
	}
	return nil
}
