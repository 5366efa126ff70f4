package fuzz

import (
	"cmp"
	"fmt"
	"slices"

	"queend"
	"queend/internal/queue/consume"
)

// popCall holds the resolved parameters of a pop.
type popCall struct {
	Discovery    bool
	NS, Task     string
	Queue        string
	Pinned       bool
	Part         string
	Group        string
	Batch        int
	Partitions   int
	PerPartition int
	AutoAck      bool
	LeaseSeconds int64
	Sub          subscription
	Conflation   bool
	Where        int // in filters
	Autopilot    bool
	Wait         bool
	TimeoutMS    int64
}

// groupPartition is one consumer group on one partition.
type groupPartition struct {
	g *mGroup
	p *mPart
}

// offer lists what a group-partition can deliver now. heads are passed first;
// offs are then deliverable.
type offer struct {
	groupPartition
	heads    []head
	offs     []int
	least    int   // how many of offs a pop gets for sure if nothing limits it
	due      int   // how many of offs a pop with room for them must take; see setDue
	priority int32 // after the heads (FL36)
	hadHeads bool  // earlier in this command: of several pops that respond together, any may have passed them
}

// head is a first message that has expired (FL44) or is cancelled (J6), does not match (G7), or else has reached its
// delivery limit (A3).
type head struct {
	off       int
	expired   bool
	unmatched bool
}

// prepare registers the group of a pop and returns the group-partitions it may claim.
func (m *model) prepare(c *popCall) []groupPartition {
	var groups []*mGroup
	if c.Discovery {
		m.registerLabel(mLabelKey{c.NS, c.Task, c.Group}, c.Sub, c.Conflation)
		groups = m.covered(mLabelKey{c.NS, c.Task, c.Group})
	} else {
		groups = append(groups, m.register(c.Queue, c.Group, c.Sub, c.Conflation))
		groups[0].filter = cmp.Or(groups[0].filter, c.Where)
	}
	var gps []groupPartition
	for _, g := range groups {
		for _, p := range g.q.order {
			if g.pausedUntil <= m.clock() && (!c.Pinned || p.name == c.Part) {
				gps = append(gps, groupPartition{g, p})
			}
		}
	}
	return gps
}

// offers returns the offers of the group-partitions.
func (m *model) offers(gps []groupPartition) (all []offer) {
	for _, l := range gps {
		if o := m.offer(l); len(o.offs)+len(o.heads) > 0 {
			all = append(all, o)
		}
	}
	return all
}

// offer computes what a group-partition can deliver (R2, R3, R50, R51, R71, A2, A3, FL43, FL44).
//
// One claim may pass expired messages and go on behind them, or leave that to the next. The rules thus leave open
// whether windowBuffer and the isolation of A3 judge by the expired message or by the one after it.
func (m *model) offer(l groupPartition) offer {
	o := offer{groupPartition: l, hadHeads: l.g.passedBy[l.p] == m.command}
	r := l.g.cursor(l.p).clone()
	if r.live(m.clock()) {
		return o
	}
	r = r.retained(l.p)
	expired := func(off int) bool { return l.p.msgs[off].expiry() <= m.clock() || l.cancelledAt(off) != 0 }
	for least, passing := noLimit, false; passing || m.ready(l, r, l.next(r)); {
		next := l.next(r)
		if !m.ready(l, r, next) {
			least = 0
		}
		visible := m.visible(l.p, next)
		if first := slices.IndexFunc(visible, l.excludes); first >= 0 && !l.g.conflation {
			visible = visible[:first]
		}
		visible = r.withoutDone(slices.DeleteFunc(visible, l.excludes))
		if l.g.conflation {
			visible = l.standIn(visible)
		}
		isolated := l.p.q.opts.MaxDeliveries > 0 && (r.redelivers(next) || 0 < r.isolate && next <= r.isolate)
		if l.unmatched(next) && (len(visible) > 0 || passing && !l.excludes(next-1)) {
			if o.heads = append(o.heads, head{off: next, unmatched: true}); isolated {
				least = min(least, 1)
			}
			r, passing = r.passed(next), true
			continue
		}
		if visible = slices.DeleteFunc(visible, l.unmatched); len(visible) == 0 {
			break
		}
		if r.headOff == visible[0] && m.atLimit(l) {
			o.heads = append(o.heads, head{off: visible[0]})
			r, passing = r.passed(visible[0]), false
			continue
		}
		if isolated {
			visible, least = visible[:1], min(least, 1)
		}
		if expired(visible[0]) {
			o.heads = append(o.heads, head{off: visible[0], expired: true})
			r, passing = r.passed(visible[0]), true
			continue
		}
		if end := slices.IndexFunc(visible, expired); end >= 0 {
			visible = visible[:end]
		}
		o.offs, o.least, o.priority = visible, min(least, len(visible)), l.p.priorityFrom(next)
		break
	}
	return o
}

