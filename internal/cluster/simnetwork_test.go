package cluster

import (
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend"
	"queend/internal/broker"
	"queend/internal/cluster/peer"
	"queend/internal/engine"
	"queend/internal/store"
)

// simNetwork is the state of the links between the members.
type simNetwork struct {
	cut     map[[2]*simMember]bool // from, to
	latency time.Duration          // the most that a message usually takes
	loss    float64
	// frameDelay is added to each frame of a snapshot.
	frameDelay time.Duration
	// rough means that messages are repeated and overtaken, that transfers break, and that disks and
	// goroutines stall now and then.
	rough bool
	// tight means that no snapshot fits beside files that can be released.
	tight bool
	// intercept, if set, sees each Raft message that is sent, and drops it by returning true.
	intercept func(from, to *simMember, m *raftpb.Message) bool
}

// isolate cuts the links between some members and all others, in both directions.
func (s *sim) isolate(side ...*simMember) {
	s.trace("%v are cut off", side)
	for _, a := range side {
		for _, b := range s.members {
			if !slices.Contains(side, b) {
				s.network.cut[[2]*simMember{a, b}], s.network.cut[[2]*simMember{b, a}] = true, true
			}
		}
	}
}

func (s *sim) reconnect() {
	s.trace("all links work")
	clear(s.network.cut)
}

// memberAt returns the member at an address if it has an id, or nil.
func (s *sim) memberAt(address string, id uint64) *simMember {
	for _, m := range s.members {
		if m.address == address && m.id == id {
			return m
		}
	}
	return nil
}

// reaches returns the process of a member if this one can connect to it, or nil.
func (p *simProcess) reaches(to *simMember, kind peer.Kind) *simProcess {
	if p.dead || to == nil || to.process == nil || p.sim.network.cut[[2]*simMember{p.simMember, to}] {
		return nil
	}
	hello := peer.Hello{Cluster: p.core.identity.Cluster, From: p.id, Address: p.address, Kind: kind}
	if err := to.process.core.changes.admit(hello); err != nil {
		p.after(p.sim.network.latency, func() { p.core.changes.refused(err.Error()) })
		return nil
	}
	return to.process
}

// transmit delivers something once, twice or not at all, and reports whether there was a connection.
func (p *simProcess) transmit(to *simMember, deliver func(*simProcess)) bool {
	s, n := p.sim, &p.sim.network
	receiver := p.reaches(to, peer.KindControl)
	if receiver == nil {
		return false
	}
	if s.chance(n.loss) {
		return true
	}
	receiver.after(s.between(n.latency/10, n.latency), func() { deliver(receiver) })
	if n.rough && s.chance(0.02) {
		s.reach("late copies of messages")
		receiver.after(s.between(0, 3*time.Second), func() { deliver(receiver) })
	}
	return true
}

func (p *simProcess) send(address string, m *raftpb.Message) {
	s, to := p.sim, p.sim.memberAt(address, m.GetTo())
	p.checkClaims(m)
	if s.network.intercept != nil && s.network.intercept(p.simMember, to, m) {
		return
	}
	wire, err := proto.Marshal(m)
	s.checkNoError(err, "encoding a message")
	sentAt, echo := s.now, p.seen.heardLeader
	connected := p.transmit(to, func(receiver *simProcess) {
		m := &raftpb.Message{}
		s.checkNoError(proto.Unmarshal(wire, m), "decoding a message")
		s.trace("%v > %v %v term %d index %d entries %d commit %d (%x)",
			p, to, m.GetType(), m.GetTerm(), m.GetIndex(), len(m.Entries), m.GetCommit(), xxhash.Sum64(wire))
		if replacesSuffix(receiver.core, m) {
			s.reach("replaced suffixes")
		}
		receiver.noteDelivery(m, sentAt, echo)
		receiver.core.step(p.address, m)
	})
	if id := m.GetTo(); !connected && s.chance(0.3) {
		p.after(s.network.latency, func() { p.core.unreachable(id) })
	}
}

// replacesSuffix reports whether a message makes a member replace entries that are on its disk.
func replacesSuffix(c *core, m *raftpb.Message) bool {
	return m.GetTerm() >= c.term && c.termAt(m.GetIndex()) == m.GetLogTerm() && slices.ContainsFunc(m.Entries, func(e *raftpb.Entry) bool {
		return c.termAt(e.GetIndex()) != 0 && c.termAt(e.GetIndex()) != e.GetTerm()
	})
}

