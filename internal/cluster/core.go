package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"queend/broker"
	"queend/internal/base/datadir"
	"queend/internal/base/member"
)

// host is what a core needs from its surroundings. The core calls it with its lock held, so no
// method may block or call back.
type host interface {
	// send and sendReport may lose, delay and repeat what they are given.
	send(address string, m *raftpb.Message)
	sendReport(to uint64, address string, report []byte)
	// sendSnapshot passes a snapshot of from to the receiver of m (see snapshotReceipt), and then
	// calls core.snapshotSent.
	sendSnapshot(address string, m *raftpb.Message, from *broker.Replica)
	// forget closes the connections of a member that has been removed.
	forget(id uint64)
	// start runs work soon, without the core's lock.
	start(kind jobKind, work func())
}

// jobKind is a kind of work that waits for the disk or the broker. One job of each kind runs at a
// time.
type jobKind int

const (
	jobWrite   jobKind = iota // see storage.go
	jobBroker                 // see tenure.go
	jobCleanup                // deleting log and old replicas
	jobRead                   // see catchup.go
	jobEncode                 // see propose.go
	jobMeasure                // see space.go
	jobKinds
)

// core is one member of a cluster. Every input takes its lock, changes something and ends with
// advance, which does all that has become due. Nothing under the lock reads or writes a file, or
// takes the broker's state lock (CL30).
type core struct {
	config Config
	host   host
	logger *slog.Logger
	dir    member.Dir
	lock   *datadir.Dir
	self   uint64

	route atomic.Pointer[Route] // changes under mu

	mu       sync.Mutex
	identity member.Identity
	raft     *raft.RawNode
	stopped  bool
	running  [jobKinds]bool
	ticks    uint64
	rounds   uint64 // of ReadIndex

	// Raft's state as of the last step. lastIndex includes entries that are not durable yet.
	term, leader, lastIndex uint64
	state                   raft.StateType

	// applied is the last entry that is committed, durable here, and known to the core. The broker may
	// not have its records yet.
	applied    uint64
	advancedAt int64 // when the log was last seen to be committed whole, or applied rose
	members    membership
	changing   bool // this leader has proposed a change of members that is not applied yet

	disk      disk
	tenure    *tenure // nil while no broker is loaded
	peers     map[uint64]*peerState
	guards    guards
	fitness   fitness
	handover  handover
	snapshots snapshots
	counters  Counters

	steadyLead *int64 // of the steady clock of the last leader that was heard; see clock.go

	routeChanged chan struct{}
	ledTerm      uint64 // the last term in which a leader was known
}

// openCore locks a member's directory, and loads its log and broker. A member that fails any check
// here never sends a message (CL22).
func openCore(config Config, h host) (_ *core, err error) {
	c := &core{
		config: config, host: h, logger: config.logger(), dir: member.Dir{Path: config.Broker.Dir},
		peers: map[uint64]*peerState{}, guards: newGuards(&config.Broker), routeChanged: make(chan struct{}),
	}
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
	if err := c.freeSpaceAtStart(); err != nil {
		return nil, err
	}
	if c.hasState() {
		if c.tenure, err = c.load(c.disk.replica, c.disk.log, c.members); err != nil {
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

// now returns the monotonic time in microseconds.
func (c *core) now() int64 { return c.config.Broker.Now() }

// since returns the time that has passed since a value of now.
func (c *core) since(then int64) time.Duration { return time.Duration(c.now()-then) * time.Microsecond }

// do runs one input, unless the member has stopped.
func (c *core) do(input func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stopped {
		input()
		c.advance()
	}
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
		c.checkProgress()
		c.vouchIfDue()
		c.checkDamage()
		c.checkBacklog()
		c.checkPaces()
		c.checkFitness()
		c.measureHolding()
		c.checkSnapshots()
		c.handOverIfUnfit()
		c.sendReports()
		c.dropUnusedWindows()
		c.shareWall()
		if c.ticks%compactTicks == 0 {
			c.compactIfDue()
		}
	})
}

// step receives a message that came from a member at an address.
func (c *core) step(address string, m *raftpb.Message) {
	c.do(func() {
		if c.snapshots.released && m.GetType() == raftpb.MsgApp {
			c.refuseEntries(m)
		} else if c.mayReceive(m) {
			p := c.peer(m.GetFrom())
			if p.address = address; m.GetType() == raftpb.MsgAppResp {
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
		p := c.peer(id)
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
		c.ledTerm, c.advancedAt, c.changing = c.term, c.now(), false
		c.counters.Elections++
		c.logger.Info("cluster: a leader was elected", "term", c.term, "leader", c.leader, "self", c.self)
	}
}

func (c *core) leads() bool { return c.state == raft.StateLeader }

// advance does all that is due after an input.
func (c *core) advance() {
	c.continueHandOver()
	for more := true; more && !c.stopped; {
		c.propose()
		if more = c.raft.HasReady(); more {
			c.handle(c.takeReady())
			c.writeIfDue()
			c.applyCommitted()
		} else {
			more = c.changeMembersIfDue()
		}
	}
	if !c.stopped {
		c.writeIfDue()
		c.manageBroker()
		c.cleanUpIfDue()
	}
	c.publishRoute()
}

func (c *core) takeReady() raft.Ready {
	c.disk.takingReady = true
	defer func() { c.disk.takingReady = false }()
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
		c.endRound(read.RequestCtx)
	}
}

// send delivers a message to another member or, if it is a response to a write, to this one.
func (c *core) send(m *raftpb.Message) {
	switch to := m.GetTo(); {
	case to == c.self:
		c.stepRaft(m)
	case m.GetType() == raftpb.MsgSnap:
		c.sendSnapshot(m)
	case !c.maySend(m):
	case m.GetTerm() <= c.disk.vote.Term || m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgPreVoteResp:
		c.host.send(c.addressOf(to), m)
	case m.GetType() == raftpb.MsgVote: // it waits for its term to be stored (CL3); Raft repeats the others
		c.disk.unsent = append(c.disk.unsent, m)
	}
}

// startJob runs work without the lock, and then what it returns with the lock. An error stops the
// member. The second part also runs on a member that has stopped, so that close finds what the job
// has opened.
func (c *core) startJob(kind jobKind, work func() (finish func(), err error)) {
	c.running[kind] = true
	c.host.start(kind, func() {
		finish, err := work()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.running[kind] = false
		if finish != nil {
			finish()
		}
		if err != nil {
			c.fail(err)
		}
		c.advance()
	})
}

// fail stops the member for good, and reports why.
func (c *core) fail(err error) {
	if !c.stopped && c.config.Broker.OnFail != nil {
		c.config.Broker.OnFail(err)
	}
	c.halt()
}

// halt makes the core ignore all further input, and ends the waits of its broker.
func (c *core) halt() {
	c.stopped = true
	if c.tenure != nil {
		c.tenure.stream.retire()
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
