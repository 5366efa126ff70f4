package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"queend"
	"queend/internal/engine"
	"queend/internal/peer"
)

// mayChangeMembers reports whether this member leads and has applied every earlier change, so that
// its membership is the one that the next change will follow (CL21).
func (c *core) mayChangeMembers() bool {
	return c.leads() && !c.changing && c.termAt(c.applied) == c.term && !c.guards.leaving
}

// proposeChange proposes a change of one member, or of the settings, that results in next.
func (c *core) proposeChange(kind raftpb.ConfChangeType, id uint64, next membership) error {
	err := c.raft.ProposeConfChange(&raftpb.ConfChange{Type: kind.Enum(), NodeId: new(id), Context: next.encode()})
	c.changing = err == nil
	return err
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
		c.tenure.replica.SetIDWindow(next.idWindow())
	}
	if slices.Contains(next.Removed, c.self) {
		c.disqualify("it has been removed from the cluster")
	}
}

// promoteLag is how many entries a learner may be behind when it becomes a voter.
const promoteLag = 1000

// changeMembersIfDue proposes the changes that a leader makes by itself: it brings the shared
// settings in line with its own, and promotes a learner that has caught up. It reports whether it
// has proposed one.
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
		if m.Voter {
			continue
		}
		if p := c.peer(m.ID); c.reachable(p) && p.Loaded && p.Applied+promoteLag >= c.applied && c.matchOf(m.ID) > 0 {
			m.Voter = true
			return c.proposeChange(raftpb.ConfChangeAddNode, m.ID, c.members.with(m)) == nil
		}
	}
	return false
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

// joinReply is the answer to a member that asks to join. It asks again until it has received a
// snapshot.
type joinReply struct {
	Cluster string `json:"cluster"`
	Leader  string `json:"leader,omitempty"`  // the address to ask next, if known
	Refusal string `json:"refusal,omitempty"` // asking again is of no use
}

// join adds a member as a learner, if this member leads and no other change is under way.
func (c *core) join(id uint64, address string) (reply joinReply) {
	c.do(func() {
		reply.Cluster, reply.Leader = c.identity.Cluster.String(), c.addressOf(c.leader)
		if !c.mayChangeMembers() || c.members.find(id).ID != 0 {
			return
		}
		for _, m := range c.members.Members {
			if m.Address == address {
				reply.Refusal = fmt.Sprintf("%s is the address of member %d. If its directory is lost, remove that member with "+
					"\"queend cluster remove %d\" and start this one again; otherwise join with another address", address, m.ID, m.ID)
				return
			}
		}
		if err := c.proposeChange(raftpb.ConfChangeAddLearnerNode, id, c.members.with(memberInfo{ID: id, Address: address})); err != nil {
			c.logger.Warn("cluster: a member could not be added yet", "id", id, "error", err)
		}
	})
	return reply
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
		return fmt.Errorf("member %d has been removed from the cluster: stop it, and join with an empty directory", hello.From)
	case hello.From == c.self || known.ID != 0 && known.Address != hello.Address:
		return fmt.Errorf("member %d is at %s, so %s runs a copy of its directory: stop that, and join with an empty directory",
			hello.From, cmp.Or(known.Address, c.identity.Address), hello.Address)
	}
	return nil
}

var errNotJoined = errors.New("this member has not joined a cluster yet")
