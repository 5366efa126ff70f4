package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"queend"
	"queend/internal/cluster/peer"
)

// admit decides whether another process may connect as a member. An unknown id is accepted, because
// a member that lags may not have heard of the leader yet (CL19).
func (ch *changes) admit(hello peer.Hello) error {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	cluster, known := ch.identity.Cluster, ch.members.find(hello.From)
	switch {
	case cluster.IsZero():
		return errNotJoined
	case hello.Cluster != cluster && (hello.Kind != peer.KindJoin || !hello.Cluster.IsZero()):
		return fmt.Errorf("%s is a member of the cluster %s, and %s of the cluster %s: check the addresses, or join with an empty directory",
			ch.identity.Address, cluster, hello.Address, hello.Cluster)
	case slices.Contains(ch.members.Removed, hello.From):
		return errRemoved
	case hello.From == ch.self || known.ID != 0 && known.Address != hello.Address:
		return fmt.Errorf("member %d is at %s, so %s runs a copy of its directory: stop that, and join with an empty directory",
			hello.From, cmp.Or(known.Address, ch.identity.Address), hello.Address)
	}
	return peer.CheckAddress(hello.Address)
}

var (
	errNotJoined = errors.New("this member has not joined a cluster yet")
	errRemoved   = errors.New("the member has been removed from the cluster")
)

// refused receives the reason for which another member has refused a connection. A member that is
// removed may never be sent that entry, so it learns of its removal here.
func (ch *changes) refused(reason string) {
	if reason == errRemoved.Error() {
		ch.do(func() { ch.disqualify(whyRemoved) })
	}
}

const whyRemoved = "it has been removed from the cluster"

// joinRequest is what a member that asks to join says besides its id and address.
type joinRequest struct {
	Replaces   string `json:"replaces,omitempty"` // see Identity
	MaxVersion int    `json:"maxVersion"`
}

// joinReply is the answer. The member asks again until it has received a snapshot.
type joinReply struct {
	Cluster string `json:"cluster"`
	Leader  string `json:"leader,omitempty"`  // the address to ask next, if known
	Refusal string `json:"refusal,omitempty"` // asking again is of no use
}

// answerJoin takes the next step towards adding a member as a learner, if this member leads and no
// other change is under way.
func (ch *changes) answerJoin(id uint64, address string, request joinRequest) (reply joinReply) {
	ch.do(func() {
		reply.Cluster, reply.Leader = ch.identity.Cluster.String(), ch.peers.addressOf(ch.leader)
		if !ch.allowed() || ch.members.find(id).ID != 0 {
			return
		}
		var err error
		if reply.Refusal, err = ch.admitLearner(id, address, request); err != nil && err != errNotYet {
			ch.logger.Warn("cluster: a member cannot be added yet", "id", id, "address", address, "error", err)
		}
	})
	return reply
}

func (ch *changes) admitLearner(id uint64, address string, request joinRequest) (refusal string, err error) {
	holder, replaced := ch.members.at(address), ch.members.at(request.Replaces)
	if number, err := strconv.ParseUint(request.Replaces, 10, 64); err == nil {
		if replaced = ch.members.find(number); replaced.ID == 0 && !slices.Contains(ch.members.Removed, number) {
			return fmt.Sprintf("the cluster has no member %d to replace: \"queend cluster status\" lists the ids", number), nil
		}
	}
	switch {
	case request.MaxVersion < ch.members.Version:
		return fmt.Sprintf("the cluster has version %d, and this program knows up to %d: upgrade it", ch.members.Version, request.MaxVersion), nil
	case holder.ID == 0:
		return "", ch.proposeLearner(memberInfo{ID: id, Address: address, Replaces: replaced.ID})
	case holder != replaced:
		return fmt.Sprintf("%s is the address of member %d. If the directory of that member is lost, run \"queend cluster replace\" "+
			"on this one; otherwise join with another address", address, holder.ID), nil
	case holder.ID == ch.self || ch.peers.reachable(ch.peers.of(holder.ID)):
		return "", fmt.Errorf("member %d at the same address is still running", holder.ID)
	}
	// Two members cannot share an address, so the old one goes before the new one has caught up. It
	// is of no use any more, because its address leads to the new one.
	return "", ch.proposeRemoval(holder.ID)
}

// learnCluster stores the id of the cluster that this member joins.
func (ch *changes) learnCluster(cluster queend.ID) error {
	id := ch.whoAmI()
	if id.Cluster == cluster {
		return nil
	}
	id.Cluster = cluster
	if err := ch.dir.WriteIdentity(id); err != nil {
		return err
	}
	ch.do(func() { ch.identity.Cluster = cluster })
	return nil
}
