package fuzz

import (
	"maps"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

// walk advances the cursor through one ack call, offset by offset (R22-R31).
type walk struct {
	p        *mPart
	r        *mCursor
	o        *state.Options
	verdicts map[int]*verdict
	fallback string

	cursor   int
	marks    *mMarks
	terminal map[int]bool // by offset: dead-lettered (true) or dropped
	filings  []pendingDeadLetter
	back     *verdict // the signal that causes a redelivery
	backAt   int
	rejected int  // offset that could not be dead-lettered (R31), or -1
	whole    bool // reached the end of the batch without a signal

	conflates bool
}

func newWalk(c *ackCall, verdicts map[int]*verdict) *walk {
	r := c.g.cursor(c.p)
	return &walk{
		p: c.p, r: r, o: &c.p.q.opts, verdicts: verdicts, fallback: c.fallback,
		cursor: r.committed, marks: r.marks, terminal: map[int]bool{}, rejected: -1, conflates: c.g.conflation,
	}
}

func (w *walk) run() {
	highest, top := -1, -1 // completed, mentioned
	for off, v := range w.verdicts {
		top = max(top, off)
		if v.signal == consume.Completed {
			highest = max(highest, off)
		}
	}
	for off := w.r.committed + 1; off <= top; off++ {
		v := w.verdicts[off]
		if v == nil || v.signal == consume.Completed {
			continue
		}
		passed := w.r.doneThrough(max(w.cursor, min(highest, off-1))) // everything up to it is completed
		switch {
		case len(w.terminal) > 0 && passed < off-1:
			w.cursor = passed // unmentioned messages above a dead-lettered one are not completed
			return
		case !w.ends(v, off):
			w.cursor, w.back, w.backAt = passed, v, off
			return
		case w.files(v) && off < w.p.start:
			w.cursor, w.rejected = passed, off
			return
		}
		w.cursor = off
		w.end(v, off)
	}
	w.cursor = w.r.doneThrough(max(w.cursor, highest))
}

// end files or drops a message.
func (w *walk) end(v *verdict, off int) {
	w.terminal[off] = w.files(v)
	if w.files(v) {
		f := pendingDeadLetter{off: off, text: v.text, retries: w.retries(off), attempts: max(w.r.attempts, 1)}
		if f.text == "" {
			f.text, f.last = orText(w.fallback, "Retries exhausted"), w.r.lastError(off)
		}
		w.filings = append(w.filings, f)
	}
}

// ends reports whether the signal is terminal (R26, R29).
func (w *walk) ends(v *verdict, off int) bool {
	return v.signal == consume.DLQ || v.signal == consume.Failed && w.retries(off) >= w.o.RetryLimit
}

// retries is the failure count that applies to a message (A14).
func (w *walk) retries(off int) int64 {
	failedLast := w.r.retryFor == off && w.r.retry > 0
	switch {
	case failedLast || !w.o.RetryPerMessage:
		return w.r.retry
	case w.r.failures != nil:
		return (*w.r.failures)[off]
	}
	return 0
}

// keepFailures gives the next cursor the counts of the messages that have not failed last (A14).
func (w *walk) keepFailures(r *mCursor) {
	counts := map[int]int64{}
	if w.r.failures != nil {
		counts = maps.Clone(*w.r.failures)
	}
	if w.r.retry > 0 {
		counts[w.r.retryFor] = w.r.retry
	}
	for off, v := range w.verdicts {
		if w.o.AckIndividually && v.signal == consume.Failed {
			counts[off] = w.retries(off) + 1
		}
	}
	if r.retry > 0 {
		delete(counts, r.retryFor)
	}
	r.failures = &counts
}

func (w *walk) files(v *verdict) bool {
	return v.signal == consume.DLQ || w.o.DeadLetterQueue || w.o.DLQAfterMaxRetries
}

// next is the cursor after the walk, nil when nothing changed.
func (w *walk) next(own bool, now int64) *mCursor {
	r := w.r.clone()
	end := r.lastSpan()
	r.committed, r.marks = w.cursor, w.marks
	switch {
	case w.rejected >= 0:
		if w.cursor == w.r.committed && w.marks == w.r.marks {
			return nil
		}
		if len(w.terminal) > 0 {
			r.retry = 0
			r.forgetSpan()
		}
	case len(w.terminal) > 0 || w.back != nil:
		w.interrupt(r, now)
		if w.cursor < end && w.o.MaxDeliveries > 0 && !w.r.conflated {
			r.isolate = max(r.isolate, end)
		}
	case w.cursor >= end:
		w.whole = true
		if own {
			r.settled, r.settledTo = r.lease, end
			r.settledFrom = min(w.r.committed, w.r.spanStart-1)
			if w.r.conflated || w.r.attempts == 0 {
				r.settledFrom = w.r.committed
			}
		}
		r.endLease()
		r.retry, r.notBefore = 0, 0
		r.forgetSpan()
	case !own && w.cursor > w.r.committed:
		r.notBefore = 0
	}
	if w.o.RetryPerMessage && r.isDone(r.retryFor) {
		r.retry = 0
	}
	if w.o.RetryPerMessage && !w.conflates && w.rejected < 0 {
		w.keepFailures(r)
	}
	return r
}

// interrupt releases the lease after a signal (R25, R26, A2).
func (w *walk) interrupt(r *mCursor, now int64) {
	if !r.lease.IsZero() {
		r.survived(w.o.MaxDeliveries)
	}
	r.endLease()
	w.noteErrors(r)
	r.notBefore = 0
	if len(w.terminal) > 0 {
		r.retry = 0
		r.forgetSpan()
	} else if w.back.signal == consume.Failed {
		r.retry++
	}
	if w.back == nil {
		return
	}
	if w.o.RetryPerMessage && w.back.signal == consume.Failed {
		r.retry, r.retryFor = w.retries(w.backAt)+1, w.backAt
	}
	delay := int64(0)
	if w.back.signal == consume.Failed && w.back.delay < 0 {
		delay = spacing(w.o, r.retry)
	}
	for off, v := range w.verdicts {
		if off > w.cursor {
			delay = max(delay, v.delay)
		}
	}
	if delay > 0 {
		r.notBefore = now + delay*millisecond
	}
}

// spacing returns the delay after the n-th consecutive failure, in milliseconds (A2).
func spacing(o *state.Options, n int64) int64 {
	d := o.RedeliveryDelayMS
	for ; n > 1 && d > 0 && d < o.RedeliveryDelayMaxMS; n-- {
		d = min(2*d, o.RedeliveryDelayMaxMS)
	}
	return d
}
