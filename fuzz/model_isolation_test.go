package fuzz

import "slices"

// The model knows exactly which message is given up, from the times of all deliveries (A3). It leaves open in which
// order suspects take turns, and the tests of package broker check that each gets one.

// mDelivery is one lease on one partition.
type mDelivery struct {
	p               *mPart
	losses          int64 // of its first message, before it
	from, to        int64
	single          bool // it had one message
	acked           bool
	ended           bool // its cursor no longer has the lease
	blamed          bool // the delivery before it was lost alone
	judged, crowded bool // it is lost, and the group had other leases then
	counts          bool // it is the last loss of the message that is next in its partition
}

func (l groupPartition) noteDelivery(r *mCursor, blamed bool) {
	d := &mDelivery{
		p: l.p, losses: max(r.headCount-1, 0), from: r.lastDelivery, to: max(r.until, r.lastDelivery+1),
		single: r.spanStart == r.spanEnd, ended: r.lease.IsZero(), counts: true, blamed: blamed,
	}
	if limit := l.p.q.opts.MaxDeliveries; d.losses > 0 || limit == 1 || limit == 2 {
		l.g.deliveries = append(l.g.deliveries, d)
	}
}

// followDelivery is called before a cursor is replaced.
func (l groupPartition) followDelivery(r *mCursor, now int64) {
	l.g.judge(now)
	old, known := l.g.cursor(l.p), false
	sameCount := r.headCount > 0 && r.headCount == old.headCount && r.headOff == old.headOff
	for _, d := range l.g.deliveries {
		switch {
		case d.p != l.p:
			continue
		case d.ended:
		case r.lease == old.lease:
			d.to, known = r.until, true
		default:
			d.acked, d.to, d.ended = now < d.to && !sameCount, min(d.to, now), true
			known = true
		}
		d.counts = d.counts && sameCount
	}
	l.g.judge(now)
	switch {
	case known || !old.live(now):
	case r.lease == old.lease: // the limit may have changed
		l.noteDelivery(r, false)
	case sameCount: // a first delivery is released
		l.g.deliveries = append(l.g.deliveries, &mDelivery{p: l.p, from: now, to: now, ended: true})
	}
}

// judge notes for the deliveries that have just ended whether other partitions are leased.
func (g *mGroup) judge(now int64) {
	for _, d := range g.deliveries {
		if !d.judged && d.to <= now {
			d.judged = true
			d.crowded = slices.ContainsFunc(g.q.order, func(p *mPart) bool { return p != d.p && !g.cursor(p).lease.IsZero() })
		}
	}
}

// recallDeliveries keeps what the cursors show after a restart.
func (m *model) recallDeliveries() {
	for _, q := range m.queues {
		for _, g := range q.groups {
			g.deliveries = nil
			var last int64
			for _, p := range q.order {
				r := g.cursor(p)
				last = max(last, r.lastDelivery)
				if limit := q.opts.MaxDeliveries; !r.lease.IsZero() || (limit > 0 && r.headCount >= limit) {
					groupPartition{g, p}.noteDelivery(r, r.headCount > limit)
				}
			}
			for _, d := range g.deliveries {
				d.counts = d.to > last
			}
		}
	}
}

// atLimit reports whether the counted message of a partition without a live lease must be given up.
func (m *model) atLimit(l groupPartition) bool {
	limit := l.p.q.opts.MaxDeliveries
	_, surely := m.lostAlone(l)
	return surely && limit > 0 && l.g.cursor(l.p).headCount >= limit
}

// lostAlone reports whether no other suspect was lost with the last delivery of a partition, and whether that is
// enough.
func (m *model) lostAlone(l groupPartition) (alone, surely bool) {
	l.g.judge(m.clock())
	i := slices.IndexFunc(l.g.deliveries, func(d *mDelivery) bool { return d.p == l.p && d.counts })
	if i < 0 {
		return false, false
	}
	last := l.g.deliveries[i]
	lostWith := func(leastLosses int64) bool {
		return slices.ContainsFunc(l.g.deliveries, func(other *mDelivery) bool {
			overlaps := other.from <= last.to && other.to > last.from
			cleared := other.acked && other.to < last.to
			return other != last && other.losses >= leastLosses && overlaps && !cleared
		})
	}
	if last.losses < 2 {
		alone = last.single && !lostWith(0)
		return alone, alone
	}
	alone = last.single && !lostWith(1)
	return alone, alone && (last.blamed || (!last.crowded && !lostWith(0)))
}

// mayBeIsolated reports whether a partition may have to wait for another suspect.
func (m *model) mayBeIsolated(l groupPartition) bool {
	own := m.lossesOf(l)
	return own > 0 && slices.ContainsFunc(l.p.q.order, func(p *mPart) bool {
		other := m.lossesOf(groupPartition{l.g, p})
		return p != l.p && other > 0 && max(own, other) > 1
	})
}

// lossesOf returns the losses of the message that a partition has delivered, or will deliver next.
func (m *model) lossesOf(l groupPartition) int64 {
	if r := l.g.cursor(l.p); !r.live(m.clock()) {
		return r.headCount
	}
	for _, d := range l.g.deliveries {
		if d.p == l.p && !d.ended {
			return d.losses
		}
	}
	return 0
}

// survived takes back the count of a delivery that was not lost.
func (r *mCursor) survived(limit int64) {
	r.headCount = max(r.headCount-1, 0)
	if limit > 0 {
		r.headCount = min(r.headCount, limit-1)
	}
}
