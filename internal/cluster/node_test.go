package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/broker"
	"queend/internal/cluster/peer"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/harness"
	"queend/test/shortcut"
)

// testMember is a Node on loopback that can be stopped and started again.
type testMember struct {
	*Node
	t       *testing.T
	config  Config
	address string
	failed  chan error
}

func newTestMember(t *testing.T) *testMember {
	credentials, err := peer.FromSecrets(strings.Repeat("5a", 32))
	assert.NilError(t, err)
	m := &testMember{t: t, address: "127.0.0.1:" + harness.Port(t), failed: make(chan error, 1)}
	now := func() int64 { return time.Now().UnixMicro() }
	m.config = Config{Wall: now, Credentials: credentials, MaxClockSkew: 500 * time.Millisecond, Broker: engine.Config{
		Dir: filepath.Join(t.TempDir(), "data"), Now: now, LogSegmentBytes: 64 << 10, DefaultMode: "all",
		Log: slog.New(slog.NewTextHandler(t.Output(), nil)).With("at", m.address),
		OnFail: func(err error) {
			select {
			case m.failed <- err:
			default:
			}
		},
	}}
	t.Cleanup(m.stop)
	return m
}

func (m *testMember) start() {
	var err error
	m.Node, err = Start(m.config)
	assert.NilError(m.t, err)
}

func (m *testMember) stop() {
	if m.Node != nil {
		assert.NilError(m.t, m.Close(context.Background()))
		m.Node = nil
	}
}

func (m *testMember) found() {
	_, _, err := Init(m.config.Broker, m.address)
	assert.NilError(m.t, err)
	m.start()
}

func (m *testMember) joinThrough(other *testMember) {
	_, _, err := Join(m.config.Broker.Dir, m.address, other.address)
	assert.NilError(m.t, err)
	m.start()
}

// failure waits for the error that stops the member.
func (m *testMember) failure() error {
	select {
	case err := <-m.failed:
		return err
	case <-time.After(patience):
		m.t.Fatal("the member goes on running")
		return nil
	}
}

const patience = 40 * time.Second

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	harness.Await(t, patience, 10*time.Millisecond, what, holds)
}

type testCluster []*testMember

// startCluster starts three members, of which prepare may change the first ones.
func startCluster(t *testing.T, prepare func(testCluster)) testCluster {
	t.Parallel()
	c := testCluster{newTestMember(t), newTestMember(t), newTestMember(t)}
	if prepare != nil {
		prepare(c)
	}
	c[0].found()
	c[1].joinThrough(c[0])
	c[2].joinThrough(c[1]) // which has not joined yet, and will not lead
	c.awaitReady()
	return c
}

func (c testCluster) running() (members testCluster) {
	for _, m := range c {
		if m.Node != nil {
			members = append(members, m)
		}
	}
	return members
}

func (c testCluster) awaitReady() {
	for _, m := range c.running() {
		eventually(m.t, m.address+" is ready", func() bool { return m.Status().Ready && m.Status().State != "learner" })
	}
}

func (c testCluster) leader() (leader *testMember, b *broker.Broker) {
	eventually(c[0].t, "a member serves", func() bool {
		for _, leader = range c.running() {
			if b = leader.Route().Broker; b != nil {
				return true
			}
		}
		return false
	})
	return leader, b
}

func (c testCluster) follower() *testMember {
	leader, _ := c.leader()
	if running := c.running(); running[0] != leader {
		return running[0]
	}
	return c.running()[1]
}

// awaitEqualDigests waits until the running members are at one LSN, and compares their states.
func (c testCluster) awaitEqualDigests() {
	t := c[0].t
	eventually(t, "the members are at the same record", func() bool {
		lsns, digests := map[queend.LSN]bool{}, map[string]bool{}
		for _, m := range c.running() {
			lsn, digest, err := m.Digest(context.Background())
			if err != nil {
				return false
			}
			lsns[lsn], digests[digest] = true, true
		}
		assert.Assert(t, len(lsns) > 1 || len(digests) == 1, "digests %v at %v", digests, lsns)
		return len(lsns) == 1
	})
}

