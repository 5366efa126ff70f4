package cluster

import "time"

// handover is a planned change of leader. The leader holds new requests, lets the others commit,
// retires its broker and only then transfers the lead, so that no request has an unknown outcome.
type handover struct {
	active      bool
	to          uint64
	term        uint64
	began       int64
	transferred bool // Raft has been asked
}

const (
	// handOverPause lets the requests that already have the broker append their records.
	handOverPause = 20 * time.Millisecond
	// drainLimit is how long a handover waits for the broker to become idle.
	drainLimit = time.Second
	// handOverLimit is when a handover is given up. Raft abandons a transfer after an election timeout.
	handOverLimit = drainLimit + 2*electionTicks*tickInterval
)

// beginHandOver starts to pass the lead to a member, or with 0 to the best one. It does nothing if no
// other member could lead.
func (c *core) beginHandOver(to uint64) {
	if to == 0 {
		to = c.successor()
	}
	if to != 0 && c.leads() && !c.handover.active {
		c.logger.Info("cluster: handing over the lead", "to", to)
		c.handover = handover{active: true, to: to, term: c.term, began: c.now()}
	}
}

func (c *core) continueHandOver() {
	h := &c.handover
	if !h.active {
		return
	}
	waited := c.since(h.began)
	if c.leads() && waited >= handOverLimit {
		*h = handover{} // a later loss of the lead is not its result
		return
	}
	if h.active = c.leads() && c.term == h.term; !h.active || h.transferred || waited < handOverPause {
		return
	}
	if t := c.tenure; t != nil && t.term != 0 {
		if waited < drainLimit && !t.retired() && !t.stream.idle() {
			return
		}
		t.stream.retire()
	}
	h.transferred = true
	c.raft.TransferLeader(h.to)
}

// handingOver continues a handover without waiting for the next tick, and reports whether one is
// still under way.
func (c *core) handingOver() (active bool) {
	c.do(func() { active = c.handover.active })
	return active
}

// leave hands over the lead for good, because the member is about to stop.
func (c *core) leave() {
	c.do(func() {
		c.beginHandOver(0)
		c.guards.leaving = true
	})
}

// couldLead reports whether another member could take over at once.
func (c *core) couldLead(id uint64) bool {
	p := c.peer(id)
	return id != c.self && c.members.find(id).Voter && c.reachable(p) && p.MayLead && p.Applied+readyLag >= c.applied && !c.spares(id)
}

// whyNotSuccessor explains why couldLead is false for a voter.
func (c *core) whyNotSuccessor(id uint64) string {
	switch p := c.peer(id); {
	case !c.reachable(p):
		return "it cannot be reached"
	case p.Damaged:
		return "it is damaged"
	case p.Trouble != "":
		return p.Trouble
	case p.Loaded && !p.MayLead:
		return "it is stopping, or lacks the encryption key"
	}
	return "it has not caught up"
}

// successor returns the member that can serve soonest, if possible one without a problem, or 0.
func (c *core) successor() (best uint64) {
	better := func(id uint64) bool {
		if fit := c.isFit(id); fit != c.isFit(best) {
			return fit
		}
		return c.peer(id).Applied > c.peer(best).Applied
	}
	for _, id := range c.members.voters() {
		if c.couldLead(id) && (best == 0 || better(id)) {
			best = id
		}
	}
	return best
}

// checkBacklog makes a new leader hand over while it cannot apply the log, because its flushes are slow
// or fail. The lead goes only to a member that has applied more, so it cannot pass back and forth.
func (c *core) checkBacklog() {
	if t := c.tenure; !c.leads() || t == nil || t.term != 0 || !t.replica.Backlogged() {
		return
	}
	if to := c.successor(); to != 0 && c.peer(to).Applied > c.ownReport().Applied {
		c.beginHandOver(to)
	}
}
