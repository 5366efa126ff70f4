package cluster

import (
	"time"

	"queend"
	"queend/internal/broker"
)

// Route says where requests must go at the moment. At most one of Broker and Leader is set. With
// neither, a request should wait for Changed.
type Route struct {
	Broker *broker.Broker // this member leads and serves requests
	Leads  bool           // this member leads, even if it does not serve; it can change the members

	Leader  uint64 // another member leads
	Address string // the peer address of Leader
	Term    uint64

	Why     string          // why there is neither, as a sentence for clients
	Changed <-chan struct{} // closed when this Route is out of date
}

// Role is what a member does in the Raft group.
type Role string

// The roles. A member that asks for votes is still reported as a follower, with no leader.
const (
	RoleLeader   Role = "leader"
	RoleFollower Role = "follower"
)

// Status is the cluster as one member sees it.
type Status struct {
	Cluster queend.ID // zero until a joining member has been accepted
	Self    uint64
	Role    Role
	State   string // Raft's own state: leader, follower, candidate or learner
	Leader  uint64 // 0 if none is known
	Term    uint64

	// Ready means that this member should get requests (see whyNotReady). Otherwise NotReady says why.
	Ready    bool
	NotReady string
	// Loaded is false while the member loads its state, or waits for its first snapshot.
	Loaded bool

	// Positions in the Raft log. Lag is how many entries Applied is behind the leader's Commit.
	FirstIndex, LastIndex, Commit, Applied, Lag uint64
	LSN                                         queend.LSN // of the last applied record

	// QuorumAge is how long ago the leader heard from a majority. It is negative if unknown.
	QuorumAge time.Duration
	// Spare is how many more voters may fail before the majority is lost. One with a Problem
	// counts as failed. It is negative if the reachable ones are no majority.
	Spare int

	// Version bounds what members write, and MaxVersion is the highest that this program knows.
	Version, MaxVersion int

	Changing bool           // this member leads, and a change of the members is under way
	Members  []MemberStatus // in order of their ids
	Counters Counters

	Differences []Difference // in order of their names
}

// MemberStatus is one member as another sees it.
type MemberStatus struct {
	ID        uint64
	Address   string // for peers
	Voter     bool   // false for a learner
	Leader    bool
	Local     bool
	Reachable bool
	// Silence is the time since its last report. It is negative if there has been none.
	Silence time.Duration
	// Problem says why it cannot be counted on although it is reachable, or is empty.
	Problem string
	// BucketError says why it cannot read offloaded messages although it is reachable, or is empty.
	BucketError string

	// The rest is from that report. Lag is how many entries Applied is behind the leader's Commit.
	LastIndex, Applied, Lag uint64
	ClockOffset             time.Duration // its wall clock minus that of this member
	DiskFull                bool
	MemoryFull              bool // so that the memory gate refuses growth (A20)
	Damaged                 bool // it has found a damaged segment file, and should be replaced
	MaxVersion              int  // the highest cluster version that its program knows
	// Diverged means that its digest differed from this member's when both last had one at the same LSN.
	Diverged      bool
	SnapshotBytes int64 // received so far, if it is receiving a snapshot
}

// Counters count what has happened on one member since its start.
type Counters struct {
	Elections         uint64 // terms in which it has learned of a leader
	Reloads           uint64 // times that it has discarded its state in memory and loaded it again
	SnapshotsSent     uint64
	SnapshotsReceived uint64
}