// ready reports whether delays and windows allow a delivery that begins at next.
func (m *model) ready(l groupPartition, r *mCursor, next int) bool {
	if next >= l.p.end() || r.retained(l.p).notBefore > m.clock() {
		return false
	}
	window := l.p.q.opts.WindowBuffer * second
	if window <= 0 || r.redelivers(next) {
		return true
	}
	if m.rules.Quiet {
		return l.p.lastTime()+window <= m.clock()
	}
	if int64(l.p.end()-next) >= m.rules.WindowBatch {
		return true
	}
	return max(l.p.msgs[next].time, r.lastDelivery)+window <= m.clock()
}

// visible lists the messages from next on that are old enough.
func (m *model) visible(p *mPart, next int) (offs []int) {
	for off := next; off < p.end() && p.msgs[off].time <= m.clock()-p.q.opts.DelayedProcessing*second; off++ {
		offs = append(offs, off)
	}
	return offs
}

func (r *mCursor) redelivers(next int) bool { return r.attempts > 0 && next <= r.spanEnd }

// fileHead passes a first message that cannot be delivered.
func (m *model) fileHead(l groupPartition, first head) {
	r, off := l.g.cursor(l.p), first.off
	if first.unmatched {
		l.life(off).pass(m.clock(), skipped, "")
		l.g.set(l.p, r.passed(off), m.timestamp())
		return
	}
	l.skipBefore(off, "") // if the group conflates
	if l.cancelledAt(off) != 0 {
		l.life(off).finish(m.clock(), cancelled)
		l.g.set(l.p, r.retained(l.p).passed(off), m.timestamp())
		return
	}
	if first.expired {
		m.passExpired(l, off)
		return
	}
	l.life(off).finish(m.clock(), failed)
	if l.p.q.opts.DeadLetterQueue || l.p.q.opts.DLQAfterMaxRetries {
		m.file(l, pendingDeadLetter{off, "delivery limit reached", r.lastError(off), r.retry, r.headCount})
	}
	l.g.set(l.p, r.passed(off), m.timestamp())
}

// skipTrimmed moves the cursors of partitions without retained messages to their ends (R9). A
// pop that returned messages may not have visited all of them; sure is then false.
func (m *model) skipTrimmed(gps []groupPartition, sure bool) {
	for _, l := range gps {
		r := l.g.cursor(l.p).clone()
		switch {
		case r.live(m.clock()) || l.next(r) < l.p.end() || r.committed >= l.p.end()-1:
		case sure:
			l.g.set(l.p, r.passed(l.p.end()-1), m.clock())
			delete(l.g.unsure, l.p)
		default:
			if l.g.unsure == nil {
				l.g.unsure = map[*mPart]bool{}
			}
			l.g.unsure[l.p] = true
		}
	}
}

// visit is skipTrimmed for a pop that has found nothing. It has surely visited the partitions that are not held.
func (m *model) visit(c *popCall, gps []groupPartition) {
	m.skipTrimmed(gps, false)
	m.skipTrimmed(m.unheld(c, gps), true)
}

// isUnsure reports whether some cursor of the group is not known.
func (m *model) isUnsure(group string) bool {
	for _, q := range m.queues {
		if g := q.groups[group]; g != nil && len(g.unsure) > 0 {
			return true
		}
	}
	return false
}

// limits returns a call's batch size and partition limit. wide says that the group conflates (R71).
func (c *popCall) limits(wide bool) (batch, partitions int) {
	batch, partitions = 200, 1
	if c.Batch != 0 {
		batch = max(c.Batch, 1)
	}
	if c.Partitions != 0 {
		partitions = min(max(c.Partitions, 1), 64)
	} else if wide {
		partitions = min(batch, 64)
	}
	if c.Pinned {
		partitions = 1
	}
	return batch, partitions
}

// claim is the part of a response that comes from one group-partition.
type claim struct {
	offer
	msgs []consume.Delivered
}

// split groups the messages of a response by group-partition.
func split(offers []offer, msgs []consume.Delivered) ([]claim, error) {
	var claims []claim
	for i := range msgs {
		d := &msgs[i]
		n := len(claims)
		if n > 0 && claims[n-1].p.name == d.Partition && claims[n-1].p.q.name == d.Queue {
			claims[n-1].msgs = append(claims[n-1].msgs, *d)
			continue
		}
		at := slices.IndexFunc(offers, func(o offer) bool { return o.p.name == d.Partition && o.p.q.name == d.Queue })
		if at < 0 {
			return nil, fmt.Errorf("%s/%s offset %d: this group-partition has nothing to deliver", d.Queue, d.Partition, d.Offset)
		}
		if slices.ContainsFunc(claims, func(c claim) bool { return c.p == offers[at].p }) {
			return nil, fmt.Errorf("%s/%s is in two pieces", d.Queue, d.Partition)
		}
		claims = append(claims, claim{offers[at], []consume.Delivered{*d}})
	}
	return claims, nil
}

