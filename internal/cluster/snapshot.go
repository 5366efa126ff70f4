package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"queend"
	"queend/broker"
	"queend/internal/member"
	"queend/internal/raftlog"
)

// A snapshot is an online backup of the leader's broker. Its files travel on a connection of their
// own, and Raft's message holds only the members and the LSN as of its entry. The backup is cut after
// that entry, so it may have a few more committed records. The receiver skips those when it applies
// the following entries.

// snapshots is the core's state of the snapshots that it sends and receives, one of each at a time.
type snapshots struct {
	sending  bool
	notUntil int64 // no snapshot is sent before this time

	receiving  bool
	installing bool         // Raft has accepted the one that was received
	leftover   bool         // the incoming directory has files, from which the next transfer can resume
	bytes      atomic.Int64 // received so far
}

// snapshotData is the Data of Raft's snapshot, as JSON.
type snapshotData struct {
	LSN     queend.LSN      `json:"lsn"`
	Members json.RawMessage `json:"members"`
}

// snapshotRetry is the pause after a failed transfer. Each attempt costs the sender a checkpoint.
const snapshotRetry = 2 * time.Second

// describeSnapshot is raft.Storage.Snapshot. It names the last applied entry, so the snapshot
// includes the change that made the receiver a member, as Raft demands (CL13).
func (c *core) describeSnapshot() (*raftpb.Snapshot, error) {
	s, t, lsn := &c.snapshots, c.tenure, c.disk.log.LSNAt(c.applied)
	if s.sending || c.now() < s.notUntil || t == nil || t.retired() || t.stream.Last() < lsn || c.stopped {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	s.sending = true
	return &raftpb.Snapshot{
		Data:     mustMarshal(snapshotData{LSN: lsn, Members: c.members.encode()}),
		Metadata: &raftpb.SnapshotMetadata{Index: new(c.applied), Term: new(c.termAt(c.applied)), ConfState: c.members.confState()},
	}, nil
}

func (c *core) sendSnapshot(m *raftpb.Message) {
	if c.spares(m.GetTo()) {
		c.snapshots.sending = false
		c.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFailure)
		return
	}
	c.logger.Info("cluster: sending a snapshot", "to", m.GetTo(), "index", m.Snapshot.Metadata.GetIndex())
	c.host.sendSnapshot(c.addressOf(m.GetTo()), m, c.tenure.replica)
}

// senderDamaged is in the receiver's verdict if the files arrived as they were sent, and are damaged.
const senderDamaged = "the sender's files are damaged"

// snapshotSent ends the transfer of the snapshot in m.
func (c *core) snapshotSent(m *raftpb.Message, err error) {
	c.do(func() {
		result := raft.SnapshotFinish
		if c.snapshots.sending = false; err != nil {
			c.logger.Warn("cluster: a snapshot could not be sent, and will be tried again", "to", m.GetTo(), "error", err)
			result, c.snapshots.notUntil = raft.SnapshotFailure, c.now()+snapshotRetry.Microseconds()
			if c.tenure != nil && strings.Contains(err.Error(), senderDamaged) {
				c.tenure.replica.NoteDamage(err.Error())
			}
		} else {
			c.counters.SnapshotsSent++
		}
		if m.GetTerm() == c.term {
			c.raft.ReportSnapshot(m.GetTo(), result)
		}
	})
}

// snapshotReceipt is a snapshot that is being received. The host writes its files to the incoming
// directory, calls finish if they are complete, and calls end in any case.
type snapshotReceipt struct {
	core    *core
	address string // of the sender
	message *raftpb.Message
	data    snapshotData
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
	if _, err := decodeMembership(r.data.Members); err != nil {
		return nil, err
	}
	err := errors.New("the member is busy with another snapshot, or is stopping")
	c.do(func() {
		if s := &c.snapshots; !s.receiving && !s.installing && !c.running[jobCleanup] {
			s.receiving, s.leftover, err = true, true, nil
		}
	})
	return r, err
}

// finish verifies the files and makes a replica of them, whose state is at an LSN. Only then does
// Raft hear of the snapshot. Until Raft accepts it, the current replica stays whole (CL13).
func (r *snapshotReceipt) finish(lsn queend.LSN) error {
	c, meta := r.core, r.message.Snapshot.Metadata
	if lsn < r.data.LSN {
		return fmt.Errorf("the snapshot ends with record %d, but its entry with record %d", lsn, r.data.LSN)
	}
	if err := verify(c.dir.Incoming()); errors.Is(err, broker.ErrDamaged) {
		return fmt.Errorf("%s: %w", senderDamaged, err)
	} else if err != nil {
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

func (r *snapshotReceipt) end() {
	r.core.snapshots.bytes.Store(0)
	r.core.do(func() { r.core.snapshots.receiving = false })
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
	if c.snapshots.installing, c.snapshots.leftover = true, false; c.tenure != nil {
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
