package httpx

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"queend"
	"queend/api/internal/transport"
	"queend/internal/broker"
	"queend/internal/cluster"
)

// Node is the part of a *cluster.Node that serving requests needs.
type Node interface {
	Route() cluster.Route
	Status() cluster.Status
	Local() *broker.Broker
	DialLeader(ctx context.Context, r cluster.Route) (net.Conn, error)
	Forwarded() net.Listener
	Digest(ctx context.Context) (lsn queend.LSN, digest string, err error)

	AddLearner(ctx context.Context, id uint64, address string) error
	Promote(ctx context.Context, ids []uint64, force bool) error
	SetVoters(ctx context.Context, ids []uint64) error
	Remove(ctx context.Context, id uint64) error
	Transfer(ctx context.Context, to uint64) error
	Upgrade(ctx context.Context) error
}

// Member is a server's view of the cluster that it belongs to.
type Member struct {
	Node
	server *Server

	mu     sync.Mutex // held to replace leader
	leader atomic.Pointer[leaderPool]
}

// leaderPool has the connections to the leader of one term.
type leaderPool struct {
	*transport.LeaderPool
	id, term uint64
}

func (p *leaderPool) leadsTo(route cluster.Route) bool {
	return p != nil && p.id == route.Leader && p.term == route.Term
}

// AttachNode makes the server that of a cluster member.
func (s *Server) AttachNode(n Node) {
	s.Metrics.WatchCluster(n.Status, s.MaxClockSkew)
	s.Member.Store(&Member{Node: n, server: s})
}

// Serving returns the broker that serves requests at the moment. It returns nil during boot, and
// on a member that does not lead.
func (s *Server) Serving() *broker.Broker {
	if m := s.Member.Load(); m != nil {
		return m.Route().Broker
	}
	return s.Broker.Load()
}

// local returns the broker that describes this process, or nil if no state is loaded.
func (s *Server) local() *broker.Broker {
	if m := s.Member.Load(); m != nil {
		return m.Local()
	}
	return s.Broker.Load()
}

// poolFor returns the connections to the leader that route names.
func (m *Member) poolFor(route cluster.Route) *transport.LeaderPool {
	if p := m.leader.Load(); p.leadsTo(route) {
		return p.LeaderPool
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.leader.Load()
	if !p.leadsTo(route) {
		dial := func(ctx context.Context) (net.Conn, error) { return m.DialLeader(ctx, route) }
		p = &leaderPool{transport.NewLeaderPool(dial, m.server.Slots), route.Leader, route.Term}
		m.leader.Store(p)
		go m.retireWhenReplaced(p)
	}
	return p.LeaderPool
}

// retireWhenReplaced retires a pool once this member no longer follows its leader, so that a
// request does not wait for a leader that has gone silent.
func (m *Member) retireWhenReplaced(p *leaderPool) {
	defer p.Retire()
	defer m.leader.CompareAndSwap(p, nil)
	for route := m.Route(); p.leadsTo(route); route = m.Route() {
		select {
		case <-route.Changed:
		case <-m.server.stopped:
			return
		}
	}
}
