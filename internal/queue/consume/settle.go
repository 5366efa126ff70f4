package consume

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
)

// The errors of rejected ack items (S4).
const (
	errNoConsumer    = "consumer not found"
	errBadLease      = "invalid or expired lease"
	errPassed        = "already committed: the cursor moved past this message before this ack"
	errUnresolvable  = "unresolvable: transaction not in the ack window (hash purged or never pushed); if leased, the message redelivers"
	errRejected      = "dlq rejected"
	errFlush         = "ack flush failed; lease will expire and redeliver"
	errLeaseRequired = "lease required"
	errDelayStatus   = "delayMs applies to failed and retry"
	errTooManyGaps   = "too many messages of the partition are completed out of order: complete earlier ones first"
	errDelayRange    = "delayMs must be between 0 and 7776000000 (90 days)"
)

// retriesExhausted is a dead letter's error if the request gave none.
const retriesExhausted = "Retries exhausted"

// settleItem is one ack item whose message has been looked up.
type settleItem struct {
	at      queend.Offset // meaningless if refused is set
	signal  Signal
	text    string // the error as sent
	delayMS int64  // -1: not sent
	refused string // why the item is ignored, or ""

	maxFailures int64 // see AckItem
}

// settling computes the effect of ack items on one cursor. It reads only its own fields, and never
// modifies the cursor that it was given.
type settling struct {
	cursor    *state.Cursor
	opts      *state.Options
	now       int64        // microseconds
	ownsLease bool         // the call names the live lease
	singly    bool         // an item settles its own message and no other (A19)
	items     []settleItem // in request order
	fallback  string       // first error text of the whole call (R30)
	backoff
	// countsEach means that the cursor may keep the retry counts of several messages (A14).
	countsEach bool
	// errorForm returns an error text as a cursor stores it.
	errorForm func(text string, opts *state.Options) string
	// gone holds offsets that retention has removed (R31). The caller checks those in
	// settlement.filed, and settles again if one is missing.
	gone    map[queend.Offset]bool
	scratch []verdict         // reusable memory; may be nil
	room    *state.CursorCopy // the same for the new cursor
}

// settlement is the result of settling.
type settlement struct {
	cursor    *state.Cursor // the same pointer if nothing changed
	filed     []deadletter.Failure
	results   []AckResult         // one per item
	retried   *deadletter.Failure // the message that failed and will be redelivered, or nil
	exhausted int64               // messages that were retried at least once, and have now failed for good
}

// verdict merges the items that name one offset (R22).
type verdict struct {
	at     queend.Offset
	signal Signal
	text   string // the error text, preferably of an item with that signal
	delay  int64  // longest delayMs of its failed and retry items, -1: none

	maxFailures int64 // see AckItem
}

// exhausts reports whether the verdict fails a message that has no retry left after some earlier failures.
func (v *verdict) exhausts(failures int64, o *state.Options) bool {
	return v.signal == Failed && failures+1 >= cmp.Or(v.maxFailures, o.RetryLimit+1)
}

// advance says how far the cursor moves, and what stopped it (R23, R26).
type advance struct {
	cursor    queend.Offset
	marks     *state.Marks // of the cursor afterwards
	terminal  []*verdict   // the messages that are filed or dropped, in the order of their offsets
	redeliver *verdict     // the first message to redeliver, or nil
	rejected  *verdict     // the message that retention removed before it could be filed (R31), or nil
}

// settle moves the cursor, and decides retries and dead letters (R22-R31, R72).
func (s *settling) settle() settlement {
	verdicts := s.verdicts()
	var adv advance
	if s.singly {
		adv = s.advanceSingly(verdicts)
	} else {
		adv = s.advance(verdicts)
	}
	if adv.marks != nil && len(adv.marks.Done) > max(state.MaxDoneRanges, len(s.cursor.Marks().DoneFrom(0))) {
		return settlement{cursor: s.cursor, results: refuseAll(len(s.items), errTooManyGaps)}
	}
	next, released, whole := s.next(&adv, verdicts)
	out := settlement{cursor: next, results: s.results(&adv, released)}
	for _, v := range adv.terminal {
		if v.signal == Failed && s.retries(v.at) > 0 {
			out.exhausted++
		}
		if s.files(v) {
			out.filed = append(out.filed, s.failure(v))
		}
	}
	if v := adv.redeliver; v != nil && v.signal == Failed {
		out.retried = &deadletter.Failure{At: v.at, Text: cmp.Or(v.text, s.fallback)}
	}
	if whole && s.cursor.InflightOrZero().Conflated {
		s.markConflated(out.results)
	}
	return out
}

