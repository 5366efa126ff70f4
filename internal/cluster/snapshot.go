package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend"
	"queend/broker"
	"queend/internal/base/member"
	"queend/internal/base/raftlog"
	"queend/internal/core/store"
)

// A snapshot is an online backup of the leader's broker. Its files travel on a connection of their
// own, and Raft's message holds only the members and the LSN as of its entry. The backup is cut after
// that entry, so it may have a few more committed records. The receiver skips those when it applies
// the following entries.

// snapshots is the core's state of the snapshots that it receives, one at a time.
type snapshots struct {
	receiving  bool
	installing bool         // Raft has accepted the one that was received
	bytes      atomic.Int64 // received so far
	seenBytes  int64        // bytes at the last tick
	movedAt    int64        // when that changed
	checking   bool         // all files have arrived

	leftover  bool   // the incoming directory has files
	worthless bool   // no transfer can resume from them
	endedAt   uint64 // the tick at which the last transfer ended

	shortage *demand // the last snapshot did not fit
	released bool    // see release.go
	deleting bool    // the released files are still there
}

// delivery is the state of the snapshots for one other member. Each member has its own, so that one that
// is slow or hangs holds up no other (CL31).
type delivery struct {
	sending  bool
	failures int // in a row
	failedAt int64
}

// snapshotData is the Data of Raft's snapshot, as JSON.
type snapshotData struct {
	LSN     queend.LSN      `json:"lsn"`
	Members json.RawMessage `json:"members"`

	// An older program sends none of these.
	Need     int64  `json:"need,omitempty"` // the disk space that it takes to receive and convert the files
	Base     uint64 `json:"base,omitempty"` // the last entry that the sender has dropped from its log
	BaseTerm uint64 `json:"baseTerm,omitempty"`
}

const (
	// The pause after a failed transfer doubles from snapshotRetry, because each attempt costs the sender
	// a checkpoint.
	snapshotRetry  = 2 * time.Second
	retryDoublings = 3
	// noRoomRetry is the pause while the receiver reports a lack of space. The snapshot may have shrunk.
	noRoomRetry = time.Minute
	// resumeTicks is how long the files of a broken transfer are kept for the next one.
	resumeTicks = uint64(time.Minute / tickInterval)
)

// describeSnapshot is raft.Storage.Snapshot. It names the last applied entry, so the snapshot
// includes the change that made the receiver a member, as Raft demands (CL13).
func (c *core) describeSnapshot() (*raftpb.Snapshot, error) {
	t, lsn, base := c.tenure, c.disk.log.LSNAt(c.applied), c.disk.log.Base()
	if t == nil || t.retired() || t.stream.Last() < lsn || c.stopped {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{
		Data:     mustMarshal(snapshotData{LSN: lsn, Members: c.members.encode(), Base: base.Index, BaseTerm: base.Term}),
		Metadata: &raftpb.SnapshotMetadata{Index: new(c.applied), Term: new(c.termAt(c.applied)), ConfState: c.members.confState()},
	}, nil
}

// announce returns a copy of the message of a snapshot that says how much space its files need.
func announce(m *raftpb.Message, files store.Moment) (*raftpb.Message, error) {
	var data snapshotData
	if err := json.Unmarshal(m.Snapshot.Data, &data); err != nil {
		return nil, err
	}
	data.Need, m = files.Bytes+conversionBytes(files), proto.CloneOf(m)
	m.Snapshot.Data = mustMarshal(data)
	return m, nil
}

func (c *core) sendSnapshot(m *raftpb.Message) {
	p := c.peer(m.GetTo())
	d := &p.delivery
	pause := snapshotRetry << min(max(d.failures-1, 0), retryDoublings)
	if p.NoRoom {
		pause, d.failures = noRoomRetry, min(d.failures, 1) // the next attempt follows as soon as it has room
	}
	busy := d.sending || p.SnapshotBytes > 0 && c.heardFrom(p)
	if busy || d.failures > 0 && c.since(d.failedAt) < pause || c.spares(m.GetTo()) {
		c.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFailure) // Raft asks again after the next heartbeat
		return
	}
	d.sending = true
	c.logger.Info("cluster: sending a snapshot", "to", m.GetTo(), "index", m.Snapshot.Metadata.GetIndex())
	c.host.sendSnapshot(c.addressOf(m.GetTo()), m, c.tenure.replica)
}

// senderDamaged is in the receiver's verdict if the files arrived as they were sent, and are damaged.
const senderDamaged = "the sender's files are damaged"

// snapshotSent ends the transfer of the snapshot in m.
func (c *core) snapshotSent(m *raftpb.Message, err error) {
	c.do(func() {
		result, d := raft.SnapshotFinish, &c.peer(m.GetTo()).delivery
		if err != nil {
			c.logger.Warn("cluster: a snapshot could not be sent, and will be tried again", "to", m.GetTo(), "error", err)
			result, *d = raft.SnapshotFailure, delivery{failures: d.failures + 1, failedAt: c.now()}
			if c.tenure != nil && strings.Contains(err.Error(), senderDamaged) {
				c.tenure.replica.NoteDamage(err.Error())
			}
		} else {
			*d = delivery{}
			c.counters.SnapshotsSent++
		}
		if m.GetTerm() == c.term {
			c.raft.ReportSnapshot(m.GetTo(), result)
		}
	})
}

// snapshotReceipt is a snapshot that is being received. The host calls reserve, writes the files to
// the incoming directory, each after expect, and calls finish if they are complete. It calls end in any
// case.
type snapshotReceipt struct {
	core    *core
	address string // of the sender
	message *raftpb.Message
	data    snapshotData
	members membership
}