func (p *simProcess) sendReport(to uint64, address string, report []byte) {
	p.transmit(p.sim.memberAt(address, to), func(receiver *simProcess) { receiver.core.receiveReport(p.id, p.address, report) })
}

func (p *simProcess) forget(uint64) {}

// outrun makes the others stop keeping their logs for a member that is away, as if it were more than
// heldBytes behind. That lasts until its next report.
func (s *sim) outrun(m *simMember) {
	for _, other := range s.others(m) {
		if other.process != nil {
			other.process.core.peers.of(m.id).Stable = math.MaxUint64
		}
	}
}

func (p *simProcess) sendSnapshot(address string, m *raftpb.Message, from *broker.Replica) {
	s, b := p.sim, p.currentBroker()
	s.check(b.replica == from, "%v sends the snapshot of an earlier broker", p)
	s.spawn(func() {
		s.current.broker = b
		for b.job != nil {
			s.sleep(10 * time.Millisecond)
		}
		err := (&simTransfer{sender: b, to: s.memberAt(address, m.GetTo()), message: m}).run()
		s.trace("%v has sent a snapshot to %s: %t", p, address, err == nil)
		if errors.Is(err, errSimLink) {
			s.reach("broken transfers")
		} else if !errors.Is(err, engine.ErrRetired) && !b.retired() {
			s.checkNoError(err, "sending a snapshot")
		}
		p.core.sender.sent(m, err)
	})
}

var errSimLink = errors.New("the connection is broken")

// simTransfer is a store.BackupSink that writes to the incoming directory of another member.
type simTransfer struct {
	sender   *simBroker
	to       *simMember
	receiver *simProcess
	message  *raftpb.Message
	receipt  *snapshotReceipt // nil until the receiver has agreed
	lsn      queend.LSN
}

func (x *simTransfer) run() (err error) {
	s := x.sender.process.sim
	defer func() {
		if x.receipt != nil {
			x.receipt.end(err)
		}
	}()
	x.sender.job = s.current
	err = x.sender.replica.Snapshot(context.Background(), x)
	if x.sender.job == s.current {
		x.sender.job = nil
	}
	if err != nil {
		return err
	}
	if err := x.travel(); err != nil {
		return err
	}
	if x.receiver.core.hasState() {
		s.reach("snapshots for members that fell behind")
	}
	if x.sender.replica.Offloader.Status().Runs > 0 {
		s.reach("offload: snapshots with objects")
	}
	x.to.snapshotLSN = x.lsn
	err = x.receipt.finish(x.lsn)
	if _, noRoom := errors.AsType[*demand](err); noRoom && x.to.diskFull {
		return errors.Join(errSimLink, err)
	}
	s.checkNoError(err, "receiving a snapshot")
	return x.travel() // the confirmation can be lost too
}

func (x *simTransfer) Begin(files store.Moment) error {
	p, s := x.sender.process, x.sender.process.sim
	s.check(files.LSN <= s.causes.lsn, "CL10: %v gives out a backup before record %d is committed", p, files.LSN)
	x.lsn, x.sender.job = files.LSN, nil
	if x.receiver = p.reaches(x.to, peer.KindSnapshot); x.receiver == nil || x.receiver.paused() {
		return errSimLink
	}
	c := x.receiver.core
	m, err := announce(x.message, files)
	if err != nil {
		return err
	}
	receipt, err := c.receiveSnapshot(p.address, m)
	if err != nil {
		return errors.Join(errSimLink, err)
	}
	x.receipt = receipt
	if c.hasState() && c.receiver.mayRelease(receipt) && (s.network.tight || s.network.rough && s.chance(0.5)) {
		receipt.data.Need = c.room.measure().Room + 1
	}
	if err := receipt.reserve(); err != nil {
		if errors.Is(err, errReleasing) {
			s.reach("released replicas")
		}
		return errors.Join(errSimLink, err)
	}
	return os.RemoveAll(c.dir.Incoming())
}

// travel takes the time of one frame.
func (x *simTransfer) travel() error {
	s := x.to.sim
	s.sleep(s.network.frameDelay + s.between(0, 10*s.network.latency))
	if x.sender.process.reaches(x.to, peer.KindSnapshot) != x.receiver || x.receiver.paused() || s.network.rough && s.chance(0.03) {
		return errSimLink
	}
	return nil
}

func (x *simTransfer) Add(name string, _ int64, r io.Reader) error {
	if err := x.travel(); err != nil {
		return err
	}
	content, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	path := filepath.Join(x.receiver.core.dir.Incoming(), filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, content, 0o600)
}
