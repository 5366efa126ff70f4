package cluster

import (
	"encoding/json"
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"queend/internal/cluster/raftlog"
)

// storage is the core as raft.Storage. Raft calls it under the core's lock.
type storage struct{ c *core }

func (s storage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	d := &s.c.disk
	return &raftpb.HardState{Term: new(d.vote.Term), Vote: new(d.vote.For), Commit: new(d.commit)}, s.c.members.confState(), nil
}

func (s storage) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	return s.c.readAhead.entries(lo, hi, maxSize)
}

func (s storage) Term(i uint64) (uint64, error)       { return s.c.disk.log.Term(i) }
func (s storage) LastIndex() (uint64, error)          { return s.c.disk.log.LastIndex() }
func (s storage) FirstIndex() (uint64, error)         { return s.c.disk.log.FirstIndex() }
func (s storage) Snapshot() (*raftpb.Snapshot, error) { return s.c.sender.describe() }

// queueWrite takes a request of Raft to write. Its responses, which include votes and the
// acknowledgements of entries, leave only when it and all earlier ones are durable (CL3).
func (c *core) queueWrite(m *raftpb.Message) {
	if m.Snapshot != nil {
		c.acceptSnapshot(m.Snapshot)
	}
	if n := len(m.Entries); n > 0 {
		c.lastIndex = m.Entries[n-1].GetIndex()
	}
	c.disk.writes = append(c.disk.writes, m)
}

// write is what one job makes durable, in the order of its fields.
type write struct {
	vote      raftlog.Vote
	snapshot  bool
	entries   []*raftpb.Entry
	commit    uint64
	responses []*raftpb.Message
}

// takeWrite joins the queued requests into one write. A snapshot can only begin one.
func (d *disk) takeWrite() write {
	w := write{vote: d.vote, commit: max(d.commit, d.mustStore)}
	n := 0
	for ; n < len(d.writes) && (n == 0 || d.writes[n].Snapshot == nil); n++ {
		m := d.writes[n]
		if m.Term != nil {
			w.vote, w.commit = raftlog.Vote{Term: m.GetTerm(), For: m.GetVote()}, max(w.commit, m.GetCommit())
		}
		w.snapshot = w.snapshot || m.Snapshot != nil
		if len(m.Entries) > 0 {
			w.entries = slices.DeleteFunc(w.entries, func(e *raftpb.Entry) bool { return e.GetIndex() >= m.Entries[0].GetIndex() })
			w.entries = append(w.entries, m.Entries...)
		}
		w.responses = append(w.responses, m.Responses...)
	}
	d.writes = slices.Delete(d.writes, 0, n)
	return w
}

// writeIfDue starts the next write unless one is running. A new commit index alone is not worth a
// sync, and is stored with the next entries.
func (c *core) writeIfDue() {
	d := &c.disk
	for !c.running[jobWrite] && !c.stopped && (len(d.writes) > 0 || d.mustStore > d.log.Commit()) {
		w, stored, log := d.takeWrite(), d.vote, d.log
		appends := len(w.entries) > 0 || d.mustStore > log.Commit()
		if !appends && !w.snapshot && w.vote == stored {
			c.finishWrite(&w)
			continue
		}
		c.disk.writeBegan = c.now()
		c.startJob(jobWrite, func() (finish func(), err error) {
			if w.vote != stored {
				if err := raftlog.WriteVote(c.dir.Vote(), w.vote); err != nil {
					return nil, err
				}
			}
			if w.snapshot {
				if log, err = c.installSnapshot(); err != nil {
					return nil, err
				}
			}
			if appends {
				if err := log.Append(w.entries, w.commit); err != nil {
					return nil, err
				}
			}
			return func() {
				c.disk.times.add(c.since(c.disk.writeBegan))
				c.finishWrite(&w)
				c.applyCommitted()
			}, nil
		})
	}
}

func (c *core) finishWrite(w *write) {
	c.disk.vote, c.disk.commit = w.vote, w.commit
	due := append(w.responses, c.disk.unsent...)
	c.disk.unsent = nil
	for _, m := range due {
		c.send(m)
	}
}

// applyCommitted takes note of entries that are committed and durable. Their records reach the
// broker by other ways (see propose.go and tenure.go), so only changes of the members are applied
// here. Those first wait until the commit index is stored, because a member that forgot a change
// could count a majority that is none (CL3).
func (c *core) applyCommitted() {
	d := &c.disk
	for len(d.committed) > 0 && !c.stopped {
		m := d.committed[0]
		for _, e := range m.Entries {
			if e.GetIndex() <= c.applied {
				continue // a snapshot has overtaken it, or this request had to wait before
			}
			if e.GetType() != raftpb.EntryNormal {
				if d.log.Commit() < e.GetIndex() {
					d.mustStore = e.GetIndex()
					return
				}
				c.applyChange(e)
			}
			c.applied = e.GetIndex()
		}
		c.advancedAt = c.now()
		d.committed = slices.Delete(d.committed, 0, 1)
		c.keeper.reportCommit()
		for _, response := range m.Responses {
			c.stepRaft(response)
		}
	}
}

// applyChange applies a committed conf-change entry.
func (c *core) applyChange(e *raftpb.Entry) {
	change, next, err := decodeChange(e)
	if err != nil {
		c.fail(err)
		return
	}
	c.raft.ApplyConfChange(change)
	c.noteRaftState()
	c.changes.pending = false
	c.changes.setMembers(next)
	c.keeper.repeatRound()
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
	c.receiver.installing, c.receiver.leftover, c.disk.released, c.receiver.shortage = true, false, false, nil
	if c.tenure != nil {
		c.tenure.stream.retire()
	}
	c.applied, c.lastIndex = snapshot.Metadata.GetIndex(), snapshot.Metadata.GetIndex()
	c.changes.setMembers(members)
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
	d.replica, d.log, c.receiver.installing = replica, log, false
	c.guards.damaged = false
	c.counters.SnapshotsReceived++
	c.logger.Info("cluster: a snapshot was installed", "index", log.Base().Index)
	return log, nil
}
