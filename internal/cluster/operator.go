package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"queend/internal/cluster/peer"
)

// ChangeCode says why a change that an operator asked for was refused, or is not complete.
type ChangeCode string

// The codes of a ChangeError. After CodeLeaderChanged and CodeTimeout the change may still happen, and
// can safely be asked for again. After the others nothing more has changed.
const (
	CodeBadRequest      ChangeCode = "bad_request"
	CodeNotAMember      ChangeCode = "not_a_member"
	CodeNotALearner     ChangeCode = "not_a_learner"
	CodeInFlight        ChangeCode = "in_flight"
	CodeNoQuorum        ChangeCode = "no_quorum"
	CodeLastVoter       ChangeCode = "last_voter"
	CodeLearnerBehind   ChangeCode = "learner_behind"
	CodeAddressMismatch ChangeCode = "address_mismatch"
	CodeClusterVersion  ChangeCode = "cluster_version"
	CodeLeaderChanged   ChangeCode = "leader_changed"
	CodeTimeout         ChangeCode = "timeout"
	// CodeNotLeader means that the change must be sent to the leader.
	CodeNotLeader ChangeCode = "not_leader"
)

// ChangeError is the error of the Node methods that change the cluster.
type ChangeError struct {
	Code ChangeCode
	Text string
}

func (e *ChangeError) Error() string { return e.Text }

func refuse(code ChangeCode, format string, args ...any) error {
	return &ChangeError{Code: code, Text: fmt.Sprintf(format, args...)}
}

// A change is a goal. Called on the leader when no other change is under way, it reports that the goal
// has been reached, takes the next step towards it, or refuses. Every change can therefore be repeated.
type change func(ch *changes) (done bool, err error)

// pollInterval is how often a Node looks whether a change or a handover has ended.
const pollInterval = 10 * time.Millisecond

// change pursues a goal on the leader, one operator's at a time.
func (n *Node) change(ctx context.Context, goal change) error {
	if !n.operating.TryLock() {
		return refuse(CodeInFlight, "another change of the cluster is under way")
	}
	defer n.operating.Unlock()
	began := n.Route()
	if !began.Leads {
		return refuse(CodeNotLeader, "this member is not the leader")
	}
	for {
		if done, err := n.core.changes.pursue(began.Term, goal); done || err != nil {
			return err
		}
		if !peer.Sleep(ctx, pollInterval) {
			return refuse(CodeTimeout, "the change is not complete yet, and may still happen")
		}
	}
}

// pursue takes one step towards a goal, if this member still leads in a term.
func (ch *changes) pursue(term uint64, goal change) (done bool, err error) {
	err = refuse(CodeLeaderChanged, "the leader has changed, and the change may have happened: ask for it again")
	ch.do(func() {
		switch {
		case !ch.leads() && ch.handover.inTerm == term:
			err = refuse(CodeNotLeader, "this member has handed over the lead")
		case !ch.leads() || ch.term != term:
		case ch.allowed():
			if done, err = goal(ch); err == errNotYet {
				err = nil
			}
		default:
			err = nil
		}
	})
	return done, err
}

// AddLearner adds a member that has been prepared by Join. The leader promotes it when it has caught up.
func (n *Node) AddLearner(ctx context.Context, id uint64, address string) error {
	return n.change(ctx, addLearner(id, address))
}

func addLearner(id uint64, address string) change {
	return func(ch *changes) (bool, error) {
		known, holder := ch.members.find(id), ch.members.at(address)
		switch err := peer.CheckAddress(address); {
		case err != nil:
			return false, refuse(CodeBadRequest, "%v", err)
		case id == 0 || id > maxMemberID:
			return false, refuse(CodeBadRequest, "%d is not a member id: \"queend cluster join\" prints the id of a new member", id)
		case slices.Contains(ch.members.Removed, id):
			return false, refuse(CodeBadRequest, "member %d has been removed, and an id is never used again", id)
		case known.ID != 0 && known != holder:
			return false, refuse(CodeAddressMismatch, "member %d has the address %s", id, known.Address)
		case holder.ID != known.ID:
			return false, refuse(CodeAddressMismatch, "%s is the address of member %d", address, holder.ID)
		case known.ID != 0:
			return true, nil
		}
		return false, ch.proposeLearner(memberInfo{ID: id, Address: address})
	}
}

// Promote makes voters of learners that have caught up, or with force of any.
func (n *Node) Promote(ctx context.Context, ids []uint64, force bool) error {
	return n.change(ctx, promote(ids, force))
}

