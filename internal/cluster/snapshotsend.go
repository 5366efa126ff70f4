package cluster

import (
	"encoding/json"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend/internal/store"
)

// sender sends snapshots to the members that are too far behind for the log.
type sender struct {
	*shared
	peers *peers
	room  *room
}

// delivery is the state of the snapshots for one other member. Each member has its own, so that one that
// is slow or hangs holds up no other (CL31).
type delivery struct {
	sending  bool
	failures int // in a row
	failedAt int64
}

const (
	// The pause after a failed transfer doubles from snapshotRetry, because each attempt costs the sender
	// a checkpoint.
	snapshotRetry  = 2 * time.Second
	retryDoublings = 3
)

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

// describe is raft.Storage.Snapshot. It names the last applied entry, so the snapshot
// includes the change that made the receiver a member, as Raft demands (CL13).
func (sn *sender) describe() (*raftpb.Snapshot, error) {
	t, lsn, base := sn.tenure, sn.disk.log.LSNAt(sn.applied), sn.disk.log.Base()
	if t == nil || t.retired() || t.stream.Last() < lsn || sn.stopped {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{
		Data:     mustMarshal(snapshotData{LSN: lsn, Members: sn.members.encode(), Base: base.Index, BaseTerm: base.Term}),
		Metadata: &raftpb.SnapshotMetadata{Index: new(sn.applied), Term: new(sn.termAt(sn.applied)), ConfState: sn.members.confState()},
	}, nil
}

func (sn *sender) send(m *raftpb.Message) {
	p := sn.peers.of(m.GetTo())
	d := &p.delivery
	pause := snapshotRetry << min(max(d.failures-1, 0), retryDoublings)
	if p.NoRoom {
		pause, d.failures = noRoomRetry, min(d.failures, 1) // the next attempt follows as soon as it has room
	}
	busy := d.sending || p.SnapshotBytes > 0 && sn.peers.heardFrom(p)
	if busy || d.failures > 0 && sn.since(d.failedAt) < pause || sn.room.spares(m.GetTo()) {
		sn.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFailure) // Raft asks again after the next heartbeat
		return
	}
	d.sending = true
	sn.logger.Info("cluster: sending a snapshot", "to", m.GetTo(), "index", m.Snapshot.Metadata.GetIndex())
	sn.host.sendSnapshot(sn.peers.addressOf(m.GetTo()), m, sn.tenure.replica)
}

// sent ends the transfer of the snapshot in m.
func (sn *sender) sent(m *raftpb.Message, err error) {
	sn.do(func() {
		result, d := raft.SnapshotFinish, &sn.peers.of(m.GetTo()).delivery
		if err != nil {
			sn.logger.Warn("cluster: a snapshot could not be sent, and will be tried again", "to", m.GetTo(), "error", err)
			result, *d = raft.SnapshotFailure, delivery{failures: d.failures + 1, failedAt: sn.now()}
			if sn.tenure != nil && strings.Contains(err.Error(), senderDamaged) {
				sn.tenure.replica.NoteDamage(err.Error())
			}
		} else {
			*d = delivery{}
			sn.counters.SnapshotsSent++
		}
		if m.GetTerm() == sn.term {
			sn.raft.ReportSnapshot(m.GetTo(), result)
		}
	})
}
