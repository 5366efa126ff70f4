package cluster

import (
	"go.etcd.io/raft/v3/raftpb"

	"queend/internal/disk/datadir"
)

// A member whose snapshot does not fit beside its outdated files deletes those first (CL32). It keeps its
// vote and the end of its log, so it still refuses every candidate that lacks what it has acknowledged.
// Without a broker it cannot campaign. It takes no entries until a snapshot is installed, so nothing
// commits on the strength of a member that could not lead with it.

// mayRelease reports whether the broker's files are of no use to anybody. That is so if the log of the
// current leader begins after all that this member could acknowledge, and a majority has all that without
// this member.
func (rc *receiver) mayRelease(r *snapshotReceipt) bool {
	d := &rc.disk
	settled := !rc.running[jobWrite] && len(d.writes) == 0 && len(d.replaced) == 0
	return settled && d.log.Base().Index > 0 && r.message.GetFrom() == rc.leader && r.message.GetTerm() == rc.term &&
		!rc.holds(r.data.Base, r.data.BaseTerm) && rc.peers.othersSuffice(r.members, r.data.Base)
}

func (rc *receiver) release(d *demand) {
	rc.logger.Warn("cluster: a snapshot does not fit beside the outdated files of this member, so they are deleted first",
		"neededBytes", d.need, "freeBytes", d.space.Free, "outdatedBytes", d.old)
	rc.disk.released, rc.deleting, rc.room.full = true, true, false
}

func (rc *receiver) droppableOnRelease() uint64 { return min(rc.disk.log.Commit(), rc.applied) }

// deleteReleased ends the broker, and then deletes its files and the committed entries.
func (rc *receiver) deleteReleased() {
	if rc.tenure != nil {
		rc.tenure.stream.retire()
	}
	if rc.tenure != nil || rc.running[jobBroker] {
		return
	}
	rc.deleting = false
	replica, log, index := rc.disk.replica, rc.disk.log, rc.droppableOnRelease()
	rc.startCleanup(func() error {
		if err := datadir.Release(replica); err != nil {
			return err
		}
		members, err := membershipAt(log, index)
		if err != nil {
			return err
		}
		return log.Compact(index, members.encode())
	})
}

// refuseEntries answers an append as a member with an empty log does. That makes any leader send a
// snapshot, also a new one that still has the entries.
func (c *core) refuseEntries(m *raftpb.Message) {
	if m.GetTerm() == c.term {
		c.send(&raftpb.Message{
			Type: raftpb.MsgAppResp.Enum(), From: new(c.self), To: m.From, Term: m.Term, Index: m.Index, Reject: new(true),
		})
	}
}
