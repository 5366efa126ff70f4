package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"queend"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/store"
)

// A snapshot is an online backup of the leader's broker. Its files travel on a connection of their
// own, and Raft's message holds only the members and the LSN as of its entry. The backup is cut after
// that entry, so it may have a few more committed records. The receiver skips those when it applies
// the following entries.

// receiver takes snapshots from the leader, one at a time.
type receiver struct {
	*shared
	peers *peers
	room  *room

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
	deleting bool    // the released files are still there; see release.go
}

// snapshotData is the Data of Raft's snapshot, as JSON.
type snapshotData struct {
	LSN     queend.LSN      `json:"lsn"`
	Members json.RawMessage `json:"members"`

	Need     int64  `json:"need,omitempty"` // the disk space that it takes to receive and convert the files
	Base     uint64 `json:"base,omitempty"` // the last entry that the sender has dropped from its log
	BaseTerm uint64 `json:"baseTerm,omitempty"`
}

const (
	// noRoomRetry is the pause while the receiver reports a lack of space. The snapshot may have shrunk.
	noRoomRetry = time.Minute
	// resumeTicks is how long the files of a broken transfer are kept for the next one.
	resumeTicks = uint64(time.Minute / tickInterval)
)

// senderDamaged is in the receiver's verdict if the files arrived as they were sent, and are damaged.
const senderDamaged = "the sender's files are damaged"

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
		switch meta := m.Snapshot.Metadata; {
		case c.receiver.receiving || c.receiver.installing || c.receiver.deleting || c.running[jobCleanup]:
		case c.disk.released && c.holds(meta.GetIndex(), meta.GetTerm()): // Raft would only acknowledge it
			err = errors.New("the member has released its files, and needs a later snapshot")
		default:
			c.receiver.receiving, c.receiver.leftover, c.receiver.worthless, c.receiver.movedAt, err = true, true, false, c.now(), nil
		}
	})
	return r, err
}

// finish verifies the files and makes a replica of them, whose state is at an LSN. Only then does
// Raft hear of the snapshot. Until Raft accepts it, the current replica stays whole (CL13).
func (r *snapshotReceipt) finish(lsn queend.LSN) error {
	c, meta := r.core, r.message.Snapshot.Metadata
	c.do(func() { c.receiver.checking, c.receiver.worthless = true, true })
	if lsn < r.data.LSN {
		return fmt.Errorf("the snapshot ends with record %d, but its entry with record %d", lsn, r.data.LSN)
	}
	if err := verify(c.dir.Incoming()); errors.Is(err, datadir.ErrDamaged) {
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
	if err := raftlog.Create(datadir.RaftLog(c.dir.Incoming()), base); err != nil {
		return err
	}
	c.step(r.address, r.message)
	return nil
}

// end takes the outcome of the transfer. The files stay for the next one only if the connection broke.
func (r *snapshotReceipt) end(err error) {
	c, s := r.core, r.core.receiver
	_, diskFailed := errors.AsType[*fs.PathError](err)
	s.bytes.Store(0)
	c.do(func() {
		s.receiving, s.checking, s.worthless, s.endedAt = false, false, s.worthless || diskFailed, c.ticks
	})
}

// dropsIncoming reports whether the incoming directory has files that should be deleted now.
func (rc *receiver) dropsIncoming() bool {
	return rc.leftover && !rc.receiving && (rc.worthless || rc.room.full || rc.ticks-rc.endedAt > resumeTicks || rc.peers.caughtUp())
}

// check must be called on every tick.
func (rc *receiver) check() {
	if bytes := rc.bytes.Load(); bytes != rc.seenBytes {
		rc.seenBytes, rc.movedAt = bytes, rc.now()
	}
	rc.recheckShortage()
}

// trouble returns why this member does not get the snapshot that it needs, or "".
func (rc *receiver) trouble() string {
	switch {
	case rc.shortage != nil:
		return rc.shortage.Error()
	case rc.receiving && !rc.checking && rc.since(rc.movedAt) >= stallLimit:
		return "the snapshot that it receives makes no progress"
	}
	return ""
}
