package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/cluster"
)

type membershipPage struct {
	Engine     string          `json:"engine"`
	Membership wire.Membership `json:"membership"`
}

// ClusterStatus returns the cluster as this member sees it. A single node describes itself as the
// only voter, so that tools need no special case for it.
func ClusterStatus(r *httpx.Request) cluster.Status {
	if m := r.Server.Member.Load(); m != nil {
		return m.Status()
	}
	const alone = 1
	s := cluster.Status{
		Self: alone, Leader: alone, Role: cluster.RoleLeader, State: "leader",
		Ready:   r.Broker.Telemetry.Health().Writable,
		Members: []cluster.MemberStatus{{ID: alone, Voter: true, Leader: true, Local: true, Reachable: true}},
	}
	if !s.Ready {
		s.NotReady = "the log cannot be written"
	}
	return s
}

func membershipOf(s cluster.Status) wire.Membership {
	view := wire.Membership{
		Node: s.Self, Source: "leader", Term: s.Term, Voters: []uint64{}, Learners: []uint64{}, Changing: s.Changing,
		LastIndex: s.LastIndex, Commit: s.Commit, LiveWithin: cluster.SilenceLimit.Milliseconds(),
		PromoteLag: cluster.PromoteLag, Version: s.Version,
	}
	if s.Leader != 0 {
		view.Leader = &s.Leader
	}
	for _, m := range s.Members {
		row := wire.MembershipRow{
			Node: m.ID, Voter: m.Voter, Address: m.Address, Match: m.LastIndex, Lag: m.Lag, Live: m.Reachable,
		}
		if m.Silence >= 0 {
			row.Silence = new(m.Silence.Milliseconds())
		}
		view.Members = append(view.Members, row)
		if m.Voter {
			view.Voters = append(view.Voters, m.ID)
		} else {
			view.Learners = append(view.Learners, m.ID)
		}
	}
	return view
}

var _ = Routes.Add("GET /api/v1/system/raft/membership", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("membership", getMembership), httpx.Steers, httpx.TraitsFunc(membershipTraits))

func getMembership(_ context.Context, r *httpx.Request) (*membershipPage, error) {
	return &membershipPage{"queend", membershipOf(ClusterStatus(r))}, nil
}
