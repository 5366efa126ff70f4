package fuzz

import (
	"queend"
	"queend/internal/queue/consume"
)

// The error texts of rejected items (docs/rules/rules.md, S4).
const (
	errNoConsumer    = "consumer not found"
	errBadLease      = "invalid or expired lease"
	errPassed        = "already committed: the cursor moved past this message before this ack"
	errUnresolvable  = "unresolvable: transaction not in the ack window (hash purged or never pushed); if leased, the message redelivers"
	errRejected      = "dlq rejected"
	errLeaseRequired = "lease required"
	errDelayStatus   = "delayMs applies to failed and retry"
)

// ackCall is the items of one (partition, lease) of a call.
type ackCall struct {
	groupPartition
	offsets  []int  // by item, if the broker has made them
	own      []bool // by item: names the live lease
	items    []consume.AckItem
	fallback string // first error text of the call (R30)
}

// pendingDeadLetter is a message that must be dead-lettered.
type pendingDeadLetter struct {
	off      int
	text     string
	last     string
	retries  int64
	attempts int64
}

// settled is the outcome of an ack call, before it is applied.
type settled struct {
	cursor  *mCursor // nil: unchanged
	filings []pendingDeadLetter
	results []consume.AckResult

	terminal map[int]bool   // see walk
	values   map[int]string // the results of jobs, by offset
}

// ackLease settles items that named one lease, or none (R20, R33, R34, A7).
func (m *model) ackLease(p *mPart, group, lease string, items []consume.AckItem, fallback string) []consume.AckResult {
	g := p.q.groups[group]
	if g == nil || !g.hasCursor(p) {
		return refuseAll(items, errNoConsumer)
	}
	now := m.timestamp()
	r := g.cursor(p)
	c := ackCall{groupPartition: groupPartition{g, p}, own: make([]bool, len(items)), items: items, fallback: fallback}
	if lease == "" {
		if p.q.opts.RequireLease {
			return refuseAll(items, errLeaseRequired)
		}
		return m.apply(&c, m.settle(&c, now), now)
	}
	id, err := queend.ParseID(lease)
	switch {
	case err == nil && r.live(now) && r.lease == id:
		for i := range c.own {
			c.own[i] = true
		}
		return m.apply(&c, m.settle(&c, now), now)
	case err == nil && !id.IsZero() && r.settled == id:
		return m.repeat(&c, r, now)
	}
	return refuseAll(items, errBadLease)
}

func refuseAll(items []consume.AckItem, text string) []consume.AckResult {
	results := make([]consume.AckResult, len(items))
	for i := range results {
		results[i].Error = text
	}
	return results
}

// apply applies the outcome of a call to the model.
func (m *model) apply(c *ackCall, s settled, now int64) []consume.AckResult {
	for i, result := range s.results {
		if c.own[i] && c.items[i].Signal == consume.Completed && result.Success && !result.Noop {
			c.g.hasAcked = true
		}
	}
	for _, f := range s.filings {
		m.file(c.groupPartition, f)
	}
	if s.cursor != nil {
		c.complete(&s, now)
		c.g.set(c.p, s.cursor, now)
	}
	return s.results
}

// repeat handles acks under a lease whose batch was settled completely (R34).
func (m *model) repeat(c *ackCall, r *mCursor, now int64) []consume.AckResult {
	results := refuseAll(c.items, errBadLease)
	released := false
	for i, it := range c.items {
		if it.Signal != consume.Completed || delayRefusal(&c.items[i]) != "" {
			continue
		}
		lo := r.settledFrom + 1
		if c.g.conflation {
			lo = r.settledTo
		}
		off, found := c.p.lookup(string(it.TxnID), now-m.ackWindow(c.p.q), lo, r.settledTo)
		if !found {
			continue
		}
		results[i] = consume.AckResult{Success: true}
		if c.g.conflation {
			results[i].Conflated = int64(r.settledTo-r.settledFrom) - 1
		}
		released = released || off == r.settledTo
	}
	for i := range results {
		results[i].LeaseReleased = released
	}
	return results
}

// delayRefusal rejects delayMs where it does not apply (A2).
func delayRefusal(it *consume.AckItem) string {
	if it.DelayMS >= 0 && it.Signal != consume.Failed && it.Signal != consume.Retry {
		return errDelayStatus
	}
	return ""
}

