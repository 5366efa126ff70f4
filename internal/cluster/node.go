package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/time/rate"

	"queend"
	"queend/internal/broker"
	"queend/internal/cluster/peer"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/log"
)

// Node is a running member of a cluster: a core with a real clock, goroutines and connections. Its
// methods are safe for concurrent use.
type Node struct {
	core      *core
	transport *peer.Transport
	forwarded *forwardedListener
	started   chan struct{} // closed when the member has checked its address
	operating sync.Mutex    // held while a change that an operator asked for is under way

	snapshotPace *rate.Limiter

	ctx    context.Context // ends when the node closes
	cancel context.CancelFunc
	mu     sync.Mutex     // orders spawn and Close
	done   sync.WaitGroup // the node's goroutines
}

// Start starts the member whose directory is c.Broker.Dir. It returns when the member has loaded its
// state and has reached itself at its address, without waiting for the others.
func Start(c Config) (*Node, error) { return startWithin(c, addressTimeout) }

// startWithin is Start with a limit on the wait for the address.
func startWithin(c Config, limit time.Duration) (*Node, error) {
	if c.Broker.Sync != log.SyncAlways {
		return nil, fmt.Errorf("%w: a member needs QUEEN_FSYNC=always, because one that forgets what it has acknowledged "+
			"can make the whole cluster lose it: remove the setting", ErrSetup)
	}
	n := &Node{started: make(chan struct{}), snapshotPace: peer.NewLimiter(snapshotRate)}
	var err error
	if n.core, err = n.openOnceUnlocked(c, min(limit, lockTimeout)); errors.Is(err, datadir.ErrDamaged) {
		return nil, fmt.Errorf("%w. The other members have their own copies: run \"queend cluster replace\" on this directory", err)
	} else if err != nil {
		return nil, err
	}
	id, deadline := n.core.whoAmI(), time.Now().Add(limit)
	var listener net.Listener
	err = c.awaitAddress(deadline, c.listenMayMend, func() (err error) {
		listener, err = c.listen(id)
		return err
	})
	if err != nil {
		return nil, errors.Join(addressError(id, err), n.core.close())
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.forwarded = newForwardedListener(listener.Addr())
	n.transport = peer.Start(peer.Config{
		ID: id.Member, Address: id.Address, Cluster: func() queend.ID { return n.core.whoAmI().Cluster },
		Listener: listener, Credentials: c.Credentials, Handler: (*peerHandler)(n), Log: n.core.logger,
	})
	// The address must lead to this process, so that a copy of the directory cannot vote a second time (CL20).
	mayMend := func(err error) bool { return c.probeMayMend(id, err) }
	err = c.awaitAddress(deadline, mayMend, func() error { return n.transport.ReachesItself(n.ctx) })
	if err != nil {
		return nil, errors.Join(addressError(id, err), n.close(context.Background()))
	}
	close(n.started)
	n.core.logger.Info("cluster: member started", "id", id.Member, "address", id.Address, "cluster", id.Cluster.String())
	n.core.guards.logCaution()
	n.spawn(n.tick)
	n.spawn(n.joinCluster)
	return n, nil
}

// lockTimeout is how long a predecessor that was told to stop may still hold the directory.
const lockTimeout = 8 * time.Second

func (n *Node) openOnceUnlocked(c Config, limit time.Duration) (*core, error) {
	deadline := time.Now().Add(limit)
	for first := true; ; first = false {
		opened, err := openCore(c, (*nodeHost)(n))
		if !errors.Is(err, datadir.ErrLocked) || time.Now().After(deadline) {
			return opened, err
		}
		if first {
			c.logger().Warn("cluster: this member is waiting for its directory", "error", err)
		}
		time.Sleep(addressPause)
	}
}

// spawn starts a goroutine that Close waits for. It reports false if the node is closing.
func (n *Node) spawn(work func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx.Err() == nil {
		n.done.Go(work)
	}
	return n.ctx.Err() == nil
}

func (n *Node) spawnJob(job engine.TaskKind, work func()) {
	n.spawn(func() { n.core.meters.Run(job, work) })
}

func (n *Node) tick() {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-ticker.C:
			n.core.meters.Run(engine.TaskRaftTick, n.core.tick)
		}
	}
}

// Route returns where requests must go. It takes no lock.
func (n *Node) Route() Route { return *n.core.route.Load() }

// Status returns the cluster as this member sees it.
func (n *Node) Status() Status { return n.core.status() }

// Local returns this member's broker, or nil while none is loaded. It is for health and metrics only,
// because a follower's broker must not be given requests.
func (n *Node) Local() *broker.Broker { return n.core.keeper.local() }

