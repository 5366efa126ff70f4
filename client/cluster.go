package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Cluster is a cluster as one of its members sees it. A single node lists itself as the only
// member.
type Cluster struct {
	ID         string          `json:"clusterId"` // "" on a single node, and until a joining member is accepted
	Self       uint64          `json:"self"`      // the member that was asked
	Leader     uint64          `json:"leaderId"`  // 0 if none is known
	Term       uint64          `json:"term"`
	Voters     int             `json:"voters"`
	SingleNode bool            `json:"singleNode"`
	Ready      bool            `json:"ready"`            // Self should get requests, and a write through it could commit
	Reason     string          `json:"reason,omitempty"` // why Self is not ready
	Spare      int             `json:"spare"`            // voters that may still fail; negative without a majority
	Version    int             `json:"clusterVersion"`   // 0 on a single node
	Members    []ClusterMember `json:"members"`

	DifferingSettings []DifferingSetting `json:"differingSettings,omitempty"`
}

// DifferingSetting is a setting that should be the same on all members of a [Cluster], but is not.
type DifferingSetting struct {
	Name   string     `json:"name"`
	Groups [][]uint64 `json:"groups"` // the ids of the members that share a value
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
	SnapshotBytes int64  `json:"snapshotBytes"`     // received so far, while it catches up by a snapshot
	Damaged       bool   `json:"damaged"`           // it has found a damaged file
	Diverged      bool   `json:"diverged"`          // its digest differs from that of the member that was asked
	MaxVersion    int    `json:"maxClusterVersion"` // the highest cluster version that its program knows
	Problem       string `json:"problem,omitempty"` // why it cannot be counted on, although it is reachable
	MemoryFull    bool   `json:"memoryFull,omitempty"`
	BucketError   string `json:"bucketError,omitempty"` // why it cannot read offloaded messages
}

// Cluster returns the members of the broker's cluster. It needs no leader.
func (c *Client) Cluster(ctx context.Context) (view Cluster, err error) {
	return get[Cluster](ctx, c, api("raft", "members"), nil)
}

// Membership is the result of a change of a cluster. All changes need the role admin.
type Membership struct {
	Term     uint64   `json:"term"`
	Voters   []uint64 `json:"voters"`
	Learners []uint64 `json:"learners"`
	Version  int      `json:"clusterVersion"`
}

// AddLearner adds a member without a vote. address is the one that it advertises.
func (c *Client) AddLearner(ctx context.Context, id uint64, address string) (Membership, error) {
	return c.changeCluster(ctx, true, http.MethodPost, map[string]any{"id": id, "raft": address}, "learners")
}

// PromoteLearner makes a learner a voter. Until it has caught up, the [Error] has the code
// learner_behind.
func (c *Client) PromoteLearner(ctx context.Context, id uint64) (Membership, error) {
	return c.changeCluster(ctx, true, http.MethodPost, map[string]any{"ids": []uint64{id}}, "promote")
}

// RemoveMember removes a member for good.
func (c *Client) RemoveMember(ctx context.Context, id uint64) (Membership, error) {
	return c.changeCluster(ctx, true, http.MethodDelete, nil, "members", strconv.FormatUint(id, 10))
}

// TransferLead passes the lead to a voter, or with 0 to the one that can serve soonest. It returns
// when the old leader has stepped down.
func (c *Client) TransferLead(ctx context.Context, id uint64) (Membership, error) {
	if id == 0 {
		return c.changeCluster(ctx, false, http.MethodPost, nil, "transfer")
	}
	return c.changeCluster(ctx, true, http.MethodPost, map[string]any{"id": id}, "transfer")
}

// UpgradeCluster raises the cluster version. An older program refuses to start afterwards.
func (c *Client) UpgradeCluster(ctx context.Context) (Membership, error) {
	return c.changeCluster(ctx, true, http.MethodPost, nil, "upgrade")
}

func (c *Client) changeCluster(ctx context.Context, repeatable bool, method string, body any, route ...string) (Membership, error) {
	query := url.Values{}
	if deadline, ok := ctx.Deadline(); ok { // the broker gives up first, because it can say why
		query.Set("timeoutMs", strconv.FormatInt(max(time.Until(deadline).Milliseconds()*9/10, 1), 10))
	}
	path := api("system", "raft", "membership") + Path(route...)
	var out struct{ Membership Membership }
	reply, err := c.send(ctx, repeatable, method, path, query, body)
	if err == nil {
		err = reply.decode(method, path, &out)
	}
	return out.Membership, err
}