// checkAnswer checks that the rules allow a response with these claims.
func (m *model) checkAnswer(gps []groupPartition, offers []offer, claims []claim, batch, partitions int) error {
	total, bytes, partial := 0, int64(0), 0
	for _, c := range claims {
		if len(c.msgs) > len(c.offs) {
			return fmt.Errorf("%s/%s: %d messages, only %v can be delivered", c.p.q.name, c.p.name, len(c.msgs), c.offs)
		}
		for i := range c.msgs {
			if int(c.msgs[i].Offset) != c.offs[i] {
				return fmt.Errorf("%s/%s: offset %d, want %d of %v", c.p.q.name, c.p.name, c.msgs[i].Offset, c.offs[i], c.offs)
			}
			bytes += int64(len(c.msgs[i].Payload))
		}
		total += len(c.msgs)
		if len(c.msgs) < c.due {
			partial++
		}
	}
	full := total >= batch || m.rules.PopMaxBytes > 0 && (bytes >= m.rules.PopMaxBytes-200 || total > 0 && m.readsMuch(gps))
	switch {
	case total > batch:
		return fmt.Errorf("%d messages, batch %d", total, batch)
	case len(claims) > partitions:
		return fmt.Errorf("%d partitions, at most %d asked for", len(claims), partitions)
	case partial > 0 && !full:
		return fmt.Errorf("a partition gave less than it has, and the batch of %d is not full with %d", batch, total)
	case partial > 1 && m.rules.PopMaxBytes == 0:
		return fmt.Errorf("%d partitions gave less than they have", partial)
	case full || len(claims) == partitions:
		return nil
	}
	for _, o := range offers {
		if (o.mayBePutBack() || m.mayBeIsolated(o.groupPartition)) && total > 0 {
			return nil // it counts toward the partition limit
		}
	}
	for _, o := range offers {
		taken := slices.ContainsFunc(claims, func(c claim) bool { return c.groupPartition == o.groupPartition })
		if !taken && o.due > 0 && !(total > 0 && m.looksFull(gps, o.groupPartition, batch, partitions)) {
			return fmt.Errorf("%s/%s has offsets %v and was left out", o.p.q.name, o.p.name, o.offs)
		}
	}
	return nil
}

// readsMuch reports whether the partitions retain more messages than a pop reads at once.
// Messages that are not yet visible count too, because they must be read to find that out.
func (m *model) readsMuch(gps []groupPartition) bool {
	bytes := 0
	for _, l := range gps {
		for _, msg := range l.p.msgs[l.p.start:] {
			bytes += len(msg.payload)
		}
	}
	return int64(bytes) >= m.rules.PopMaxBytes-200
}

// looksFull reports whether, judging by metadata alone, all group-partitions except one could
// fill the batch or the partition limit. A single pop may then skip that one.
func (m *model) looksFull(gps []groupPartition, but groupPartition, batch, partitions int) bool {
	n, giving := 0, 0
	for _, l := range gps {
		if pending := m.estimate(l); l != but && pending > 0 {
			n += pending
			giving++
		}
	}
	return n >= batch || giving >= partitions
}

// estimate returns what a group-partition can deliver at most, judging by metadata alone.
func (m *model) estimate(l groupPartition) int {
	switch r := l.p.cursors[l.g]; {
	case r == nil:
		return l.p.end() - l.p.start
	case r.live(m.clock()):
		return 0
	default:
		return l.p.pending(r.committed)
	}
}

// claimed is a group-partition with its cursor before a claim, for undoing the claim.
type claimed struct {
	groupPartition
	before   *mCursor
	messages int
	at       int64
}