// verdicts merges the items above the cursor, sorted by offset.
func (s *settling) verdicts() []verdict {
	all := slices.Grow(s.scratch[:0], len(s.items))
	for i := range s.items {
		it := &s.items[i]
		if it.refused != "" || s.cursor.IsDone(it.at) {
			continue
		}
		v := verdict{at: it.at, signal: it.signal, text: it.text, delay: -1, maxFailures: it.maxFailures}
		if it.signal == Failed || it.signal == Retry {
			v.delay = it.delayMS
		}
		all = append(all, v)
	}
	byOffset := func(a, b verdict) int { return cmp.Compare(a.at, b.at) }
	if !slices.IsSortedFunc(all, byOffset) {
		slices.SortStableFunc(all, byOffset)
	}
	s.scratch = all
	merged := all[:0]
	for i := range all {
		if n := len(merged); n > 0 && merged[n-1].at == all[i].at {
			merged[n-1].join(&all[i])
		} else {
			merged = append(merged, all[i])
		}
	}
	return merged
}

func (v *verdict) join(other *verdict) {
	if other.signal > v.signal {
		v.signal = other.signal
		v.text = cmp.Or(other.text, v.text)
	} else {
		v.text = cmp.Or(v.text, other.text)
	}
	v.delay, v.maxFailures = max(v.delay, other.delay), max(v.maxFailures, other.maxFailures)
}

// advance moves the cursor up to the first message that must be redelivered. It passes messages
// that are filed or dropped, as long as every offset on the way is named or lies below a completed
// one.
func (s *settling) advance(verdicts []verdict) advance {
	adv, highest := advance{cursor: s.cursor.Committed, marks: s.cursor.Marks()}, queend.NoOffset
	for i := range verdicts {
		if verdicts[i].signal == Completed {
			highest = verdicts[i].at
		}
	}
	for i := range verdicts {
		v := &verdicts[i]
		if v.signal == Completed {
			continue
		}
		reach := adv.marks.Next(max(adv.cursor, min(highest, v.at-1))+1) - 1
		switch {
		case len(adv.terminal) > 0 && reach < v.at-1:
			adv.cursor = reach
			return adv
		case !s.isTerminal(v):
			adv.cursor, adv.redeliver = reach, v
			return adv
		case s.files(v) && s.gone[v.at]:
			adv.cursor, adv.rejected = reach, v
			return adv
		}
		adv.cursor = v.at
		adv.terminal = append(adv.terminal, v)
	}
	adv.cursor = adv.marks.Next(max(adv.cursor, highest)+1) - 1
	return adv
}

// advanceSingly marks the messages that are completed, filed or dropped, and moves the cursor only as far as
// they are consecutive.
func (s *settling) advanceSingly(verdicts []verdict) (adv advance) {
	var done []queend.Offset
	for i := range verdicts {
		switch v := &verdicts[i]; {
		case v.signal == Completed:
			done = append(done, v.at)
		case !s.isTerminal(v):
			adv.redeliver = cmp.Or(adv.redeliver, v)
		case adv.rejected != nil || s.files(v) && s.gone[v.at]:
			adv.rejected = cmp.Or(adv.rejected, v)
		default:
			adv.terminal, done = append(adv.terminal, v), append(done, v.at)
		}
	}
	cur := s.cursor.Clone()
	if len(done) > 0 {
		cur.Inflight.Marks = cur.Marks().WithDone(done...)
		cur.PassMarks()
	}
	adv.cursor, adv.marks = cur.Committed, cur.Marks()
	return adv
}

// isTerminal reports whether the message is filed or dropped instead of retried (R26). It uses the
// failure count from before the call.
func (s *settling) isTerminal(v *verdict) bool {
	return v.signal == DLQ || v.exhausts(s.retries(v.at), s.opts)
}

// files reports whether a terminal signal creates a dead letter.
func (s *settling) files(v *verdict) bool {
	return v.signal == DLQ || state.FilesDeadLetters(s.opts)
}

// retries returns how many earlier failures count against a message.
func (s *settling) retries(at queend.Offset) int64 { return s.cursor.RetriesOf(at, s.opts) }

// charges returns the new retry counts of the messages that fail together. A cumulative ack charges only the first,
// because the others may have failed for its sake.
func (s *settling) charges(verdicts []verdict) (all []state.FailureCount) {
	for i := 0; s.singly && i < len(verdicts); i++ {
		if v := &verdicts[i]; v.signal == Failed {
			all = append(all, state.FailureCount{Offset: v.at, Count: s.retries(v.at) + 1})
		}
	}
	return all
}

func (s *settling) attempts() int64 { return max(s.cursor.InflightOrZero().Attempts, 1) }

// failure describes the dead letter of a message (R30).
func (s *settling) failure(v *verdict) deadletter.Failure {
	f := deadletter.Failure{At: v.at, Text: v.text, Retries: s.retries(v.at), Attempts: s.attempts()}
	f.Worker, f.Started = s.cursor.InflightOrZero().Worker, s.cursor.InflightOrZero().Claimed
	if f.Text == "" {
		f.Text, f.LastError = cmp.Or(s.fallback, retriesExhausted), s.cursor.LastError(v.at)
	}
	return f
}

