package cluster

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3"

	"queend/internal/engine"
)

// publishRoute replaces the route if it has changed.
func (c *core) publishRoute() {
	next := Route{Broker: c.keeper.serving(), Term: c.term}
	switch {
	case next.Broker != nil:
		next.Leads = true
	case c.stopped:
		next.Why = "this member is stopping"
	case c.leads():
		next.Leads, next.Why = true, cmp.Or(c.guards.whyNotServing(), "the new leader is taking over")
	case c.leader != 0:
		next.Leader, next.Address = c.leader, c.peers.addressOf(c.leader)
	case !c.hasState() && !c.disk.released:
		next.Why = "this member has not joined the cluster yet; if this lasts, its log says why"
	case !c.hasClusterKey():
		next.Why = "there is no leader, and " + whyOtherKey
	default:
		next.Why = "there is no leader: an election is under way, or this member cannot reach a majority"
	}
	next.Changed = c.routeChanged
	if c.route.Load() != nil && *c.route.Load() == next {
		return
	}
	old := c.routeChanged
	c.routeChanged = make(chan struct{})
	published := next
	published.Changed = c.routeChanged
	c.route.Store(&published)
	close(old)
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
		Changing: c.leads() && c.changes.pending,
	}
	if own.Loaded {
		s.LSN = c.tenure.stream.Durable()
	}
	head := c.applied
	p := c.peers.of(c.leader)
	if c.leads() {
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
		s.Members = append(s.Members, status)
		if status.Voter && status.Reachable {
			s.Spare++
			if status.Problem != "" {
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
	p := c.peers.of(m.ID)
	if !s.Local {
		r, s.Reachable, s.ClockOffset, s.Silence = &p.report, c.peers.reachable(p), p.offset, -1
		if p.reported {
			s.Silence = c.since(p.reportedAt)
		}
	}
	s.LastIndex, s.Applied, s.Lag = r.LastIndex, r.Applied, head-min(r.Applied, head)
	s.DiskFull, s.SnapshotBytes, s.Damaged, s.MaxVersion = r.DiskFull, r.SnapshotBytes, r.Damaged, r.MaxVersion
	s.MemoryFull = r.Memory.Level >= engine.MemoryFull
	if s.Reachable && (s.Voter || r.Loaded || r.Trouble != "") {
		s.Problem = c.peers.problemOf(m.ID, r)
	}
	if s.Reachable {
		s.BucketError = r.BucketError
	}
	s.Diverged = !s.Local && c.peers.of(m.ID).diverged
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

const whyNoData = "this member is waiting for a snapshot of the data, or receiving it"

// whyNotReady returns why a write through this member could not commit, or why the member should not
// be counted on yet.
func (c *core) whyNotReady(s *Status) string {
	route, leader := c.route.Load(), c.peers.of(c.leader)
	switch {
	case c.receiver.trouble() != "":
		return "this member cannot catch up, because " + c.receiver.trouble()
	case route.Why != "":
		return route.Why
	case s.QuorumAge > readyTime, s.QuorumAge < 0 && (leader.reported || !c.joining()):
		return "the leader has not been heard from with a majority behind it"
	case c.hung():
		return "the disk of this member does not finish a write"
	case c.leads():
		return ""
	case c.room.full && !c.room.lacking():
		return "the disk of this member is nearly full"
	case leader.NotServing != "":
		return "the leader does not serve: " + leader.NotServing
	case c.joining():
		return whyNoData
	case !s.Loaded:
		return "this member is loading its state"
	case c.since(c.currentAt) > readyTime:
		return "this member is catching up with the leader"
	}
	return ""
}
