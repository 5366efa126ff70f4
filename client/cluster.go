package client

import "context"

// Cluster is a cluster as one of its members sees it. A single node lists itself as the only
// member.
type Cluster struct {
	ID         string          `json:"clusterId"` // "" on a single node, and until a joining member is accepted
	Self       uint64          `json:"self"`      // the member that was asked
	Leader     uint64          `json:"leaderId"`  // 0 if none is known
	Term       uint64          `json:"term"`
	Voters     int             `json:"voters"`
	SingleNode bool            `json:"singleNode"`
	Ready      bool            `json:"ready"`            // a write through Self could commit
	Reason     string          `json:"reason,omitempty"` // why it could not
	Spare      int             `json:"spare"`            // voters that may still fail; negative without a majority
	Members    []ClusterMember `json:"members"`
}

// ClusterMember is one member of a [Cluster].
type ClusterMember struct {
	ID            uint64 `json:"nodeId"`
	Address       string `json:"raftAddr"` // for other members, not for clients
	Role          string `json:"role"`     // voter or learner
	State         string `json:"state"`    // leader, follower, learner or unreachable
	Reachable     bool   `json:"reachable"`
	Applied       uint64 `json:"appliedIndex"`
	Lag           uint64 `json:"lagEntries"`     // committed entries that it has not applied
	SilenceMS     *int64 `json:"heartbeatAgeMs"` // since its last report; nil if there has been none
	ClockOffsetMS int64  `json:"clockOffsetMs"`
	DiskFull      bool   `json:"diskFull"`
	SnapshotBytes int64  `json:"snapshotBytes"` // received so far, while it catches up by a snapshot
}

// Cluster returns the members of the broker's cluster. It needs no leader.
func (c *Client) Cluster(ctx context.Context) (view Cluster, err error) {
	err = c.Get(ctx, api("raft", "members"), nil, &view)
	return view, err
}
