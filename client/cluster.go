package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"queend/api/wire"
)

// Cluster returns the members of the broker's cluster. It needs no leader.
func (c *Client) Cluster(ctx context.Context) (view Cluster, err error) {
	return get[Cluster](ctx, c, api("raft", "members"), nil)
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
	var out wire.MembershipChanged
	reply, err := c.send(ctx, repeatable, method, path, query, body)
	if err == nil {
		err = reply.decode(method, path, &out)
	}
	return out.Membership, err
}
