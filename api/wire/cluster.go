package wire

// RaftView has the members that the responses of /api/v1/raft/status and /members share.
type RaftView struct {
	Engine     string  `json:"engine"`
	ID         *string `json:"clusterId"` // null on a single node, and until a joining member is accepted
	Self       uint64  `json:"self"`      // the member that was asked
	Leader     *uint64 `json:"leaderId"`  // null if none is known
	Term       uint64  `json:"term"`
	Voters     int     `json:"voters"`
	SingleNode bool    `json:"singleNode"`
	Ready      bool    `json:"ready"`            // Self should get requests, and a write through it could commit
	Reason     string  `json:"reason,omitempty"` // why Self is not ready
	Spare      int     `json:"spare"`            // voters that may still fail; negative without a majority
	Version    int     `json:"clusterVersion"`   // 0 on a single node
}

// RaftMembersPage is a cluster as one of its members sees it. A single node lists itself as the only
// member.
type RaftMembersPage struct {
	RaftView
	MaxClockSkew int64        `json:"maxClockSkewMs"`
	Members      []RaftMember `json:"members"`

	DifferingSettings []DifferingSetting `json:"differingSettings,omitempty"`
}

// DifferingSetting is a setting that should be the same on all members of a cluster, but is not.
type DifferingSetting struct {
	Name   string     `json:"name"`
	Groups [][]uint64 `json:"groups"` // the ids of the members that share a value
}

// RaftPeer has the members that the rows of /members and /liveness share.
type RaftPeer struct {
	ID    uint64 `json:"nodeId"`
	Role  string `json:"role" enum:"voter learner"`
	State string `json:"state" enum:"leader follower learner unreachable"`
	Local bool   `json:"local"`
	Match uint64 `json:"matchIndex"`
}

// RaftMember is one member of a cluster.
type RaftMember struct {
	RaftPeer
	Reachable     bool    `json:"reachable"`
	Address       string  `json:"raftAddr"` // for other members, not for clients
	HTTP          *string `json:"httpAddr"` // always null: members forward over the peer port and do not exchange it
	Applied       uint64  `json:"appliedIndex"`
	Lag           uint64  `json:"lagEntries"`     // committed entries that it has not applied
	SilenceMS     *int64  `json:"heartbeatAgeMs"` // since its last report; null if there has been none
	ClockOffsetMS int64   `json:"clockOffsetMs"`
	DiskFull      bool    `json:"diskFull"`
	MemoryFull    bool    `json:"memoryFull,omitempty"`
	SnapshotBytes int64   `json:"snapshotBytes"`         // received so far, while it catches up by a snapshot
	Problem       string  `json:"problem,omitempty"`     // why it cannot be counted on, although it is reachable
	BucketError   string  `json:"bucketError,omitempty"` // why it cannot read offloaded messages
	Damaged       bool    `json:"damaged"`               // it has found a damaged file
	Diverged      bool    `json:"diverged"`              // its digest differs from that of the member that was asked
	MaxVersion    int     `json:"maxClusterVersion"`     // the highest that its program knows; 0 without a report
}

// Membership lists the members of a cluster. It is also the result of a change of them.
type Membership struct {
	Node       uint64          `json:"nodeId"`
	Source     string          `json:"source" enum:"leader"`
	ViewAge    int64           `json:"viewAgeMs"` // always 0: the view is the member's own
	Leader     *uint64         `json:"leader"`    // null right after a transfer
	Term       uint64          `json:"term"`
	Voters     []uint64        `json:"voters"`
	Learners   []uint64        `json:"learners"`
	Joint      bool            `json:"joint"` // always false: members change one at a time
	Changing   bool            `json:"changeInFlight"`
	LastIndex  uint64          `json:"lastLogIndex"`
	Commit     uint64          `json:"committedIndex"`
	LiveWithin int64           `json:"liveWithinMs"`
	PromoteLag int             `json:"promoteMaxLag"`
	Version    int             `json:"clusterVersion"`
	Members    []MembershipRow `json:"members"`
}

// MembershipRow is one member in a [Membership].
type MembershipRow struct {
	Node    uint64  `json:"nodeId"`
	Voter   bool    `json:"voter"`
	Address string  `json:"raft"`
	HTTP    *string `json:"http"` // always null: members know only each other's peer addresses
	Match   uint64  `json:"matched"`
	Lag     uint64  `json:"lag"`
	Silence *int64  `json:"lastAckMs"`
	Live    bool    `json:"live"`
}

// MembershipChanged has the members after a change.
type MembershipChanged struct {
	OK         bool       `json:"ok"`
	Membership Membership `json:"membership"`
}