// receiveSnapshot begins to receive the snapshot in m.
func (c *core) receiveSnapshot(address string, m *raftpb.Message) (*snapshotReceipt, error) {
	r := &snapshotReceipt{core: c, address: address, message: m}
	if m.GetType() != raftpb.MsgSnap || m.GetTo() != c.self || raft.IsEmptySnap(m.Snapshot) {
		return nil, errors.New("the message is not a snapshot for this member")
	}
	if err := json.Unmarshal(m.Snapshot.Data, &r.data); err != nil {
		return nil, err
	}
	var err error
	if r.members, err = decodeMembership(r.data.Members); err != nil {
		return nil, err
	}
	err = errors.New("the member is busy with another snapshot, or is stopping")
	c.do(func() {
		switch s, meta := &c.snapshots, m.Snapshot.Metadata; {
		case s.receiving || s.installing || s.deleting || c.running[jobCleanup]:
		case s.released && c.holds(meta.GetIndex(), meta.GetTerm()): // Raft would only acknowledge it
			err = errors.New("the member has released its files, and needs a later snapshot")
		case s.shortage != nil && r.data.Need == 0 && c.since(s.shortage.at) < noRoomRetry: // that sender does not wait
			err = s.shortage
		default:
			s.receiving, s.leftover, s.worthless, s.movedAt, err = true, true, false, c.now(), nil
		}
	})
	return r, err
}

// finish verifies the files and makes a replica of them, whose state is at an LSN. Only then does
// Raft hear of the snapshot. Until Raft accepts it, the current replica stays whole (CL13).
func (r *snapshotReceipt) finish(lsn queend.LSN) error {
	c, meta := r.core, r.message.Snapshot.Metadata
	c.do(func() { c.snapshots.checking, c.snapshots.worthless = true, true })
	if lsn < r.data.LSN {
		return fmt.Errorf("the snapshot ends with record %d, but its entry with record %d", lsn, r.data.LSN)
	}
	if err := verify(c.dir.Incoming()); errors.Is(err, broker.ErrDamaged) {
		return fmt.Errorf("%s: %w", senderDamaged, err)
	} else if err != nil {
		return err
	}
	var files store.Moment
	if err := store.MeasureFiles(c.dir.Incoming(), &files); err != nil {
		return err
	}
	if err := r.expect(conversionBytes(files)); err != nil {
		return err
	}
	if _, err := convert(c.config.Broker, c.dir.Incoming(), &lsn); err != nil {
		return err
	}
	base := raftlog.Base{Index: meta.GetIndex(), Term: meta.GetTerm(), LSN: r.data.LSN, Config: r.data.Members}
	if err := raftlog.Create(member.RaftLog(c.dir.Incoming()), base); err != nil {
		return err
	}
	c.step(r.address, r.message)
	return nil
}

// end takes the outcome of the transfer. The files stay for the next one only if the connection broke.
func (r *snapshotReceipt) end(err error) {
	c, s := r.core, &r.core.snapshots
	_, diskFailed := errors.AsType[*fs.PathError](err)
	s.bytes.Store(0)
	c.do(func() {
		s.receiving, s.checking, s.worthless, s.endedAt = false, false, s.worthless || diskFailed, c.ticks
	})
}

// dropsIncoming reports whether the incoming directory has files that should be deleted now.
func (c *core) dropsIncoming() bool {
	s := &c.snapshots
	return s.leftover && !s.receiving && (s.worthless || c.fitness.full || c.ticks-s.endedAt > resumeTicks || c.caughtUp())
}

// checkSnapshots must be called on every tick.
func (c *core) checkSnapshots() {
	if s, bytes := &c.snapshots, c.snapshots.bytes.Load(); bytes != s.seenBytes {
		s.seenBytes, s.movedAt = bytes, c.now()
	}
	c.recheckShortage()
}

// snapshotTrouble returns why this member does not get the snapshot that it needs, or "".
func (c *core) snapshotTrouble() string {
	switch s := &c.snapshots; {
	case s.shortage != nil:
		return s.shortage.Error()
	case s.receiving && !s.checking && c.since(s.movedAt) >= stallLimit:
		return "the snapshot that it receives makes no progress"
	}
	return ""
}

// acceptSnapshot follows Raft, which has replaced its log and members by those of a snapshot.
func (c *core) acceptSnapshot(snapshot *raftpb.Snapshot) {
	var data snapshotData
	err := json.Unmarshal(snapshot.Data, &data)
	members, membersErr := decodeMembership(data.Members)
	if err = errors.Join(err, membersErr); err != nil {
		c.fail(err)
		return
	}
	s := &c.snapshots
	s.installing, s.leftover, s.released, s.shortage = true, false, false, nil
	if c.tenure != nil {
		c.tenure.stream.retire()
	}
	c.applied, c.lastIndex = snapshot.Metadata.GetIndex(), snapshot.Metadata.GetIndex()
	c.setMembers(members)
}

// installSnapshot switches to the incoming replica, and returns its log. It runs in a write job.
func (c *core) installSnapshot() (*raftlog.Log, error) {
	replica, err := c.dir.Install()
	if err != nil {
		return nil, err
	}
	log, err := c.openLog(replica)
	if err != nil {
		return nil, err
	}
	if err := log.KeepEndMark(c.config.machine()); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	d := &c.disk
	d.replaced = append(d.replaced, d.log)
	d.replica, d.log, c.snapshots.installing = replica, log, false
	c.guards.damaged = false
	c.counters.SnapshotsReceived++
	c.logger.Info("cluster: a snapshot was installed", "index", log.Base().Index)
	return log, nil
}