func promote(ids []uint64, force bool) change {
	return func(ch *changes) (bool, error) {
		var next memberInfo
		for _, id := range slices.Backward(ids) { // all are checked before the first is promoted
			switch m := ch.members.find(id); {
			case m.ID == 0:
				return false, refuse(CodeNotALearner, "%d is neither a learner nor a voter", id)
			case m.Voter:
			case !force && !ch.learnerCaughtUp(id):
				return false, refuse(CodeLearnerBehind, "member %d cannot be reached or has not caught up", id)
			default:
				next = m
			}
		}
		if next.ID == 0 {
			return true, nil
		}
		return false, ch.proposePromotion(next)
	}
}

// Remove removes a member for good. The leader does not remove itself: it hands over the lead, and
// returns CodeNotLeader.
func (n *Node) Remove(ctx context.Context, id uint64) error { return n.change(ctx, remove(id)) }

func remove(id uint64) change {
	return func(ch *changes) (bool, error) {
		next := ch.members.without(id)
		switch {
		case slices.Contains(ch.members.Removed, id):
			return true, nil
		case ch.members.find(id).ID == 0:
			return false, refuse(CodeNotAMember, "the cluster has no member %d", id)
		case len(next.voters()) == 0:
			return false, refuse(CodeLastVoter, "member %d is the only voter", id)
		case id != ch.self:
			return false, ch.proposeRemoval(id)
		}
		if err := ch.checkMajority(next); err != nil {
			return false, err
		}
		return transferLead(0)(ch)
	}
}

// SetVoters promotes the learners among ids, and then removes the other voters, one at a time.
func (n *Node) SetVoters(ctx context.Context, ids []uint64) error {
	return n.change(ctx, func(ch *changes) (bool, error) {
		if len(ids) == 0 {
			return false, refuse(CodeLastVoter, "a cluster needs at least one voter")
		}
		var result membership
		for _, id := range ids {
			if ch.members.find(id).ID == 0 {
				return false, refuse(CodeNotAMember, "the cluster has no member %d", id)
			}
			result = result.with(memberInfo{ID: id, Voter: true})
		}
		if err := ch.checkMajority(result); err != nil {
			return false, err
		}
		if done, err := promote(ids, false)(ch); !done {
			return false, err
		}
		extra := slices.DeleteFunc(ch.members.voters(), func(id uint64) bool { return slices.Contains(ids, id) })
		if len(extra) == 0 {
			return true, nil
		}
		// First those that store no entries in time, because removing another could cost the majority.
		first := max(slices.IndexFunc(extra, func(id uint64) bool { return id != ch.self && !ch.peers.helpsCommit(ch.peers.of(id)) }), 0)
		return remove(extra[first])(ch)
	})
}

// Transfer passes the lead to a voter, or with 0 to the one that can serve soonest. It returns nil when
// this member no longer leads, or if it is that voter.
func (n *Node) Transfer(ctx context.Context, to uint64) error {
	asked := false
	err := n.change(ctx, func(ch *changes) (bool, error) {
		if asked {
			return false, refuse(CodeTimeout, "the other member did not take over, so this one still leads")
		}
		asked = true
		return transferLead(to)(ch)
	})
	if refusal, ok := errors.AsType[*ChangeError](err); ok && asked && refusal.Code == CodeNotLeader {
		return nil
	}
	return err
}

func transferLead(to uint64) change {
	return func(ch *changes) (bool, error) {
		switch {
		case to == ch.self:
			return true, nil
		case to == 0 && ch.handover.successor() == 0:
			return false, refuse(CodeNoQuorum, "no other voter is ready to lead")
		case to != 0 && !ch.members.find(to).Voter:
			return false, refuse(CodeNotAMember, "the cluster has no voter %d", to)
		case to != 0 && !ch.handover.couldLead(to):
			return false, refuse(CodeLearnerBehind, "member %d cannot lead now, because %s", to, ch.handover.whyNotSuccessor(to))
		}
		ch.handover.begin(to)
		return false, nil
	}
}

// Upgrade raises the cluster version to the highest that this program knows, if every member knows it
// too. An older program refuses to start afterwards (CL25).
func (n *Node) Upgrade(ctx context.Context) error { return n.change(ctx, upgrade) }

func upgrade(ch *changes) (bool, error) {
	if ch.members.Version == MaxVersion {
		return true, nil
	}
	for _, m := range ch.members.others(ch.self) {
		if p := ch.peers.of(m.ID); !ch.peers.reachable(p) {
			return false, refuse(CodeClusterVersion, "member %d at %s cannot be reached, so its program is unknown", m.ID, m.Address)
		} else if p.MaxVersion < MaxVersion {
			return false, refuse(CodeClusterVersion, "member %d at %s knows only version %d: upgrade its program first", m.ID, m.Address, p.MaxVersion)
		}
	}
	next := ch.members
	next.Version = MaxVersion
	return false, ch.propose(raftpb.ConfChangeUpdateNode, ch.self, next)
}
