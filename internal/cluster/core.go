package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"queend/internal/broker"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// host is what a core needs from its surroundings. The core calls it with its lock held, so no
// method may block or call back.
type host interface {
	// send and sendReport may lose, delay and repeat what they are given.
	send(address string, m *raftpb.Message)
	sendReport(to uint64, address string, report []byte)
	// sendSnapshot passes a snapshot of from to the receiver of m (see snapshotReceipt), and then
	// calls sender.sent.
	sendSnapshot(address string, m *raftpb.Message, from *broker.Replica)
	// forget closes the connections of a member that has been removed.
	forget(id uint64)
	// start runs work soon, without the core's lock.
	start(kind jobKind, work func())
}

// core is one member of a cluster. Every input takes its lock, changes something and ends with
// advance, which does all that has become due. Nothing under the lock reads or writes a file, or
// takes the broker's state lock (CL30).
type core struct {
	*shared
	peers     *peers
	readAhead *readAhead
	clock     *wallClock
	room      *room
	handover  *handover
	sender    *sender
	receiver  *receiver
	cleaner   *cleaner
	fitness   *fitness
	bucket    *bucketAccess
	erasures  *erasures
	guards    *guards
	changes   *changes
	keeper    *keeper

	lock         *datadir.Dir
	route        atomic.Pointer[Route] // changes under mu
	routeChanged chan struct{}
	ledTerm      uint64 // the last term in which a leader was known
	currentAt    int64  // when the broker was last seen to be close behind the leader

	lastShipment lastShipment
}

// newCore connects the parts of a core. Each may use only those that are made before it.
func newCore(config Config, h host) *core {
	sh := &shared{config: config, host: h, logger: config.logger(), dir: datadir.MemberDir{Path: config.Broker.Dir}}
	sh.meters = engine.MetersOf(&sh.config.Broker)
	for _, key := range append([][]byte{config.Broker.EncryptionKey}, config.Broker.OldEncryptionKeys...) {
		sh.keys = append(sh.keys, fingerprint(key))
	}
	c := &core{shared: sh, routeChanged: make(chan struct{})}
	sh.afterInput = c.advance
	c.peers = &peers{shared: sh, byID: map[uint64]*peerState{}}
	c.readAhead = &readAhead{shared: sh}
	c.clock = &wallClock{shared: sh, peers: c.peers}
	c.room = &room{shared: sh, peers: c.peers}
	c.handover = &handover{shared: sh, peers: c.peers, room: c.room}
	c.sender = &sender{shared: sh, peers: c.peers, room: c.room}
	c.receiver = &receiver{shared: sh, peers: c.peers, room: c.room}
	c.cleaner = &cleaner{shared: sh, peers: c.peers, room: c.room, receiver: c.receiver}
	c.fitness = &fitness{shared: sh, peers: c.peers, room: c.room, handover: c.handover, receiver: c.receiver}
	c.bucket = &bucketAccess{shared: sh, peers: c.peers, handover: c.handover}
	c.erasures = &erasures{shared: sh, peers: c.peers, receiver: c.receiver}
	c.guards = &guards{shared: sh, peers: c.peers, room: c.room, handover: c.handover, fitness: c.fitness, cautious: true}
	c.changes = &changes{shared: sh, peers: c.peers, handover: c.handover}
	c.keeper = &keeper{shared: sh, clock: c.clock, handover: c.handover, receiver: c.receiver, guards: c.guards}
	return c
}

// openCore locks a member's directory, and loads its log and broker. A member that fails any check
// here never sends a message (CL22).
func openCore(config Config, h host) (_ *core, err error) {
	c := newCore(config, h)
	if c.lock, c.identity, err = lockMember(c.dir); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()
	if why := c.identity.Disqualified; why != "" {
		return nil, disqualifiedError(c.identity, why)
	}
	c.self = c.identity.Member
	if err := c.openDisk(); err != nil {
		return nil, err
	}
	beginsEmpty := len(c.members.Members) == 1 && c.disk.log.LSNAt(c.lastIndex) == 0
	if beginsEmpty && config.CheckEmpty != nil {
		if err := config.CheckEmpty(); err != nil {
			return nil, err
		}
	}
	if err := c.receiver.freeSpaceAtStart(); err != nil {
		return nil, err
	}
	if c.hasState() {
		if c.tenure, err = c.keeper.load(c.disk.replica, c.disk.log, c.members, c.identity.Cluster); err != nil {
			return nil, err
		}
	}
	if err := c.dir.RemoveReplaced(c.disk.replica); err != nil {
		return nil, err
	}
	if err := c.disk.log.KeepEndMark(config.machine()); err != nil {
		return nil, err
	}
	c.raft, err = raft.NewRawNode(&raft.Config{
		ID: c.self, Storage: storage{c}, Applied: c.applied, ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks,
		MaxSizePerMsg: messageBytes, MaxCommittedSizePerReady: inflightBytes, MaxInflightMsgs: inflightMessages, MaxInflightBytes: inflightBytes,
		AsyncStorageWrites: true, PreVote: true, CheckQuorum: true, ReadOnlyOption: raft.ReadOnlySafe,
		DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: &raft.DefaultLogger{Logger: slog.NewLogLogger(c.logger.Handler(), slog.LevelDebug)},
	})
	if err != nil {
		return nil, err
	}
	c.publishRoute()
	return c, nil
}

