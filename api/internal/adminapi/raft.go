package adminapi

import (
	"context"
	"fmt"
	"time"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/cluster"
)

// RaftHealth is the member raft of GET /health.
type RaftHealth struct {
	Role         string `json:"role" enum:"leader follower"`
	Leader       bool   `json:"leader"` // one is known
	Term         uint64 `json:"term"`
	Applied      uint64 `json:"applied"`
	Commit       uint64 `json:"commit"`
	Lag          uint64 `json:"lag"`
	QuorumAge    *int64 `json:"quorumAckMs"`
	StorageReady bool   `json:"storageReady"`
	Version      int    `json:"clusterVersion"`
	MaxVersion   int    `json:"kinds"`

	Spare    int             `json:"spare"`
	Problems []memberProblem `json:"problems,omitempty"`
}

// memberProblem names a member that is dead or sick.
type memberProblem struct {
	Node    uint64 `json:"nodeId"`
	Address string `json:"raftAddr,omitempty"`
	Problem string `json:"problem"`
}

// raftHealthOf gives the members' addresses and their own error texts only with details.
func raftHealthOf(s *cluster.Status, details bool) RaftHealth {
	h := RaftHealth{
		Role: string(s.Role), Leader: s.Leader != 0, Term: s.Term, Applied: s.Applied, Commit: s.Commit, Lag: s.Lag,
		QuorumAge: millisIfKnown(s.QuorumAge), StorageReady: s.Loaded, Version: s.Version, MaxVersion: s.MaxVersion, Spare: s.Spare,
	}
	for _, m := range s.Members {
		if !details {
			m.Address = ""
			if m.Problem != "" {
				m.Problem = "it has a problem, which queend cluster status names"
			}
			if m.BucketError != "" {
				m.BucketError = "queend cluster status says why"
			}
		}
		if problem := problemOf(&m); problem != "" {
			h.Problems = append(h.Problems, memberProblem{m.ID, m.Address, problem})
		}
	}
	return h
}

// problemOf returns the worst that is known about a member, or "".
func problemOf(m *cluster.MemberStatus) string {
	switch {
	case !m.Reachable:
		return "it cannot be reached"
	case m.Problem != "":
		return m.Problem
	case m.Damaged:
		return "it has found damaged data"
	case m.Diverged:
		return "its state differs from that of the member that was asked"
	case m.MemoryFull:
		return "its memory is nearly full"
	case m.BucketError != "":
		return "it cannot read the bucket: " + m.BucketError
	}
	return ""
}

type raftStatusPage struct {
	wire.RaftView
	Node       uint64 `json:"nodeId"`
	Role       string `json:"role" enum:"leader follower"`
	State      string `json:"state" enum:"leader follower candidate learner"`
	FirstIndex uint64 `json:"firstLogIndex"`
	LastIndex  uint64 `json:"lastLogIndex"`
	Commit     uint64 `json:"commit"`
	Applied    uint64 `json:"applied"`
	Lag        uint64 `json:"lag"`
	LSN        uint64 `json:"lsn"`
	Elections  uint64 `json:"elections"`
	Reloads    uint64 `json:"reloads"`
}

type raftLivenessPage struct {
	Node    uint64       `json:"nodeId"`
	Leader  *uint64      `json:"leaderId"`
	ViewAge int64        `json:"viewAgeMs"` // always 0: the view is the member's own
	Members []liveMember `json:"members"`
}

type liveMember struct {
	wire.RaftPeer
	Address string  `json:"raft"`
	HTTP    *string `json:"http"`
	Silence *int64  `json:"lastAckMs"`
}

type raftDigestPage struct {
	LSN    uint64 `json:"lsn"`
	Digest string `json:"digest"`
}

func viewOf(r *httpx.Request) (cluster.Status, wire.RaftView) {
	s := ClusterStatus(r)
	v := wire.RaftView{
		Engine: "queend", Self: s.Self, Term: s.Term, SingleNode: r.Server.Member.Load() == nil,
		Ready: s.Ready, Reason: s.NotReady, Spare: s.Spare, Version: s.Version,
	}
	if !s.Cluster.IsZero() {
		v.ID = new(s.Cluster.String())
	}
	if s.Leader != 0 {
		v.Leader = new(s.Leader)
	}
	for _, peer := range s.Members {
		if peer.Voter {
			v.Voters++
		}
	}
	return s, v
}

