package delivery

import (
	"slices"

	"queend"
	"queend/internal/state"
)

// This file connects the isolation of a group with its cursors and its ready partitions.

const (
	// maxCalled is how many suspects are made ready at once, which fills the largest pop. Each claim calls the next.
	maxCalled = 64
	// recheckHeld is how often a held suspect is examined again. Those before it in the line may never be claimed,
	// because their key is paused or no worker asks for their partition.
	recheckHeld = 5 * state.Second
)

func isolationOf(g *state.Group) *isolation {
	if Of(g).isolation == nil {
		Of(g).isolation = &isolation{trials: map[state.Address]trial{}, blame: map[state.Address]blame{}}
	}
	return Of(g).isolation
}

// HasSuspects reports whether a group has messages that are suspected of crashing its workers.
func HasSuspects(g *state.Group) bool { return Of(g).isolation != nil }

// losses returns how many deliveries the next message has lost, if the partition has no live lease.
func (pos Position) losses() int64 {
	if f := pos.Cursor.InflightOrZero(); f.HeadOffset >= pos.Next {
		return f.HeadAttempts
	}
	return 0
}

// AtLimit reports whether the message at the cursor's HeadOffset is to be given up: it has lost all the deliveries
// that the queue allows, and the last one alone.
func (pos Position) AtLimit(g *state.Group, p *state.Partition) bool {
	limit, x := p.Queue.Options.MaxDeliveries, Of(g).isolation
	return x != nil && limit > 0 && pos.losses() >= limit && x.blame[headOf(p)] == certain
}

// IsolatedUntil returns until when at the latest the next message waits for other suspects, or 0.
func (pos Position) IsolatedUntil(g *state.Group, p *state.Partition) int64 {
	x := Of(g).isolation
	if x == nil || pos.losses() == 0 || pos.AtLimit(g, p) {
		return 0
	}
	return x.heldUntil(pos.losses(), patience(&p.Queue.Options, pos.losses(), leaseLength(pos.Cursor)))
}

// yields reports whether the next message must give way to a suspect with fewer losses, whatever its priority.
func (pos Position) yields(g *state.Group) bool {
	x := Of(g).isolation
	return x != nil && pos.losses() > 1 && pos.losses() > x.waiting.fewestLosses()
}

// leaseLength includes the extensions. The cursor may be nil.
func leaseLength(cur *state.Cursor) int64 {
	f := cur.InflightOrZero()
	return f.LeaseUntil - f.Claimed
}

// headOf names the trial of an ordered partition, which has one at a time.
func headOf(p *state.Partition) state.Address { return jobAt(p, queend.NoOffset) }

// trialAfter describes a delivery, given the losses with it, and says whether it is a trial. Under a limit of 1 or 2
// every delivery is, because a message reaches that limit before it is kept apart.
func trialAfter(g *state.Group, losses, began int64) (t trial, is bool) {
	t = trial{losses: max(losses-1, 0), began: began}
	limit := g.Queue.Options.MaxDeliveries
	return t, t.losses > 0 || limit == 1 || limit == 2
}

func trialOf(g *state.Group, cur *state.Cursor) (t trial, is bool) {
	return trialAfter(g, cur.Inflight.HeadAttempts, cur.LastDelivery)
}

// claimPatience returns the patience for the trial of a claim. old is the cursor before it, and may be nil.
func claimPatience(g *state.Group, t trial, old, cur *state.Cursor) int64 {
	return patience(&g.Queue.Options, t.losses, max(leaseLength(old), leaseLength(cur)))
}

// PlanTrial counts a claim that is not committed yet, so that the same pop takes no suspect that must stay apart from
// it.
func PlanTrial(g *state.Group, old, cur *state.Cursor) {
	if !cur.HasLease() {
		return
	}
	if t, _ := trialOf(g, cur); t.losses > 0 {
		isolationOf(g).join(t, claimPatience(g, t, old, cur)).planned++
	}
}

func beginTrial(p *state.Partition, g *state.Group, old, cur *state.Cursor, blamed bool) {
	if t, is := trialOf(g, cur); is {
		t.blamed = blamed
		isolationOf(g).begin(headOf(p), t, claimPatience(g, t, old, cur))
	}
}

func loseTrial(p *state.Partition, g *state.Group, cur *state.Cursor, at int64) {
	x, f := Of(g).isolation, cur.Inflight
	if cur.HasLease() {
		at = min(at, f.LeaseUntil)
	}
	others := Of(g).leased
	if p.Cursors.Find(g.ID).HasLease() {
		others--
	}
	b := x.lost(headOf(p), at, patience(&g.Queue.Options, f.HeadAttempts, leaseLength(cur)), others > 0)
	if b != shared && f.AttemptStart == f.AttemptEnd {
		x.blame[headOf(p)] = b
	}
}