// DialLeader opens a connection on which the leader of a route serves HTTP.
func (n *Node) DialLeader(ctx context.Context, r Route) (net.Conn, error) {
	return n.transport.Dial(ctx, r.Leader, r.Address, peer.KindForward)
}

// Forwarded returns the listener for the connections that other members open with DialLeader.
func (n *Node) Forwarded() net.Listener { return n.forwarded }

// Digest returns the digest of this member's replicated state, and the LSN that it stands for.
// Members with the same LSN have the same digest (CL8).
func (n *Node) Digest(ctx context.Context) (lsn queend.LSN, digest string, err error) {
	b := n.Local()
	if b == nil {
		return 0, "", &engine.Refusal{Code: engine.CodeRetry, Text: "this member has not loaded its state yet"}
	}
	lsn, sum, err := b.Digest(ctx)
	return lsn, fmt.Sprintf("%016x", uint64(sum)), err
}

// HandOver passes the lead to another member if this one has it, and keeps this one from being
// elected again. It returns when that is done, when no other member could lead, or when ctx ends.
func (n *Node) HandOver(ctx context.Context) {
	if n.core.config.Broker.Objects.Store != nil && n.core.keeper.leading() != nil {
		peer.Sleep(ctx, stopNotice)
	}
	n.core.handover.leave()
	for n.core.handover.poll() && peer.Sleep(ctx, pollInterval) {
	}
}

// Close stops the member. If ctx ends first, it returns while the files are still being closed. Unless closing them
// fails, the error wraps backup.ErrNotBackedUp if the bucket may lack something.
func (n *Node) Close(ctx context.Context) error {
	unshipped := n.finishShipping(ctx)
	err := n.close(ctx)
	if err == ctx.Err() {
		return cmp.Or(unshipped, err)
	}
	return cmp.Or(err, unshipped)
}

func (n *Node) close(ctx context.Context) error {
	n.core.stop() // before cancel, so that no job is started that spawn would refuse
	n.mu.Lock()
	n.cancel()
	n.mu.Unlock()
	closed := make(chan error, 1)
	go func() {
		err := errors.Join(n.forwarded.Close(), n.transport.Close())
		n.done.Wait()
		closed <- errors.Join(err, n.core.close())
	}()
	select {
	case err := <-closed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// nodeHost is the Node as the host of its core.
type nodeHost Node

func (h *nodeHost) send(address string, m *raftpb.Message) { h.transport.Send(address, m) }

func (h *nodeHost) sendReport(to uint64, address string, report []byte) {
	h.transport.SendReport(to, address, report)
}

func (h *nodeHost) sendSnapshot(address string, m *raftpb.Message, from *broker.Replica) {
	n := (*Node)(h)
	n.spawnJob(engine.TaskSnapshotSend, func() { n.core.sender.sent(m, n.transferSnapshot(address, m, from)) })
}

func (h *nodeHost) forget(id uint64) {
	(*Node)(h).spawn(func() {
		h.transport.Forget(id)
		h.forwarded.heard.Delete(id)
	})
}

func (h *nodeHost) start(kind jobKind, work func()) { (*Node)(h).spawnJob(meteredAs[kind], work) }

// peerHandler is the Node as the peer.Handler of its transport.
type peerHandler Node

func (h *peerHandler) Admit(hello peer.Hello) error {
	select {
	case <-h.started:
		return h.core.changes.admit(hello)
	case <-h.ctx.Done():
		return errStopping
	}
}

var errStopping = errors.New("this member is stopping")

func (h *peerHandler) Step(from peer.Hello, m *raftpb.Message) { h.core.step(from.Address, m) }

func (h *peerHandler) Report(from peer.Hello, report []byte) {
	h.forwarded.hear(from.From)
	h.core.receiveReport(from.From, from.Address, report)
}

func (h *peerHandler) Unreachable(id uint64, err error) {
	if refused, ok := errors.AsType[*peer.Refused](err); ok {
		h.core.changes.refused(refused.Reason)
	}
	h.core.unreachable(id)
}

func (h *peerHandler) Serve(from peer.Hello, conn net.Conn) {
	n := (*Node)(h)
	serve := n.answerJoin
	switch from.Kind {
	case peer.KindForward:
		n.forwarded.offer(from.From, conn)
		return
	case peer.KindSnapshot:
		serve = n.acceptSnapshot
	}
	if !n.spawn(func() { n.during(conn, func() { serve(from, conn) }) }) {
		closeConn(conn)
	}
}

// during runs work and then closes conn. It closes conn at once if the node closes meanwhile.
func (n *Node) during(conn net.Conn, work func()) {
	defer closeConn(conn)
	defer context.AfterFunc(n.ctx, func() { closeConn(conn) })()
	work()
}

func closeConn(conn net.Conn) {
	_ = conn.Close() //nolint:errcheck // whatever matters on a connection has been acknowledged by the peer
}
