package cluster

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// changes proposes and applies changes of the members, one at a time.
type changes struct {
	*shared
	peers    *peers
	handover *handover

	pending bool // this leader has proposed a change that is not applied yet
}

// allowed reports whether this member leads and has applied every earlier change, so that
// its membership is the one that the next change will follow (CL21).
func (ch *changes) allowed() bool {
	return ch.leads() && !ch.pending && ch.termAt(ch.applied) == ch.term && !ch.handover.leaving && !ch.handover.active
}

// propose proposes a change of one member, or of the settings, that results in next.
func (ch *changes) propose(kind raftpb.ConfChangeType, id uint64, next membership) error {
	if err := ch.checkMajority(next); err != nil {
		return err
	}
	err := ch.raft.ProposeConfChange(&raftpb.ConfChange{Type: kind.Enum(), NodeId: new(id), Context: next.encode()})
	ch.pending = err == nil
	return err
}

// checkMajority refuses a membership whose reachable voters are no majority (CL21).
func (ch *changes) checkMajority(next membership) error {
	if live := ch.peers.liveVoters(next); live < next.majority() {
		return refuse(CodeNoQuorum, "only %d of the %d voters after this change can be reached and keep up, and %d are needed: "+
			"start or mend the others first",
			live, len(next.voters()), next.majority())
	}
	return nil
}

func (ch *changes) setMembers(next membership) {
	for _, m := range next.Members {
		if ch.members.find(m.ID) != m {
			ch.logger.Info("cluster: member", "id", m.ID, "address", m.Address, "voter", m.Voter)
		}
	}
	for _, m := range ch.members.Members {
		if next.find(m.ID).ID == 0 {
			ch.logger.Info("cluster: member removed", "id", m.ID, "address", m.Address)
			delete(ch.peers.byID, m.ID)
			ch.host.forget(m.ID)
		}
	}
	ch.members = next
	if ch.tenure != nil {
		ch.tenure.adopt(next)
	}
	if slices.Contains(next.Removed, ch.self) {
		ch.disqualify(whyRemoved)
	}
}

// proposeIfDue proposes the changes that a leader makes by itself, and reports whether it has
// proposed one. It brings the cluster version and the shared settings in line with its own, and takes
// the next step for a learner that has caught up.
func (ch *changes) proposeIfDue() (proposed bool) {
	if !ch.allowed() {
		return false
	}
	if ch.members.Version < minVersion {
		next := ch.members
		next.Version = minVersion
		return ch.peers.tooOld() == 0 && ch.propose(raftpb.ConfChangeUpdateNode, ch.self, next) == nil
	}
	if ch.hasClusterKey() && !ch.settingsAreOwn() {
		next := ch.members
		next.IDWindowSeconds, next.KeyFingerprint = ch.ownSettings()
		return ch.propose(raftpb.ConfChangeUpdateNode, ch.self, next) == nil
	}
	for _, m := range ch.members.Members {
		if !m.Voter && ch.learnerCaughtUp(m.ID) && ch.advanceLearner(m) {
			return true
		}
	}
	return false
}

// advanceLearner removes the member that a learner replaces, or else promotes the learner. While a
// voter is down it makes no promotion that raises the majority, as that of a fourth voter does,
// because the cluster would then depend on the newcomer (CL21).
func (ch *changes) advanceLearner(m memberInfo) (proposed bool) {
	switch voters := len(ch.members.voters()); {
	case m.Replaces == ch.self:
		ch.handover.begin(0)
		return false
	case ch.members.find(m.Replaces).ID != 0:
		return ch.proposeRemoval(m.Replaces) == nil
	case voters%2 == 0 || ch.peers.liveVoters(ch.members) == voters:
		return ch.proposePromotion(m) == nil
	}
	return false
}

// PromoteLag is how many entries a learner may be behind when it becomes a voter.
const PromoteLag = 1000

func (ch *changes) learnerCaughtUp(id uint64) bool {
	p := ch.peers.of(id)
	isClose := p.Loaded && p.Applied+PromoteLag >= ch.applied
	needsSnapshot := ch.peers.matchOf(id) < ch.disk.log.Base().Index // for which it may delete its state (CL32)
	return ch.peers.reachable(p) && isClose && !needsSnapshot
}

func (ch *changes) proposeLearner(m memberInfo) error {
	return ch.propose(raftpb.ConfChangeAddLearnerNode, m.ID, ch.members.with(m))
}

func (ch *changes) proposePromotion(m memberInfo) error {
	return ch.propose(raftpb.ConfChangeAddNode, m.ID, ch.members.with(memberInfo{ID: m.ID, Address: m.Address, Voter: true}))
}

// errNotYet means that a change must be asked for again shortly.
var errNotYet = errors.New("waiting to hear from the other voters")

// proposeRemoval removes a member, once a majority of those that remain has been heard from after the
// removal was first wanted. A voter that has just failed still counts as reachable for a moment, and a
// removal cannot be undone (CL21).
func (ch *changes) proposeRemoval(id uint64) error {
	next, wish := ch.members.without(id), &ch.peers.of(id).removal
	if err := ch.checkMajority(next); err != nil {
		return err
	}
	if ch.since(wish.last) > SilenceLimit {
		wish.first = ch.now()
	}
	wish.last = ch.now()
	heard := 0
	for _, voter := range next.voters() {
		if voter == ch.self || ch.peers.of(voter).reportedAt > wish.first+tickInterval.Microseconds() { // earlier ones were on their way
			heard++
		}
	}
	if heard < next.majority() {
		return errNotYet
	}
	return ch.propose(raftpb.ConfChangeRemoveNode, id, next)
}
