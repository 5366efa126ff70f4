package delivery

import (
	"cmp"
	"slices"

	"queend/internal/state"
)

// noJobs stands for the index of a cursor without open jobs, and is never changed.
var noJobs jobIndex

// indexOf returns the index of a cursor for reading.
func indexOf(p *state.Partition, g *state.Group) *jobIndex {
	return cmp.Or(Of(g).jobs.find(p), &noJobs)
}

// ownIndex returns the index of a cursor, which it creates if needed.
func (d *Dispatcher) ownIndex(p *state.Partition, g *state.Group) *jobIndex {
	x := Of(g).jobs.find(p)
	if x == nil {
		x = newJobIndex()
		Of(g).jobs.put(p, x)
		d.charge(g, x, jobUsage{bytes: indexBytes}, 1)
	}
	return x
}

// SpanSplit puts the parts of a span in its place.
func (d *Dispatcher) SpanSplit(p *state.Partition, g *state.Group, whole, left, right *state.JobSpan) {
	x := d.ownIndex(p, g)
	timed := x.remove(whole)
	d.charge(g, x, usageOf(whole), -1)
	for _, part := range [...]*state.JobSpan{left, right} {
		x.add(part, timed)
		d.charge(g, x, usageOf(part), 1)
	}
}

// SpansReplaced updates the index, the leases and the trials. span is nil if the jobs are done.
func (d *Dispatcher) SpansReplaced(p *state.Partition, g *state.Group, replaced []*state.JobSpan, span *state.JobSpan) {
	x := d.ownIndex(p, g)
	followJobTrials(p, g, replaced, span)
	d.followUnion(p, g, replaced, span)
	for _, old := range replaced {
		x.remove(old)
		d.charge(g, x, usageOf(old), -1)
	}
	if span != nil {
		d.addSpan(p, g, x, span)
	}
	for _, old := range replaced { // last, so that an extended lease keeps its holder
		d.dropIfEmpty(p, g, x, old)
	}
}

func (d *Dispatcher) addSpan(p *state.Partition, g *state.Group, x *jobIndex, span *state.JobSpan) {
	x.add(span, span.Until != 0)
	d.charge(g, x, usageOf(span), 1)
	if at := (GroupPartition{p, g}); span.Unacked && !slices.Contains(d.LeasedBy(span.Lease), at) {
		d.addHeld(span.Lease, at)
	}
}

// dropIfEmpty takes a partition from the lease of a span, unless that holds other jobs there.
func (d *Dispatcher) dropIfEmpty(p *state.Partition, g *state.Group, x *jobIndex, span *state.JobSpan) {
	if span.Unacked && x.firstOf(span.Lease) == nil {
		d.dropHeld(span.Lease, GroupPartition{p, g})
	}
}

// JobsChanged is CursorChanged for jobs.
func (d *Dispatcher) JobsChanged(p *state.Partition, g *state.Group, finished int64) {
	if finished > 0 {
		Of(g).Progress.Add(p.LastUse, finished)
	}
	forgetDamage(p, g)
	if p.Cursors.Find(g.ID).Jobs() == nil {
		d.forgetJobs(p, g)
	}
	d.UpdateReadiness(p, g)
	d.callSuspects(g)
	d.callCrowded(g)
}

// forgetJobs drops the index of a cursor, with the leases and trials of the jobs that are still in it.
func (d *Dispatcher) forgetJobs(p *state.Partition, g *state.Group) {
	x := Of(g).jobs.find(p)
	if x == nil {
		return
	}
	for span := range x.leases.while(x.leases.first(), anySpan) {
		d.dropHeld(span.Lease, GroupPartition{p, g})
		d.lapsed.use(span.Lease)
	}
	if x.usage.open > 0 {
		forgetJobTrials(p, g)
	}
	d.forgetUnion(p, x)
	d.charge(g, x, x.usage, -1)
	Of(g).jobs.remove(p)
}

// advanceStep is how many spans one call of advance moves.
const advanceStep = 2048

// advance notes the leases and delays that have ended, for which there is no event. It reports whether a lease was
// among them.
func (d *Dispatcher) advance(p *state.Partition, g *state.Group, now int64) (expired bool) {
	x := indexOf(p, g)
	for n := 0; n < advanceStep && x.nextEnd() <= now; n++ {
		span := x.timed.first()
		x.remove(span)
		x.add(span, false)
		if span.Unacked {
			expired = true
			d.chargeExpiry(span.Lease, span.Claimed, span.Until)
			d.lapsed.use(span.Lease)
			d.dropIfEmpty(p, g, x, span)
			endJobTrials(p, g, span, now)
			if span.Len() == 1 && JobAtLimit(p, g, span.First, &span.JobState) {
				x.blamed = span
			}
		}
	}
	return expired
}

// restoreJobs is restoreLeases for a cursor with open jobs, given the time of the group's last delivery.
func (d *Dispatcher) restoreJobs(p *state.Partition, g *state.Group, lastDelivery int64) {
	x, jobs := d.ownIndex(p, g), p.Cursors.Find(g.ID).Jobs()
	for span := range jobs.Overlapping(0, jobs.Next) {
		d.addSpan(p, g, x, span)
		restoreJobTrials(p, g, span, lastDelivery)
	}
}