// tick must be called every tickInterval.
func (c *core) tick() {
	c.do(func() {
		c.ticks++
		if !c.storesVotes() {
			c.raft.Tick()
		}
		c.noteRaftState()
		if c.tenure != nil {
			c.tenure.stream.wantAll()
		}
		c.guards.checkProgress()
		c.guards.keepProofIfDue()
		c.guards.checkDamage()
		c.handover.checkBacklog()
		c.peers.checkPaces(c.ownReport())
		c.fitness.check()
		c.room.measureHolding()
		c.receiver.check()
		c.fitness.handOverIfUnfit()
		c.bucket.check()
		c.erasures.check()
		c.sendReports()
		c.readAhead.dropUnusedWindows()
		c.clock.share()
		if c.ticks%compactTicks == 0 {
			c.cleaner.compactIfDue()
		}
	})
}

// step receives a message that came from a member at an address.
func (c *core) step(address string, m *raftpb.Message) {
	c.do(func() {
		if c.disk.released && m.GetType() == raftpb.MsgApp {
			c.refuseEntries(m)
		} else if c.guards.mayReceive(m) {
			p := c.peers.of(m.GetFrom())
			p.address = address
			if m.GetType() == raftpb.MsgAppResp {
				p.probe = probe{}
			}
			c.stepRaft(m)
		}
	})
}

// unreachable notes that messages to a member were lost.
func (c *core) unreachable(id uint64) {
	c.do(func() {
		c.raft.ReportUnreachable(id)
		p := c.peers.of(id)
		p.lost, p.probe = true, probe{}
	})
}

func (c *core) stepRaft(m *raftpb.Message) {
	// Raft refuses the responses of members that have been removed, which is not a fault.
	if err := c.raft.Step(m); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
		c.logger.Debug("cluster: Raft ignored a message", "type", m.GetType().String(), "from", m.GetFrom(), "error", err)
	}
	c.noteRaftState()
}

// noteRaftState must follow every call that can change Raft's term or role, before anything is
// proposed or reported as committed. A broker that planned in another term is retired (CL6).
func (c *core) noteRaftState() {
	status := c.raft.BasicStatus()
	c.term, c.leader, c.state = status.GetTerm(), status.Lead, status.RaftState
	if t := c.tenure; t != nil && t.term != 0 && (t.term != c.term || !c.leads()) {
		t.stream.retire()
	}
	if c.leader != 0 && c.ledTerm != c.term {
		c.ledTerm, c.advancedAt, c.changes.pending = c.term, c.now(), false
		c.counters.Elections++
		c.logger.Info("cluster: a leader was elected", "term", c.term, "leader", c.leader, "self", c.self)
	}
}

// advance does all that is due after an input.
func (c *core) advance() {
	c.handover.advance()
	for more := true; more && !c.stopped; {
		c.keeper.propose()
		if more = c.raft.HasReady(); more {
			c.handle(c.takeReady())
			c.writeIfDue()
			c.applyCommitted()
		} else {
			more = c.changes.proposeIfDue()
		}
	}
	if !c.stopped {
		c.writeIfDue()
		c.keeper.advance()
		c.cleaner.cleanUpIfDue()
	}
	c.publishRoute()
}

func (c *core) takeReady() raft.Ready {
	c.readAhead.takingReady = true
	defer func() { c.readAhead.takingReady = false }()
	return c.raft.Ready()
}

// handle passes on what Raft wants sent, written and applied.
func (c *core) handle(ready raft.Ready) {
	for _, m := range ready.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			c.queueWrite(m)
		case raft.LocalApplyThread:
			c.disk.committed = append(c.disk.committed, m)
		default:
			c.send(m)
		}
	}
	for _, read := range ready.ReadStates {
		c.keeper.endRound(read.RequestCtx)
	}
}

// send delivers a message to another member or, if it is a response to a write, to this one.
func (c *core) send(m *raftpb.Message) {
	switch to := m.GetTo(); {
	case to == c.self:
		c.stepRaft(m)
	case m.GetType() == raftpb.MsgSnap:
		c.sender.send(m)
	case !c.guards.maySend(m):
	case m.GetTerm() <= c.disk.vote.Term || m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgPreVoteResp:
		c.host.send(c.peers.addressOf(to), m)
	case m.GetType() == raftpb.MsgVote: // it waits for its term to be stored (CL3); Raft repeats the others
		c.disk.unsent = append(c.disk.unsent, m)
	}
}

// stop is halt for the host, which must then wait for the running jobs and call close.
func (c *core) stop() { c.do(c.halt) }

// close closes the files of a member that has stopped and has no running job.
func (c *core) close() error {
	var errs []error
	if t := c.tenure; t != nil {
		t.stream.retire()
		errs = append(errs, t.replica.Retire())
	}
	for _, l := range append(c.disk.replaced, c.disk.log) {
		if l != nil {
			errs = append(errs, l.Close())
		}
	}
	c.lock.Close()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("closing the member: %w", err)
	}
	return nil
}
