package api

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"queend"
	"queend/internal/broker"
	"queend/internal/cluster"
	"queend/internal/engine"
	"queend/log"
	"queend/test/harness"
)

// fakeLog is a replicated log without replication. A test can cut it off, which blocks every wait,
// and then heal or retire it.
type fakeLog struct {
	last    atomic.Uint64
	cut     atomic.Bool
	spared  atomic.Int32 // waits that still succeed after the cut
	blocked atomic.Int32 // waits that have met the cut
	healed  chan struct{}
	retired chan struct{}
	retire  func()
}

func (l *fakeLog) Append([]byte) queend.LSN { return queend.LSN(l.last.Add(1)) }
func (l *fakeLog) Last() queend.LSN         { return queend.LSN(l.last.Load()) }
func (l *fakeLog) Durable() queend.LSN      { return l.Last() }
func (l *fakeLog) Applied(lsn queend.LSN)   { l.last.Store(uint64(lsn)) }
func (l *fakeLog) BeginCommitBatch()        {}
func (l *fakeLog) EndTurn() error           { return l.Wait(context.Background(), 0) }
func (l *fakeLog) Roll()                    {}
func (l *fakeLog) Stats() log.Stats         { return log.Stats{} }
func (l *fakeLog) Writer() log.Writer       { return log.WriterTidwall }
func (l *fakeLog) Close() error             { return nil }

func (l *fakeLog) DropThrough(queend.LSN) error                                 { return nil }
func (l *fakeLog) Confirm(ctx context.Context, lsn queend.LSN) error            { return l.Wait(ctx, lsn) }
func (l *fakeLog) Read(_, _ queend.LSN, _ func(queend.LSN, []byte) error) error { return nil }

func (l *fakeLog) Err() error {
	select {
	case <-l.retired:
		return engine.ErrRetired
	default:
		return nil
	}
}

func (l *fakeLog) Wait(ctx context.Context, _ queend.LSN) error {
	if l.cut.Load() && l.spared.Add(-1) < 0 {
		l.blocked.Add(1)
		select {
		case <-l.healed:
		case <-l.retired:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return l.Err()
}

// fakeMember is a server whose route the test sets. Members share no state, so a test can tell
// which of them has carried out a request.
type fakeMember struct {
	*testServer
	fakeOperator
	id      uint64
	peers   net.Listener
	replica *broker.Replica
	log     *fakeLog
	dials   atomic.Int32

	mu      sync.Mutex
	route   cluster.Route
	changed chan struct{}
}

var memberIDs atomic.Uint64

// newMember starts a member that knows no leader.
func newMember(t *testing.T, change ...func(*Config)) *fakeMember {
	t.Helper()
	return newMemberOver(t, nil, change...)
}

// newMemberOver is newMember with TLS for its clients, unless secure is nil.
func newMemberOver(t *testing.T, secure *tls.Config, change ...func(*Config)) *fakeMember {
	t.Helper()
	m := &fakeMember{id: memberIDs.Add(1), peers: listen(t), log: &fakeLog{healed: make(chan struct{}), retired: make(chan struct{})}, changed: make(chan struct{})}
	m.log.retire = sync.OnceFunc(func() { close(m.log.retired) })
	c := engine.Config{
		Dir: t.TempDir(), Now: func() int64 { return time.Now().UnixMicro() }, Sync: log.SyncNever, DiskHighPct: 100,
		OnFail: func(err error) { t.Errorf("the broker failed: %v", err) },
	}
	err := broker.ConvertToReplica(c, func(last queend.LSN) broker.ReplicatedLog {
		m.log.Applied(last)
		return m.log
	})
	if err == nil {
		m.replica, err = broker.OpenReplica(c, m.log, 900)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.replica.NoteUpgrade()
	t.Cleanup(func() {
		m.log.retire()
		if err := m.replica.Retire(); err != nil && err != engine.ErrRetired {
			t.Error(err)
		}
	})
	m.setRoute(cluster.Route{Why: "an election is under way"})
	m.testServer = listenOver(t, secure, change...)
	m.peerListeners = 1
	served := make(chan error, 1)
	go func() { served <- m.server.ServeMember(m) }()
	t.Cleanup(func() {
		m.log.retire() // ends the waits of a log that was cut off
		if err := errors.Join(m.shutdown(), <-served); err != nil {
			t.Error(err)
		}
	})
	eventually(t, "the member is attached", func() bool { return m.server.core.Member.Load() != nil })
	return m
}

// leaderAndFollower starts two members of which the first leads.
func leaderAndFollower(t *testing.T, change ...func(*Config)) (leader, follower *fakeMember) {
	t.Helper()
	leader, follower = newMember(t, change...), newMember(t, change...)
	leader.lead()
	follower.follow(leader)
	return leader, follower
}

func (m *fakeMember) setRoute(r cluster.Route) {
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.changed)
	m.changed = make(chan struct{})
	m.route, m.route.Changed = r, m.changed
}

func (m *fakeMember) lead() {
	m.replica.TakeOver(time.Now().UnixMicro(), 0)
	m.replica.Serve()
	m.setRoute(cluster.Route{Broker: m.replica.Broker, Leads: true})
}

func (m *fakeMember) follow(leader *fakeMember) {
	m.setRoute(cluster.Route{Leader: leader.id, Term: leader.id, Address: leader.peers.Addr().String()})
}

// depose retires the member's broker and leaves it without a leader.
func (m *fakeMember) depose() {
	m.setRoute(cluster.Route{Why: "an election is under way"})
	m.log.retire()
	m.replica.StopWaiting()
}

func (m *fakeMember) awaitBlocked() {
	m.t.Helper()
	eventually(m.t, "a request waits for the log", func() bool { return m.log.blocked.Load() > 0 })
}

func (m *fakeMember) awaitParked(pops int) {
	m.t.Helper()
	eventually(m.t, "the pops are parked", func() bool { return m.replica.Telemetry.Stats().Parked == pops })
}

func (m *fakeMember) Route() cluster.Route {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.route
}

func (m *fakeMember) Status() cluster.Status {
	route := m.Route()
	s := cluster.Status{
		Cluster: queend.ID{1}, Self: m.id, Role: cluster.RoleFollower, State: "follower", Leader: route.Leader, Term: 7, Commit: 12, Applied: 10, Lag: 2,
		Ready: route.Why == "", NotReady: route.Why, Loaded: true, QuorumAge: -1, Spare: 1,
		Members: []cluster.MemberStatus{
			{ID: m.id, Address: "a:1", Voter: true, Local: true, Reachable: true, Lag: 2, ClockOffset: 250 * time.Millisecond, Damaged: true, MaxVersion: 2},
			{ID: 1 << 40, Address: "b:1", Silence: -1, Diverged: true},
		},
	}
	if route.Broker != nil {
		s.Role, s.State, s.Leader = cluster.RoleLeader, "leader", m.id
	}
	return s
}

func (m *fakeMember) Local() *broker.Broker {
	if m.replica.Retired() {
		return nil
	}
	return m.replica.Broker
}

func (m *fakeMember) DialLeader(ctx context.Context, r cluster.Route) (net.Conn, error) {
	m.dials.Add(1)
	return new(net.Dialer).DialContext(ctx, "tcp", r.Address)
}

func (m *fakeMember) Forwarded() net.Listener { return m.peers }

func (m *fakeMember) Digest(context.Context) (queend.LSN, string, error) { return 9, "abc", nil }

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	harness.Await(t, testTimeout, time.Millisecond, what, holds)
}