// offsetOf finds the offset that an item refers to, or the reason for rejecting it (R21).
func (m *model) offsetOf(c *ackCall, i int, r *mCursor, now int64) (off int, refused string) {
	it := &c.items[i]
	if c.offsets != nil {
		return c.offsets[i], ""
	}
	if text := delayRefusal(it); text != "" {
		return -1, text
	}
	txn, window := string(it.TxnID), now-m.ackWindow(c.p.q)
	since := window
	if c.own[i] {
		since = always
	}
	live := r.live(now)
	lo, hi := r.committed+1, c.p.end()-1
	if live {
		hi = r.batchEnd
	} else if it.Signal != consume.Completed {
		hi = -1
		if r.attempts > 0 {
			lo, hi = max(lo, r.spanStart), r.spanEnd
		}
	}
	if c.g.conflation {
		last := r.lastSpan()
		if off, found := c.p.lookup(txn, since, last, last); found && last > r.committed {
			return off, ""
		}
		if last > r.committed && (live || it.Signal != consume.Completed) {
			hi = -1
		}
	}
	if live && lo < r.spanStart && r.spanStart <= hi { // the offsets in between were removed before the claim
		if off, found := c.p.lookupPending(r, txn, since, r.spanStart, hi); found {
			return off, ""
		}
		since, hi = window, r.spanStart-1
	}
	if off, found := c.p.lookupPending(r, txn, since, lo, hi); found {
		return off, ""
	}
	if off, found := c.p.lookup(txn, window, 0, r.committed); found {
		return off, ""
	}
	return -1, errUnresolvable
}

// verdict is the combined signal of all items for one offset (R22).
type verdict struct {
	signal consume.Signal
	text   string
	delay  int64
}

// settle applies R20-R32 to a call.
func (m *model) settle(c *ackCall, now int64) settled {
	r := c.g.cursor(c.p)
	offs, results := make([]int, len(c.items)), make([]consume.AckResult, len(c.items))
	verdicts, values := map[int]*verdict{}, map[int]string{}
	ownLease := false
	for i := range c.items {
		ownLease = ownLease || c.own[i]
		offs[i], results[i].Error = m.offsetOf(c, i, r, now)
		switch {
		case results[i].Error != "":
		case c.unmatched(offs[i]) && (r.isDone(offs[i]) || offs[i] > r.lastSpan()):
			results[i].Error = errUnresolvable
		case !r.isDone(offs[i]):
			it := c.items[i]
			if it.Signal != consume.Completed && c.cancelledAt(offs[i]) != 0 { // the next claim passes it (J6)
				it.Signal, it.DelayMS = consume.Retry, -1
			}
			note(verdicts, offs[i], &it)
			values[offs[i]] = orText(string(it.Result), values[offs[i]])
			results[i].Success = true
		case c.items[i].Signal == consume.Completed:
			results[i].Success, results[i].Noop = true, true
		default:
			results[i].Error = errPassed
		}
	}
	if len(verdicts) == 0 {
		return settled{results: results}
	}
	w := newWalk(c, verdicts)
	if c.p.q.opts.AckIndividually && !c.g.conflation {
		w.runSingly()
	} else {
		w.run()
	}
	next := w.next(ownLease, now)
	if next != nil {
		c.endDelayAtExpiry(next)
	}
	for i := range results {
		results[i].LeaseReleased = next != nil && !r.lease.IsZero() && next.lease.IsZero()
		if !results[i].Success || results[i].Noop {
			continue
		}
		if offs[i] == w.rejected {
			results[i].Success, results[i].Error = false, errRejected
		}
		filed, terminal := w.terminal[offs[i]]
		results[i].DLQ, results[i].Dropped = terminal && filed, terminal && !filed
		if w.whole && r.conflated {
			results[i].Conflated = int64(r.batchEnd-r.committed) - 1
		}
	}
	return settled{cursor: next, filings: w.filings, results: results, terminal: w.terminal, values: values}
}

// note adds an item to the verdict on its offset: dlq > failed > retry >
// completed.
func note(all map[int]*verdict, off int, it *consume.AckItem) {
	v := all[off]
	if v == nil {
		v = &verdict{delay: -1}
		all[off] = v
	}
	if it.Signal > v.signal {
		v.signal = it.Signal
		v.text = orText(it.Error, v.text)
	} else {
		v.text = orText(v.text, it.Error)
	}
	if it.Signal == consume.Failed || it.Signal == consume.Retry {
		v.delay = max(v.delay, it.DelayMS)
	}
}