// push stores the messages with the numbers in [from, to) in the queue q.
func push(t *testing.T, b *broker.Broker, from, to int) {
	t.Helper()
	var items []produce.PushItem
	for i := from; i < to; i++ {
		items = append(items, produce.PushItem{Queue: "q", TxnID: fmt.Append(nil, "id-", i), Payload: fmt.Append(nil, i)})
	}
	results, err := b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
	assert.NilError(t, err)
	for i, r := range results {
		assert.Equal(t, r.Offset, queend.Offset(from+i))
	}
}

// assertMessages checks that the queue q has exactly the first n messages of push.
func assertMessages(t *testing.T, b *broker.Broker, n int) {
	t.Helper()
	got, err := b.Query.Fetch(t.Context(), inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: "q", MaxBytes: 1 << 20}}})
	assert.NilError(t, err)
	assert.Equal(t, len(got[0].Records), n)
	for i, m := range got[0].Records {
		assert.Equal(t, string(m.Payload), fmt.Sprint(i))
	}
}

func pop(t *testing.T, b *broker.Broker) *consume.PopResult {
	t.Helper()
	res, err := b.Consumer.Pop(t.Context(), consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q"})
	assert.NilError(t, err)
	return res
}

func TestMessagesLeasesAndIDsSurviveTheLossOfTheLeader(t *testing.T) {
	c := startCluster(t, nil)
	first, b := c.leader()
	push(t, b, 0, 10)
	leased := pop(t, b)
	assert.Equal(t, len(leased.Messages), 10)
	c.awaitEqualDigests()

	first.stop()
	assert.Assert(t, b.Retired())
	_, b = c.leader()
	push(t, b, 5, 20) // the first five are duplicates
	assertMessages(t, b, 20)
	assert.Equal(t, len(pop(t, b).Messages), 0, "the partition is still leased")
	renewed, _, err := shortcut.Extend(t.Context(), b.Consumer, state.DefaultTenant, leased.LeaseID.String(), 60)
	assert.NilError(t, err)
	assert.Equal(t, renewed, 1)

	first.start()
	c.awaitReady()
	c.awaitEqualDigests()
}

func TestInitKeepsTheDataOfASingleNode(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		b, err := broker.Open(c[0].config.Broker)
		assert.NilError(t, err)
		push(t, b, 0, 100)
		assert.NilError(t, b.Close(t.Context()))
		b, err = broker.Open(c[0].config.Broker)
		assert.NilError(t, err)
		push(t, b, 100, 150) // only in the log
		noCheckpoint, cancel := context.WithCancel(t.Context())
		cancel()
		assert.NilError(t, b.Close(noCheckpoint))
	})
	c.awaitEqualDigests()
	c[0].stop()
	_, b := c.leader()
	push(t, b, 90, 160)
	assertMessages(t, b, 160)
}

func TestARetiredBrokerIsGarbage(t *testing.T) {
	c := startCluster(t, nil)
	first, b := c.leader()
	push(t, b, 0, 3)
	pop(t, b)
	assert.NilError(t, b.Backup(t.Context(), discardBackup{}))
	retired := weak.Make(b)
	eventually(t, "it has handed over", func() bool { return first.Transfer(t.Context(), 0) == nil })
	eventually(t, "the broker has been collected", func() bool {
		runtime.GC()
		return retired.Value() == nil
	})
}

func TestAHandOverLetsAnotherMemberServe(t *testing.T) {
	c := startCluster(t, nil)
	first, b := c.leader()
	push(t, b, 0, 3)
	first.HandOver(t.Context())
	assert.Equal(t, first.Status().Role, RoleFollower)
	second, b := c.leader()
	assert.Assert(t, second != first)
	assertMessages(t, b, 3)
}

// The event loop of a member hands a pop that needs the disk to a goroutine.
func TestAPopThatATurnGivesUpHidesNoMessageFromItsRepetition(t *testing.T) {
	t.Parallel()
	_, b := startAlone(t, func(*engine.Config) {})
	push(t, b, 0, 10)
	assert.NilError(t, b.Backup(t.Context(), discardBackup{})) // which flushes
	turn := b.BeginCommitBatch()
	poll, err := turn.Pop(&consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q"}, func() {})
	assert.NilError(t, err)
	poll.Once()
	_, _, err = turn.Next(poll)
	assert.ErrorIs(t, err, engine.ErrMustWait)
	assert.Equal(t, len(pop(t, b).Messages), 10)
	assert.NilError(t, turn.End())
}
