package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"queend/broker"
)

// publishRoute replaces the route if it has changed.
func (c *core) publishRoute() {
	next := Route{Broker: c.serving(), Term: c.term}
	switch {
	case next.Broker != nil:
		next.Leads = true
	case c.stopped:
		next.Why = "this member is stopping"
	case c.leads():
		next.Leads, next.Why = true, cmp.Or(c.whyNotServing(), "the new leader is taking over")
	case c.leader != 0:
		next.Leader, next.Address = c.leader, c.addressOf(c.leader)
	case !c.hasState() && !c.snapshots.released:
		next.Why = "this member has not joined the cluster yet; its log says why"
	case !c.hasClusterKey():
		next.Why = "there is no leader, and " + whyOtherKey
	default:
		next.Why = "there is no leader: an election is under way, or this member cannot reach a majority"
	}
	if next.Changed = c.routeChanged; c.route.Load() != nil && *c.route.Load() == next {
		return
	}
	old := c.routeChanged
	c.routeChanged = make(chan struct{})
	published := next
	published.Changed = c.routeChanged
	c.route.Store(&published)
	close(old)
}

// whyNotServing returns what keeps a leader from taking requests, other than that it needs time.
func (c *core) whyNotServing() string {
	switch {
	case c.guards.leaving || c.handover.active || c.silent():
		return "the leader is giving up the lead"
	case !c.hasClusterKey():
		return whyOtherKey
	case !c.members.Formed && !c.config.AllowFewerVoters:
		return fmt.Sprintf("the cluster has %d of the %d voters that it needs: add members with \"queend cluster join\", "+
			"or set QUEEN_RAFT_ALLOW_FEWER_VOTERS=true", len(c.members.voters()), minVoters)
	}
	return ""
}

// quorumAge returns how long ago this member last heard from a majority, or -1.
func (c *core) quorumAge() time.Duration {
	var ages []time.Duration
	for _, id := range c.members.voters() {
		if p := c.peer(id); id == c.self {
			ages = append(ages, 0)
		} else if p.reported {
			ages = append(ages, c.since(p.reportedAt))
		}
	}
	if len(ages) < c.members.majority() {
		return -1
	}
	slices.Sort(ages)
	return ages[c.members.majority()-1]
}

// A follower is ready if it was at most readyLag entries behind within readyTime.
const (
	readyLag  = 1000
	readyTime = 2 * time.Second
)

func (c *core) status() Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := c.ownReport()
	s := Status{
		Cluster: c.identity.Cluster, Self: c.self, Role: RoleFollower, State: c.stateName(), Leader: c.leader, Term: c.term,
		Loaded: own.Loaded, FirstIndex: c.disk.log.Base().Index + 1, LastIndex: own.LastIndex, Commit: c.applied, Applied: own.Applied,
		QuorumAge: -1, Spare: -c.members.majority(), Version: c.members.Version, MaxVersion: MaxVersion, Counters: c.counters,
		Changing: c.leads() && c.changing,
	}
	if own.Loaded {
		s.LSN = c.tenure.stream.Durable()
	}
	head := c.applied
	if p := c.peer(c.leader); c.leads() {
		s.Role, s.QuorumAge = RoleLeader, own.QuorumAge
	} else if p.Leads && p.QuorumAge >= 0 {
		head, s.QuorumAge = max(head, p.Stable), p.QuorumAge+c.since(p.reportedAt)
	}
	s.Lag = head - min(own.Applied, head)
	s.NotReady = c.whyNotReady(&s)
	s.Ready = s.NotReady == ""
	members := c.members.Members
	if len(members) == 0 {
		members = []memberInfo{{ID: c.self, Address: c.identity.Address}}
	}
	unfit := 0
	for _, m := range members {
		status := c.memberStatus(m, &own, head)
		if s.Members = append(s.Members, status); status.Voter && status.Reachable {
			if s.Spare++; status.Problem != "" {
				unfit++
			}
		}
	}
	s.Differences = c.differences(s.Members, &own)
	s.Spare = min(s.Spare, max(s.Spare-unfit, 0))
	return s
}

func (c *core) memberStatus(m memberInfo, own *report, head uint64) MemberStatus {
	s := MemberStatus{ID: m.ID, Address: m.Address, Voter: m.Voter, Leader: m.ID == c.leader, Local: m.ID == c.self, Reachable: true}
	r := own
	if p := c.peer(m.ID); !s.Local {
		r, s.Reachable, s.ClockOffset, s.Silence = &p.report, c.reachable(p), p.offset, -1
		if p.reported {
			s.Silence = c.since(p.reportedAt)
		}
	}
	s.LastIndex, s.Applied, s.Lag = r.LastIndex, r.Applied, head-min(r.Applied, head)
	s.DiskFull, s.SnapshotBytes, s.Damaged, s.MaxVersion = r.DiskFull, r.SnapshotBytes, r.Damaged, r.MaxVersion
	if s.Reachable && (s.Voter || r.Loaded || r.Trouble != "") {
		s.Problem = c.problemOf(m.ID, r)
	}
	s.Diverged = !s.Local && c.peer(m.ID).diverged
	return s
}

func (c *core) stateName() string {
	switch {
	case c.leads():
		return "leader"
	case c.state != raft.StateFollower:
		return "candidate"
	case !c.members.find(c.self).Voter:
		return "learner"
	}
	return "follower"
}

// whyNotReady returns why a write through this member could not commit, or why the member should not
// be counted on yet.
func (c *core) whyNotReady(s *Status) string {
	route, leader := c.route.Load(), c.peer(c.leader)
	switch {
	case c.snapshotTrouble() != "":
		return "this member cannot catch up, because " + c.snapshotTrouble()
	case route.Why != "":
		return route.Why
	case s.QuorumAge < 0 || s.QuorumAge > readyTime:
		return "the leader has not been heard from with a majority behind it"
	case c.hung():
		return "the disk of this member does not finish a write"
	case c.leads():
		return ""
	case c.fitness.full && !c.lacksRoom():
		return "the disk of this member is nearly full"
	case leader.NotServing != "":
		return "the leader does not serve: " + leader.NotServing
	case !s.Loaded:
		return "this member is loading its state"
	case c.since(c.guards.currentAt) > readyTime:
		return "this member is catching up with the leader"
	}
	return ""
}

// local returns the broker that is loaded, or nil.
func (c *core) local() *broker.Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.tenure; t != nil && !t.retired() {
		return t.replica.Broker
	}
	return nil
}