// take applies a claim (R2, R5, R7, R10) and checks the delivered messages.
func (m *model) take(c *popCall, cl claim, lease queend.ID, now int64) (claimed, error) {
	for _, head := range cl.heads {
		m.fileHead(cl.groupPartition, head)
	}
	old := cl.g.cursor(cl.p).retained(cl.p)
	r := old.clone()
	from, last := cl.offs[0], cl.offs[len(cl.msgs)-1]
	r.lastDelivery = now
	cl.markUnmatched(r, from, last)
	attempt := int64(1)
	if c.AutoAck {
		r = r.passed(last)
		cl.complete(&settled{cursor: r}, now)
	} else {
		cl.complete(&settled{cursor: r}, now) // which skips what the filter has marked
		for _, off := range cl.offs[:len(cl.msgs)] {
			cl.life(off).delivered = true
		}
		m.countDelivery(cl.groupPartition, r, from, last, cl.g.conflation)
		if c.Pinned && cl.p.q.opts.MaxDeliveries == 0 {
			r.headCount = 0
		}
		r.lease, r.until, r.batchEnd = lease, now+leaseLength(c, cl.p.q)*second, last
		r.until = outlast(r.until, runLimit(now, cl.p.q.opts.MaxRunSeconds))
		r.conflated, r.notBefore = cl.g.conflation, 0
		attempt = r.attempts
	}
	blamed, _ := m.lostAlone(cl.groupPartition)
	cl.g.set(cl.p, r, now)
	if !c.AutoAck {
		cl.noteDelivery(r, blamed && old.headCount > 2)
	}
	m.takeTokens(cl.groupPartition, len(cl.msgs))
	for i := range cl.msgs {
		if err := cl.p.msgs[cl.offs[i]].matches(&cl.msgs[i], attempt); err != nil {
			return claimed{}, fmt.Errorf("%s/%s offset %d: %w", cl.p.q.name, cl.p.name, cl.offs[i], err)
		}
	}
	return claimed{cl.groupPartition, old, len(cl.msgs), m.now}, nil
}

// countDelivery counts an attempt of the span and of its head (R10, A3).
func (m *model) countDelivery(l groupPartition, r *mCursor, from, last int, conflated bool) {
	again := r.attempts > 0 && from >= r.spanStart && from <= r.spanEnd
	if l.p.q.opts.MaxDeliveries > 0 {
		if again {
			r.isolate = max(r.isolate, r.spanEnd)
		}
		if r.isolate < from {
			r.isolate = 0
		}
	}
	if r.headOff != from {
		r.headOff, r.headCount = from, 0
	}
	r.headCount++
	// A conflated claim begins at the cursor, whichever message it delivers.
	again = again || conflated && r.redelivers(l.next(r))
	if !again || m.rules.Canary {
		r.attempts = 0
	}
	r.attempts++
	r.spanStart, r.spanEnd = from, last
}

// leaseLength is in seconds (R5).
func leaseLength(c *popCall, q *mQueue) int64 {
	switch {
	case c.LeaseSeconds > 0:
		return c.LeaseSeconds
	case c.Discovery || q.opts.LeaseTime == 0:
		return implicitTime
	}
	return q.opts.LeaseTime
}

// matches compares a delivered message with the stored one.
func (msg *mMsg) matches(d *consume.Delivered, attempt int64) error {
	switch {
	case string(d.TxnID) != msg.txn:
		return fmt.Errorf("transaction id %q, want %q", d.TxnID, msg.txn)
	case d.ID != msg.id:
		return fmt.Errorf("id %s, want %s", d.ID, msg.id)
	case string(d.Payload) != msg.payload:
		return fmt.Errorf("payload %s, want %s", d.Payload, msg.payload)
	case string(d.Headers) != msg.headers:
		return fmt.Errorf("headers %s, want %s", d.Headers, msg.headers)
	case d.HasProducer != (msg.producer != nil) || msg.producer != nil && string(d.Producer) != *msg.producer:
		return fmt.Errorf("producer %q, want %v", d.Producer, msg.producer)
	case int32(d.Priority) != msg.options.Priority || int32(d.TTLSeconds) != msg.options.TTLSeconds:
		return fmt.Errorf("priority %d and lifetime %d, want %+v", d.Priority, d.TTLSeconds, msg.options)
	case d.TraceID != msg.trace:
		return fmt.Errorf("trace id %s, want %s", d.TraceID, msg.trace)
	case d.Time < msg.time-millisecond || d.Time > msg.time+millisecond:
		return fmt.Errorf("stamped %d, want %d", d.Time, msg.time)
	case int64(d.Attempt) != attempt:
		return fmt.Errorf("delivery attempt %d, want %d", d.Attempt, attempt)
	}
	return nil
}

// giveBack undoes claims (R11).
func (m *model) giveBack(all []claimed, lease queend.ID) {
	now := m.timestamp()
	for _, c := range all {
		r := c.p.cursors[c.g]
		if c.p.q.parts[c.p.name] != c.p || m.queues[c.p.q.name] != c.p.q || c.p.q.groups[c.g.name] != c.g || r == nil || r.lease != lease {
			continue
		}
		m.refundTokens(c)
		back := c.before.clone()
		back.committed, back.retry, back.retryFor, back.errors = r.committed, r.retry, r.retryFor, r.errors
		back.failures = r.failures
		back.marks = r.marks
		back.settled, back.settledFrom, back.settledTo = r.settled, r.settledFrom, r.settledTo
		c.g.set(c.p, back, now)
	}
}

// mostOf returns how many of the n messages of a partition a pop may take (FL8).
func (c *popCall) mostOf(n int) int { return min(n, cmp.Or(c.PerPartition, n)) }
