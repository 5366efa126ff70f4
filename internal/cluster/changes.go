package cluster

import (
	"cmp"
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"queend/internal/core/engine"
)

// mayChangeMembers reports whether this member leads and has applied every earlier change, so that
// its membership is the one that the next change will follow (CL21).
func (c *core) mayChangeMembers() bool {
	return c.leads() && !c.changing && c.termAt(c.applied) == c.term && !c.guards.leaving && !c.handover.active
}

// proposeChange proposes a change of one member, or of the settings, that results in next.
func (c *core) proposeChange(kind raftpb.ConfChangeType, id uint64, next membership) error {
	if err := c.checkMajority(next); err != nil {
		return err
	}
	err := c.raft.ProposeConfChange(&raftpb.ConfChange{Type: kind.Enum(), NodeId: new(id), Context: next.encode()})
	c.changing = err == nil
	return err
}

// checkMajority refuses a membership whose reachable voters are no majority (CL21).
func (c *core) checkMajority(next membership) error {
	if live := c.liveVoters(next); live < next.majority() {
		return refuse(CodeNoQuorum, "only %d of the %d voters after this change can be reached and keep up, and %d are needed: "+
			"start or mend the others first",
			live, len(next.voters()), next.majority())
	}
	return nil
}

// applyChange applies a committed conf-change entry.
func (c *core) applyChange(e *raftpb.Entry) {
	change, next, err := decodeChange(e)
	if err != nil {
		c.fail(err)
		return
	}
	c.raft.ApplyConfChange(change)
	c.noteRaftState()
	c.changing = false
	c.setMembers(next)
	c.repeatRound()
}

func (c *core) setMembers(next membership) {
	for _, m := range next.Members {
		if c.members.find(m.ID) != m {
			c.logger.Info("cluster: member", "id", m.ID, "address", m.Address, "voter", m.Voter)
		}
	}
	for _, m := range c.members.Members {
		if next.find(m.ID).ID == 0 {
			c.logger.Info("cluster: member removed", "id", m.ID, "address", m.Address)
			delete(c.peers, m.ID)
			c.host.forget(m.ID)
		}
	}
	if c.members = next; c.tenure != nil {
		c.tenure.adopt(next)
	}
	if slices.Contains(next.Removed, c.self) {
		c.disqualify(whyRemoved)
	}
}

// changeMembersIfDue proposes the changes that a leader makes by itself, and reports whether it has
// proposed one. It brings the shared settings in line with its own, and takes the next step for a
// learner that has caught up.
func (c *core) changeMembersIfDue() (proposed bool) {
	if !c.mayChangeMembers() {
		return false
	}
	if c.hasClusterKey() && !c.settingsAreOwn() {
		next := c.members
		next.IDWindowSeconds, next.KeyFingerprint = c.ownSettings()
		return c.proposeChange(raftpb.ConfChangeUpdateNode, c.self, next) == nil
	}
	for _, m := range c.members.Members {
		if !m.Voter && c.learnerCaughtUp(m.ID) && c.advanceLearner(m) {
			return true
		}
	}
	return false
}

// advanceLearner removes the member that a learner replaces, or else promotes the learner. While a
// voter is down it makes no promotion that raises the majority, as that of a fourth voter does,
// because the cluster would then depend on the newcomer (CL21).
func (c *core) advanceLearner(m memberInfo) (proposed bool) {
	switch voters := len(c.members.voters()); {
	case m.Replaces == c.self:
		c.beginHandOver(0)
		return false
	case c.members.find(m.Replaces).ID != 0:
		return c.proposeRemoval(m.Replaces) == nil
	case voters%2 == 0 || c.liveVoters(c.members) == voters:
		return c.proposePromotion(m) == nil
	}
	return false
}

// PromoteLag is how many entries a learner may be behind when it becomes a voter.
const PromoteLag = 1000

func (c *core) learnerCaughtUp(id uint64) bool {
	p := c.peer(id)
	return c.reachable(p) && p.Loaded && p.Applied+PromoteLag >= c.applied && c.matchOf(id) > 0
}

// liveVoters counts the voters of a membership that store entries in time, this member included.
func (c *core) liveVoters(m membership) (n int) {
	for _, id := range m.voters() {
		if id == c.self || c.helpsCommit(c.peer(id)) {
			n++
		}
	}
	return n
}

func (c *core) proposeLearner(m memberInfo) error {
	return c.proposeChange(raftpb.ConfChangeAddLearnerNode, m.ID, c.members.with(m))
}

func (c *core) proposePromotion(m memberInfo) error {
	return c.proposeChange(raftpb.ConfChangeAddNode, m.ID, c.members.with(memberInfo{ID: m.ID, Address: m.Address, Voter: true}))
}

// errNotYet means that a change must be asked for again shortly.
var errNotYet = errors.New("waiting to hear from the other voters")

// proposeRemoval removes a member, once a majority of those that remain has been heard from after the
// removal was first wanted. A voter that has just failed still counts as reachable for a moment, and a
// removal cannot be undone (CL21).
func (c *core) proposeRemoval(id uint64) error {
	next, wish := c.members.without(id), &c.peer(id).removal
	if err := c.checkMajority(next); err != nil {
		return err
	}
	if c.since(wish.last) > SilenceLimit {
		wish.first = c.now()
	}
	wish.last = c.now()
	heard := 0
	for _, voter := range next.voters() {
		if voter == c.self || c.peer(voter).reportedAt > wish.first+tickInterval.Microseconds() { // earlier ones were on their way
			heard++
		}
	}
	if heard < next.majority() {
		return errNotYet
	}
	return c.proposeChange(raftpb.ConfChangeRemoveNode, id, next)
}

// matchOf returns the last entry that a member has acknowledged to this leader.
func (c *core) matchOf(id uint64) (match uint64) {
	c.raft.WithProgress(func(of uint64, _ raft.ProgressType, p tracker.Progress) {
		if of == id {
			match = p.Match
		}
	})
	return match
}

func (c *core) ownSettings() (idWindowSeconds int64, keyFingerprint string) {
	return cmp.Or(c.config.Broker.TxnWindowSeconds, engine.DefaultTxnWindowSeconds), c.guards.keys[0]
}

func (c *core) settingsAreOwn() bool {
	window, key := c.ownSettings()
	return c.members.IDWindowSeconds == window && c.members.KeyFingerprint == key
}