// next returns the new cursor. released means that its lease ended, and whole that every message
// of the leased or last delivered batch was completed.
func (s *settling) next(adv *advance, verdicts []verdict) (cur *state.Cursor, released, whole bool) {
	if len(verdicts) == 0 {
		return s.cursor, false, false
	}
	if s.room == nil {
		s.room = new(state.CursorCopy)
	}
	cur = s.cursor.CloneInto(s.room)
	inflight := cur.Inflight
	end := inflight.SpanEnd()
	held := !inflight.Lease.IsZero()
	cur.Committed, inflight.Marks = adv.cursor, adv.marks
	switch {
	case adv.rejected != nil && adv.cursor == s.cursor.Committed && adv.marks == s.cursor.Marks():
		return s.cursor, false, false
	case adv.rejected != nil:
		// The lease is left to expire (R31).
		if len(adv.terminal) > 0 {
			inflight.Retry = 0
			inflight.ResetAttempts()
		}
	case len(adv.terminal) > 0 || adv.redeliver != nil:
		s.interrupt(inflight, adv, verdicts)
		if adv.cursor < end && s.opts.MaxDeliveries > 0 && !s.cursor.InflightOrZero().Conflated {
			inflight.Isolate = max(inflight.Isolate, end)
		}
		released = held
	case adv.cursor >= end:
		if s.ownsLease {
			cur.Settled, cur.SettledFrom, cur.SettledTo = inflight.Lease, s.batchStart(), end
		}
		inflight.EndBatch()
		released, whole = held, true
	case !s.ownsLease && adv.cursor > s.cursor.Committed:
		inflight.NotBefore = 0 // completing without a lease ends a retry delay (A2)
	}
	if s.opts.RetryPerMessage && cur.IsDone(inflight.RetryFor) {
		inflight.Retry = 0
	}
	if s.countsEach && adv.rejected == nil {
		cur.KeepFailures(s.cursor.InflightOrZero(), s.charges(verdicts))
	}
	cur.Normalize()
	return cur, released, whole
}

// interrupt ends the lease after a signal other than Completed, and updates the failure count and
// retry delay (R25, R26, A2).
func (s *settling) interrupt(inflight *state.Inflight, adv *advance, verdicts []verdict) {
	if !inflight.Lease.IsZero() { // otherwise an earlier request has ended this delivery
		inflight.Uncount(s.opts)
	}
	inflight.Release()
	inflight.NotBefore = 0
	inflight.Errors = inflight.Errors.With(s.reported(adv.cursor, verdicts))
	if len(adv.terminal) > 0 {
		inflight.Retry = 0
		inflight.ResetAttempts()
	}
	switch v := adv.redeliver; {
	case v == nil:
		return
	case v.signal != Failed:
	case s.opts.RetryPerMessage:
		inflight.Retry, inflight.RetryFor = s.retries(v.at)+1, v.at
	case len(adv.terminal) == 0:
		inflight.Retry++
	}
	if delay := s.delay(adv, verdicts, inflight.Retry); delay > 0 {
		inflight.NotBefore = s.now + delay*state.Millisecond
	}
}

// delay returns the retry delay in milliseconds: the longest that a redelivered item asks for. If
// the first such item failed and asks for none, the queue's backoff counts too.
func (s *settling) delay(adv *advance, verdicts []verdict, charges int64) int64 {
	delay := int64(0)
	if adv.redeliver.signal == Failed && adv.redeliver.delay < 0 {
		delay = s.after(s.opts, charges)
	}
	for i := range verdicts {
		if verdicts[i].at > adv.cursor {
			delay = max(delay, verdicts[i].delay)
		}
	}
	return s.withJitter(s.opts, delay)
}

// batchStart is the offset before the leased batch. Earlier acks may have moved the cursor into
// the batch.
func (s *settling) batchStart() queend.Offset {
	inflight := s.cursor.Inflight
	if inflight.Conflated || inflight.Attempts == 0 {
		return s.cursor.Committed
	}
	return min(s.cursor.Committed, inflight.AttemptStart-1)
}

// results returns the result of each item (R27, R28, S20).
func (s *settling) results(adv *advance, released bool) []AckResult {
	var gone map[queend.Offset]bool // filed: true, dropped: false
	for _, v := range adv.terminal {
		if gone == nil {
			gone = map[queend.Offset]bool{}
		}
		gone[v.at] = s.files(v)
	}
	out := make([]AckResult, len(s.items))
	for i := range s.items {
		it, r := &s.items[i], &out[i]
		r.LeaseReleased = released
		switch {
		case it.refused != "":
			r.Error = it.refused
		case s.cursor.IsDone(it.at) && it.signal == Completed:
			r.Success, r.Noop = true, true
		case s.cursor.IsDone(it.at):
			r.Error = errPassed
		case adv.rejected != nil && adv.rejected.at == it.at:
			r.Error = errRejected
		default:
			filed, terminal := gone[it.at]
			r.Success = true
			r.DLQ, r.Dropped = terminal && filed, terminal && !filed
		}
	}
	return out
}

// markConflated reports in each successful result how many messages conflation skipped (R72).
func (s *settling) markConflated(results []AckResult) {
	skipped := int64(s.cursor.Inflight.BatchEnd-s.cursor.Committed) - 1
	for i := range results {
		if results[i].Success && !results[i].Noop {
			results[i].Conflated = skipped
		}
	}
}
