package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"queend"
	"queend/internal/base/datadir"
	"queend/internal/base/member"
	"queend/internal/base/raftlog"
)

// disk is the core's state of the Raft log.
type disk struct {
	replica  string // the directory of log and of the broker's files
	log      *raftlog.Log
	replaced []*raftlog.Log // by snapshots; a retired broker may still read them

	writes []*raftpb.Message // Raft's requests to write, in order
	unsent []*raftpb.Message // requests for votes whose term is not stored yet
	vote   raftlog.Vote      // as stored
	commit uint64            // the commit index as of the last write; it may not be stored yet

	committed []*raftpb.Message // Raft's requests to apply entries, in order
	mustStore uint64            // a commit index that the first of them waits for

	takingReady bool // Raft is collecting the committed entries
	windows     []*window
}

// openDisk opens the log, and restores what the core knows from its committed entries.
func (c *core) openDisk() (err error) {
	d := &c.disk
	if d.vote, err = raftlog.ReadVote(c.dir.Vote()); err != nil {
		return err
	}
	if d.replica, err = c.dir.Replica(); err != nil {
		return err
	}
	if d.log, err = c.openLog(d.replica); err != nil {
		return err
	}
	if c.lastIndex, err = d.log.LastIndex(); err != nil {
		return err
	}
	if term := c.termAt(c.lastIndex); term > d.vote.Term {
		return fmt.Errorf("%w: %s has term %d, but the log has an entry of term %d", datadir.ErrDamaged, c.dir.Vote(), d.vote.Term, term)
	}
	c.term, c.applied, d.commit = d.vote.Term, d.log.Commit(), d.log.Commit()
	if c.snapshots.leftover, err = datadir.Exists(c.dir.Incoming()); err != nil {
		return err
	}
	if c.snapshots.released, err = member.IsReleased(d.replica); err != nil {
		return err
	}
	c.snapshots.deleting = c.snapshots.released // a crash may have interrupted that
	c.members, err = membershipAt(d.log, c.applied)
	return err
}

// sparesAhead is how many preallocated files the log keeps ready.
const sparesAhead = 2

func (c *core) openLog(replica string) (*raftlog.Log, error) {
	b := &c.config.Broker
	config := raftlog.Config{
		Dir: member.RaftLog(replica), Quarantine: filepath.Join(replica, "quarantine"), Writer: b.LogWriter, Sync: b.Sync,
		SegmentBytes: b.LogSegmentBytes, Now: func() time.Time { return time.UnixMicro(b.Now()) },
		OnSpare: func(err error) {
			if err != nil {
				c.logger.Warn("cluster: log files cannot be preallocated, so commits are slower", "error", err)
			}
		},
	}
	if !b.Manual {
		config.SparesAhead = sparesAhead
	}
	return raftlog.Open(config)
}

// hasState reports whether the member has a broker's files. One that joins gets them by a snapshot.
func (c *core) hasState() bool { return c.disk.log.Base().Index > 0 && !c.snapshots.released }

// termAt returns the term of a durable entry, or 0 if the log does not have it.
func (c *core) termAt(index uint64) uint64 {
	term, err := c.disk.log.Term(index)
	if err != nil {
		return 0
	}
	return term
}

// storage is the core as raft.Storage. Raft calls it under the core's lock.
type storage struct{ c *core }

func (s storage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	d := &s.c.disk
	return &raftpb.HardState{Term: new(d.vote.Term), Vote: new(d.vote.For), Commit: new(d.commit)}, s.c.members.confState(), nil
}

func (s storage) Term(i uint64) (uint64, error)       { return s.c.disk.log.Term(i) }
func (s storage) LastIndex() (uint64, error)          { return s.c.disk.log.LastIndex() }
func (s storage) FirstIndex() (uint64, error)         { return s.c.disk.log.FirstIndex() }
func (s storage) Snapshot() (*raftpb.Snapshot, error) { return s.c.describeSnapshot() }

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
		c.fitness.writeBegan = c.now()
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
				c.fitness.writes.add(c.since(c.fitness.writeBegan))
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
		c.reportCommit()
		for _, response := range m.Responses {
			c.stepRaft(response)
		}
	}
}

const (
	compactTicks = 10
	// heldBytes is how much log is kept for a member that is behind. After that it needs a snapshot.
	heldBytes = 4 << 30
)

// compactIfDue drops the entries that both checkpoint chains cover (CL10), unless another member
// still needs them. On a full disk it keeps none for one that is absent or has long been behind. Nor
// does it for a full member that only a snapshot can free.
func (c *core) compactIfDue() {
	if c.tenure == nil || c.tenure.stream.log != c.disk.log || c.running[jobCleanup] {
		return
	}
	log := c.disk.log
	index := min(log.IndexThrough(queend.LSN(c.tenure.stream.droppable.Load())), log.Commit(), c.applied)
	for _, m := range c.members.Members {
		p := c.peer(m.ID)
		away := !c.reachable(p) || p.applying.lag(c.now()) > stallLimit
		if m.ID == c.self || away && c.tenure.replica.DiskFull() || c.wouldShrink(p) && !c.entriesFit(p) {
			continue
		}
		if has := max(p.Stable, log.Base().Index); log.BytesAfter(has) <= heldBytes {
			index = min(index, has)
		}
	}
	if index <= log.Base().Index {
		return
	}
	c.startCleanup(func() error {
		members, err := membershipAt(log, index)
		if err != nil {
			return err
		}
		return log.Compact(index, members.encode())
	})
}

// cleanUpIfDue deletes the replicas that snapshots have replaced, once no broker uses them, the
// released files, and those of a snapshot that has failed or is not needed.
func (c *core) cleanUpIfDue() {
	d := &c.disk
	switch {
	case c.running[jobCleanup]:
	case len(d.replaced) > 0 && c.tenure != nil && c.tenure.stream.log == d.log:
		logs, current := d.replaced, d.replica
		d.replaced = nil
		c.startCleanup(func() (err error) {
			for _, l := range logs {
				err = errors.Join(err, l.Close())
			}
			return errors.Join(err, c.dir.RemoveReplaced(current))
		})
	case c.snapshots.deleting:
		c.deleteReleased()
	case c.dropsIncoming():
		c.snapshots.leftover = false
		c.startCleanup(func() error { return os.RemoveAll(c.dir.Incoming()) })
	}
}

// startCleanup starts a job whose failure only wastes disk space.
func (c *core) startCleanup(work func() error) {
	c.startJob(jobCleanup, func() (func(), error) {
		if err := work(); err != nil {
			c.logger.Error("cluster: files that are no longer needed could not be deleted", "error", err)
		}
		return nil, nil
	})
}
