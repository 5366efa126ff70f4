package fuzz

import (
	"fmt"
	"slices"

	"queend/internal/job"
)

// This file is J10: what the history of a job must show of its attempts.

const shownAttempts = 10

// attempt is one delivery of a job of a job queue.
type attempt struct {
	of               *life
	number           int64
	startedAt        int64
	outcome          job.AttemptOutcome // "" until an ack ends it
	endedAt          int64
	text             string
	log              []job.LogLine
	logBytes         int
	isVoid, isErased bool // see life.interrupt and life.redact
}

func (l *life) start(number, now int64) {
	l.endAttempt("lost", "", now)
	l.attempts = append(l.attempts, &attempt{of: l, number: number, startedAt: now})
}

// endAttempt ends the last attempt, unless it is over.
func (l *life) endAttempt(outcome job.AttemptOutcome, text string, now int64) {
	if a := l.lastAttempt(); a != nil && a.outcome == "" {
		a.outcome, a.text, a.endedAt = outcome, text, now
	}
}

func (l *life) lastAttempt() *attempt {
	if len(l.attempts) == 0 {
		return nil
	}
	return l.attempts[len(l.attempts)-1]
}

// interrupt follows a seek or a removal, which forget an attempt that has no entry yet, except for its log.
func (l *life) interrupt() {
	if a := l.lastAttempt(); a != nil && !a.hasEntry() {
		a.isVoid = true
	}
}

// hasEntry reports whether an ack has recorded the attempt by itself, and not as the end of its job.
func (a *attempt) hasEntry() bool { return a.outcome != "" && a.outcome != "completed" }

// addLog returns how many of some lines the running attempt has room for.
func (a *attempt) addLog(lines []string, now int64) (stored int) {
	const limit, perRequest, perLine = 64 << 10, 256, 8
	for used := a.logBytes + perRequest; stored < len(lines); stored++ {
		used += len(lines[stored]) + perLine
		if used > limit {
			break
		}
		a.log, a.logBytes = append(a.log, job.LogLine{Time: now, Text: lines[stored]}), used
	}
	return stored
}

// verifyHistory compares a history with the attempts at all messages of its job, the oldest first.
func verifyHistory(got []job.Attempt, all []*attempt, shown *life) error {
	if len(got) > shownAttempts {
		return fmt.Errorf("J10: it has %d attempts", len(got))
	}
	sameStart := func(a, b *attempt) bool { return a.startedAt == b.startedAt }
	if len(slices.CompactFunc(slices.Clone(all), sameStart)) < len(all) {
		return nil // after a seek, one pop has had two messages of the job
	}
	for i, a := range slices.Backward(all) {
		f, last := a.of.facts(), len(got)-1
		// Only a seek or a new group can make a job run at a message besides the one that is shown.
		mayBeHidden := a.of.reopened || shown.reopened || !a.hasEntry()
		isElsewhere := a.of != shown && mayBeHidden
		isOptional := a.isVoid || a.startedAt <= f.horizon || isElsewhere
		switch isShown := last >= 0 && near(got[last].StartedAt, a.startedAt) && got[last].StartedAt >= a.startedAt; {
		case isShown:
			if err := a.verify(&got[last], &f, isOptional); err != nil {
				return err
			}
			got = got[:last]
		case !isOptional && len(all)-i <= shownAttempts:
			return fmt.Errorf("J10: %+v is missing in %+v", *a, got)
		}
	}
	if len(got) > 0 {
		return fmt.Errorf("J10: it has never had the attempts %+v", got)
	}
	return nil
}

func (a *attempt) verify(got *job.Attempt, f *facts, isOptional bool) error {
	want := a.outcome
	switch {
	case want != "":
	case f.lease.IsZero():
		want = "lost"
	default:
		want = "running"
	}
	isOnlyLog := isOptional && got.Outcome == "" && a.logBytes > 0
	isRedacted := got.Error == "" && a.startedAt <= a.of.erasedAt
	isIntact := got.Error == a.text && !a.isErased
	hasText := isIntact || isRedacted
	isWhole := got.Outcome == want && hasText
	isRight := isWhole || isOnlyLog
	if got.Number != a.number || !isRight {
		return fmt.Errorf("J10: the attempt %+v must be %s: %+v", *got, want, *a)
	}
	kept := those(a.log, func(l job.LogLine) bool { return l.Time > max(f.horizon, a.of.erasedAt) })
	sameText := func(a, b job.LogLine) bool { return a.Text == b.Text }
	if len(got.Log) < len(kept) || !slices.EqualFunc(got.Log, a.log[max(len(a.log)-len(got.Log), 0):], sameText) {
		return fmt.Errorf("J10: attempt %d has %d lines of its %d, or others", a.number, len(got.Log), len(a.log))
	}
	return nil
}
