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
func (c *core) admit(hello peer.Hello) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	cluster, known := c.identity.Cluster, c.members.find(hello.From)
	switch {
	case cluster.IsZero():
		return errNotJoined
	case hello.Cluster != cluster && (hello.Kind != peer.KindJoin || !hello.Cluster.IsZero()):
		return fmt.Errorf("%s is a member of the cluster %s, and %s of the cluster %s: check the addresses, or join with an empty directory",
			c.identity.Address, cluster, hello.Address, hello.Cluster)
	case slices.Contains(c.members.Removed, hello.From):
		return errRemoved
	case hello.From == c.self || known.ID != 0 && known.Address != hello.Address:
		return fmt.Errorf("member %d is at %s, so %s runs a copy of its directory: stop that, and join with an empty directory",
			hello.From, cmp.Or(known.Address, c.identity.Address), hello.Address)
	}
	return peer.CheckAddress(hello.Address)
}

var (
	errNotJoined = errors.New("this member has not joined a cluster yet")
	errRemoved   = errors.New("the member has been removed from the cluster")
)

// refused receives the reason for which another member has refused a connection. A member that is
// removed may never be sent that entry, so it learns of its removal here.
func (c *core) refused(reason string) {
	if reason == errRemoved.Error() {
		c.do(func() { c.disqualify(whyRemoved) })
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
func (c *core) answerJoin(id uint64, address string, request joinRequest) (reply joinReply) {
	c.do(func() {
		reply.Cluster, reply.Leader = c.identity.Cluster.String(), c.addressOf(c.leader)
		if !c.mayChangeMembers() || c.members.find(id).ID != 0 {
			return
		}
		var err error
		if reply.Refusal, err = c.admitLearner(id, address, request); err != nil && err != errNotYet {
			c.logger.Warn("cluster: a member cannot be added yet", "id", id, "address", address, "error", err)
		}
	})
	return reply
}

func (c *core) admitLearner(id uint64, address string, request joinRequest) (refusal string, err error) {
	holder, replaced := c.members.at(address), c.members.at(request.Replaces)
	if number, err := strconv.ParseUint(request.Replaces, 10, 64); err == nil {
		if replaced = c.members.find(number); replaced.ID == 0 && !slices.Contains(c.members.Removed, number) {
			return fmt.Sprintf("the cluster has no member %d to replace: \"queend cluster status\" lists the ids", number), nil
		}
	}
	switch {
	case request.MaxVersion < c.members.Version:
		return fmt.Sprintf("the cluster has version %d, and this program knows up to %d: upgrade it", c.members.Version, request.MaxVersion), nil
	case holder.ID == 0:
		return "", c.proposeLearner(memberInfo{ID: id, Address: address, Replaces: replaced.ID})
	case holder != replaced:
		return fmt.Sprintf("%s is the address of member %d. If the directory of that member is lost, run \"queend cluster replace\" "+
			"on this one; otherwise join with another address", address, holder.ID), nil
	case holder.ID == c.self || c.reachable(c.peer(holder.ID)):
		return "", fmt.Errorf("member %d at the same address is still running", holder.ID)
	}
	// Two members cannot share an address, so the old one goes before the new one has caught up. It
	// is of no use any more, because its address leads to the new one.
	return "", c.proposeRemoval(holder.ID)
}

// learnCluster stores the id of the cluster that this member joins.
func (c *core) learnCluster(cluster queend.ID) error {
	id := c.whoAmI()
	if id.Cluster == cluster {
		return nil
	}
	id.Cluster = cluster
	if err := c.dir.WriteIdentity(id); err != nil {
		return err
	}
	c.do(func() { c.identity.Cluster = cluster })
	return nil
}

func (c *core) whoAmI() Identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.identity
}