func peerOf(m *cluster.MemberStatus) wire.RaftPeer {
	p := wire.RaftPeer{ID: m.ID, Role: "voter", State: "follower", Local: m.Local, Match: m.LastIndex}
	if !m.Voter {
		p.Role, p.State = "learner", "learner"
	}
	if !m.Reachable {
		p.State = "unreachable"
	} else if m.Leader {
		p.State = "leader"
	}
	return p
}

func millisIfKnown(d time.Duration) *int64 {
	if d < 0 {
		return nil
	}
	return new(d.Milliseconds())
}

var _ = Routes.Add("GET /api/v1/raft/status", httpx.ReadOnly, httpx.OfCluster, httpx.Answer("raft", raftStatus),
	httpx.Local)

func raftStatus(_ context.Context, r *httpx.Request) (*raftStatusPage, error) {
	s, view := viewOf(r)
	return &raftStatusPage{
		RaftView: view, Node: s.Self, Role: string(s.Role), State: s.State,
		FirstIndex: s.FirstIndex, LastIndex: s.LastIndex, Commit: s.Commit, Applied: s.Applied, Lag: s.Lag, LSN: uint64(s.LSN),
		Elections: s.Counters.Elections, Reloads: s.Counters.Reloads,
	}, nil
}

var _ = Routes.Add("GET /api/v1/raft/members", httpx.ReadOnly, httpx.OfCluster, httpx.Answer("raft", raftMembers),
	httpx.Local)

func raftMembers(_ context.Context, r *httpx.Request) (*wire.RaftMembersPage, error) {
	s, view := viewOf(r)
	page := wire.RaftMembersPage{
		RaftView: view, MaxClockSkew: r.Server.MaxClockSkew.Milliseconds(), Members: []wire.RaftMember{},
	}
	for _, d := range s.Differences {
		page.DifferingSettings = append(page.DifferingSettings, wire.DifferingSetting(d))
	}
	for _, m := range s.Members {
		page.Members = append(page.Members, wire.RaftMember{
			RaftPeer: peerOf(&m), Reachable: m.Reachable, Address: m.Address, Applied: m.Applied, Lag: m.Lag,
			SilenceMS: millisIfKnown(m.Silence), ClockOffsetMS: m.ClockOffset.Milliseconds(), DiskFull: m.DiskFull,
			SnapshotBytes: m.SnapshotBytes, Problem: m.Problem, BucketError: m.BucketError, Damaged: m.Damaged,
			Diverged: m.Diverged, MaxVersion: m.MaxVersion, MemoryFull: m.MemoryFull,
		})
	}
	return &page, nil
}

var _ = Routes.Add("GET /api/v1/raft/liveness", httpx.ReadOnly, httpx.OfCluster, httpx.Answer("raft", raftLiveness),
	httpx.Local)

func raftLiveness(_ context.Context, r *httpx.Request) (*raftLivenessPage, error) {
	s, view := viewOf(r)
	page := raftLivenessPage{Node: s.Self, Leader: view.Leader, Members: []liveMember{}}
	for _, m := range s.Members {
		page.Members = append(page.Members, liveMember{
			RaftPeer: peerOf(&m), Address: m.Address, Silence: millisIfKnown(m.Silence),
		})
	}
	return &page, nil
}

var _ = Routes.Add("GET /api/v1/raft/digest", httpx.AdminOnly, httpx.BrokerWide, httpx.Answer("digest", raftDigest),
	httpx.Local|httpx.Bulky, httpx.Strict)

func raftDigest(ctx context.Context, r *httpx.Request) (*raftDigestPage, error) {
	if m := r.Server.Member.Load(); m != nil {
		lsn, digest, err := m.Digest(ctx)
		return &raftDigestPage{uint64(lsn), digest}, err
	}
	lsn, digest, err := r.Broker.Digest(ctx)
	return &raftDigestPage{uint64(lsn), fmt.Sprintf("%016x", uint64(digest))}, err
}