// followTrials begins and ends the trial of a partition after cur has replaced old. Either may be nil.
func followTrials(p *state.Partition, g *state.Group, old, cur *state.Cursor) {
	now, was, is := p.LastUse, old.InflightOrZero(), cur.InflightOrZero()
	blamed := false
	if x := Of(g).isolation; x != nil {
		stillCounted := is.HeadAttempts > 0 && is.HeadAttempts == was.HeadAttempts && is.HeadOffset == was.HeadOffset
		t, onTrial := x.trials[headOf(p)]
		switch {
		case is.Lease == was.Lease:
			if is.LeaseUntil > was.LeaseUntil {
				x.extended(t)
			}
		case onTrial && (stillCounted || !old.Leased(now)):
			loseTrial(p, g, old, now)
		case onTrial:
			x.acked(headOf(p))
		case stillCounted && old.Leased(now): // a first delivery is released
			x.noteLoss(0, now)
		}
		blamed = x.blame[headOf(p)] != shared && was.HeadAttempts > 2 // before that it was not kept apart
		if !stillCounted || cur.Leased(now) {
			delete(x.blame, headOf(p))
		}
		x.waiting.remove(p.ID)
	}
	claimed := cur.HasLease() && is.Claimed == now // even for no time at all
	if claimed || cur.Leased(now) {
		beginTrial(p, g, old, cur, blamed)
	}
}

// expireTrial ends the trial of a partition if its lease has expired, for which there is no event.
func (d *Dispatcher) expireTrial(p *state.Partition, g *state.Group, now int64) {
	cur := p.Cursors.Find(g.ID)
	if _, onTrial := Of(g).isolation.trials[headOf(p)]; onTrial && !cur.Leased(now) {
		loseTrial(p, g, cur, now)
		d.callSuspects(g)
	}
}

// lineUp keeps a partition in the line of suspects for as long as only isolation or a pop is missing.
func (d *Dispatcher) lineUp(p *state.Partition, g *state.Group, status Readiness, now int64) {
	switch x := Of(g).isolation; status {
	case Isolated:
		x.waiting.hold(p, p.Cursors.Find(g.ID).Inflight.HeadAttempts)
		d.Arm(p, g, now+recheckHeld)
	case Ready:
		x.waiting.noteReady(p.ID)
	case Idle, Waiting, Crowded:
		x.waiting.remove(p.ID)
	}
}

// callSuspects puts the suspects whose turn it is before all ready partitions. Behind a backlog, each step of a round
// would take as long as that backlog.
func (d *Dispatcher) callSuspects(g *state.Group) {
	switch x := Of(g).isolation; {
	case x == nil:
	case x.empty():
		Of(g).isolation = nil
	case len(x.waiting.places) > 0:
		losses := x.waiting.fewestLosses()
		for _, p := range slices.Backward(x.waiting.heldAmongFirst(x.room(losses, maxCalled), losses)) {
			d.UpdateReadiness(p, g)
			(&Taking{Partition: p, Group: g, priority: PriorityOf(g, p)}).PutFirst()
		}
	}
}

// forgetTrials is for a partition that is being deleted.
func (d *Dispatcher) forgetTrials(p *state.Partition, g *state.Group) {
	x := Of(g).isolation
	if x == nil {
		return
	}
	if _, onTrial := x.trials[headOf(p)]; onTrial {
		x.end(headOf(p))
	}
	delete(x.blame, headOf(p))
	x.waiting.remove(p.ID)
	d.callSuspects(g)
}

// restoreLeases derives the index of leases and the trials from the cursors, so that a message is given up even if it
// ends the broker with its worker. If the group has had a delivery since a loss, the cursors may no longer show what
// else was lost at that time. Such a message is tried again.
func (d *Dispatcher) restoreLeases() {
	lastDelivery := map[queend.GroupID]int64{}
	var unacked []GroupPartition
	for p := range d.state.Partitions.Unpacked {
		for cur := range p.Cursors.All() {
			limit := p.Queue.Options.MaxDeliveries
			released := limit > 0 && cur.InflightOrZero().HeadAttempts >= limit // a nack leaves fewer
			if !released && !cur.HasOutstanding() {
				continue
			}
			if g := d.state.Groups[cur.Group]; g != nil {
				d.leaseHeld(p, g, cur)
				if _, known := lastDelivery[g.ID]; !known {
					lastDelivery[g.ID] = d.lastDeliveryTo(g)
				}
				unacked = append(unacked, GroupPartition{p, g})
			}
		}
	}
	for _, at := range unacked {
		cur := at.Partition.Cursors.Find(at.Group.ID)
		if cur.Jobs() != nil {
			d.restoreJobs(at.Partition, at.Group, lastDelivery[cur.Group])
			continue
		}
		end := max(cur.Inflight.LeaseUntil, cur.LastDelivery+1)
		if end > lastDelivery[cur.Group] {
			overLimit := cur.Inflight.HeadAttempts > at.Group.Queue.Options.MaxDeliveries
			beginTrial(at.Partition, at.Group, nil, cur, overLimit)
		} else if t, is := trialOf(at.Group, cur); is {
			isolationOf(at.Group).noteLoss(t.losses, end)
		}
	}
}

func (d *Dispatcher) lastDeliveryTo(g *state.Group) int64 {
	last := g.Finished.LastDelivery
	for p := range d.state.Partitions.Views(g.Queue.WalkBusy().Rest()) {
		if cur := p.Cursors.Find(g.ID); cur != nil {
			last = max(last, cur.LastDelivery)
		}
	}
	return last
}
