package cluster

import "time"

// handover is a planned change of leader. The leader holds new requests, lets the others commit,
// retires its broker and only then transfers the lead, so that no request has an unknown outcome.
type handover struct {
	*shared
	peers *peers
	room  *room

	leaving     bool // the member hands over the lead in order to stop
	active      bool
	to          uint64
	inTerm      uint64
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

// begin starts to pass the lead to a member, or with 0 to the best one. It does nothing if no
// other member could lead.
func (h *handover) begin(to uint64) {
	if to == 0 {
		to = h.successor()
	}
	if to != 0 && h.leads() && !h.active {
		h.logger.Info("cluster: handing over the lead", "to", to)
		h.active, h.transferred, h.to, h.inTerm, h.began = true, false, to, h.term, h.now()
	}
}

func (h *handover) advance() {
	if !h.active {
		return
	}
	waited := h.since(h.began)
	if h.leads() && waited >= handOverLimit {
		h.active, h.inTerm = false, 0 // a later loss of the lead is not its result
		return
	}
	h.active = h.leads() && h.term == h.inTerm
	if !h.active || h.transferred || waited < handOverPause {
		return
	}
	if t := h.tenure; t != nil && t.term != 0 {
		if waited < drainLimit && !t.retired() && !t.stream.idle() {
			return
		}
		t.stream.retire()
	}
	h.transferred = true
	h.raft.TransferLeader(h.to)
}

// poll continues a handover without waiting for the next tick, and reports whether one is
// still under way.
func (h *handover) poll() (active bool) {
	h.do(func() { active = h.active })
	return active
}

// leave hands over the lead for good, because the member is about to stop.
func (h *handover) leave() {
	h.do(func() {
		h.begin(0)
		h.leaving = true
	})
}

// couldLead reports whether another member could take over at once.
func (h *handover) couldLead(id uint64) bool {
	p := h.peers.of(id)
	return id != h.self && h.members.find(id).Voter && h.peers.reachable(p) && p.MayLead && p.Applied+readyLag >= h.applied && !h.room.spares(id)
}

// whyNotSuccessor explains why couldLead is false for a voter.
func (h *handover) whyNotSuccessor(id uint64) string {
	switch p := h.peers.of(id); {
	case !h.peers.reachable(p):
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
func (h *handover) successor() (best uint64) {
	better := func(id uint64) bool {
		if fit := h.peers.isFit(id); fit != h.peers.isFit(best) {
			return fit
		}
		return h.peers.of(id).Applied > h.peers.of(best).Applied
	}
	for _, id := range h.members.voters() {
		if h.couldLead(id) && (best == 0 || better(id)) {
			best = id
		}
	}
	return best
}

// checkBacklog makes a new leader hand over while it cannot apply the log, because its flushes are slow
// or fail. The lead goes only to a member that has applied more, so it cannot pass back and forth.
func (h *handover) checkBacklog() {
	if t := h.tenure; !h.leads() || t == nil || t.term != 0 || !t.replica.Backlogged() {
		return
	}
	if to := h.successor(); to != 0 && h.peers.of(to).Applied > h.brokerApplied() {
		h.begin(to)
	}
}

// fitSuccessor returns a member that could lead at once and has no problem, or 0.
func (h *handover) fitSuccessor() uint64 {
	if id := h.successor(); id != 0 && h.peers.isFit(id) {
		return id
	}
	return 0
}
