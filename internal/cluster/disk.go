package cluster

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// disk is the core's state of the Raft log.
type disk struct {
	replica  string // the directory of log and of the broker's files
	log      *raftlog.Log
	replaced []*raftlog.Log // by snapshots; a retired broker may still read them
	released bool           // see release.go

	writes []*raftpb.Message // Raft's requests to write, in order
	unsent []*raftpb.Message // requests for votes whose term is not stored yet
	vote   raftlog.Vote      // as stored
	commit uint64            // the commit index as of the last write; it may not be stored yet

	committed []*raftpb.Message // Raft's requests to apply entries, in order
	mustStore uint64            // a commit index that the first of them waits for

	writeBegan int64
	times      writeTimes
}

// sparesAhead is how many preallocated files the log keeps ready.
const sparesAhead = 2

// hungLimit is how long a write of the Raft log may take before the disk counts as hung.
const hungLimit = 2 * time.Second

// hasState reports whether the member has a broker's files. One that joins gets them by a snapshot.
func (sh *shared) hasState() bool { return sh.disk.log.Base().Index > 0 && !sh.disk.released }

// termAt returns the term of a durable entry, or 0 if the log does not have it.
func (sh *shared) termAt(index uint64) uint64 {
	term, err := sh.disk.log.Term(index)
	if err != nil {
		return 0
	}
	return term
}

// durableEnd returns the index and term of the last entry in the log on disk.
func (sh *shared) durableEnd() (index, term uint64) {
	index, err := sh.disk.log.LastIndex()
	if err != nil {
		return 0, 0
	}
	return index, sh.termAt(index)
}

// holds reports whether the log on disk has an entry, or has had it committed.
func (sh *shared) holds(index, term uint64) bool {
	return index <= sh.applied || sh.termAt(index) == term
}

func (sh *shared) hung() bool {
	return sh.running[jobWrite] && sh.since(sh.disk.writeBegan) >= hungLimit
}

// storesVotes reports whether an election waits for this member's disk, or probably for a similar one of
// another. That time must not count, or slow disks would let every election time out.
func (sh *shared) storesVotes() bool {
	last := sh.disk.times[0]
	return sh.leader == 0 && (sh.running[jobWrite] || sh.since(sh.disk.writeBegan) < last+min(last, hungLimit))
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
	if c.receiver.leftover, err = datadir.Exists(c.dir.Incoming()); err != nil {
		return err
	}
	if c.disk.released, err = datadir.IsReleased(d.replica); err != nil {
		return err
	}
	c.receiver.deleting = c.disk.released // a crash may have interrupted that
	c.members, err = membershipAt(d.log, c.applied)
	return err
}

func (c *core) openLog(replica string) (*raftlog.Log, error) {
	b := &c.config.Broker
	sparesFailing := false
	config := raftlog.Config{
		Dir: datadir.RaftLog(replica), Quarantine: filepath.Join(replica, "quarantine"), Writer: b.LogWriter, Sync: b.Sync,
		SegmentBytes: b.LogSegmentBytes, Now: func() time.Time { return time.UnixMicro(b.Now()) },
		CacheBytes: engine.FitCache(b, raftlog.DefaultCacheBytes),
		RunSpare:   func(work func()) { c.meters.Run(engine.TaskLogSpare, work) },
		OnSpare: func(err error) {
			if err != nil && !sparesFailing {
				c.logger.Warn("cluster: spare log files cannot be preallocated or deleted; retrying", "error", err)
			}
			sparesFailing = err != nil
		},
	}
	if !b.Manual {
		config.SparesAhead = sparesAhead
	}
	return raftlog.Open(config)
}

// A leader's disk is slow if its writes usually take slowWrite, and slowFactor times as long as those of
// another member. The factor keeps the lead from passing between similar disks.
const (
	slowWrite  = 100 * time.Millisecond
	slowFactor = 4
	// strayWrites of the recent ones may be slow by chance.
	strayWrites = 2
)

// writeTimes are the durations of the last writes of the Raft log, the latest first.
type writeTimes [8]time.Duration

func (w *writeTimes) add(took time.Duration) {
	copy(w[1:], w[:])
	w[0] = max(took, time.Nanosecond) // 0 is for no write
}

// mean returns the mean of all but the longest n, or 0 while there have been too few writes.
func (w writeTimes) mean(n int) (sum time.Duration) {
	slices.Sort(w[:])
	if w[0] == 0 {
		return 0
	}
	for _, took := range w[:len(w)-n] {
		sum += took
	}
	return sum / time.Duration(len(w)-n)
}

// muchSlowerThan compares with the mean of all recent writes of another member, which is 0 if unknown.
// That rises sooner, so a disk does not look slower when all slow down at once.
func (w writeTimes) muchSlowerThan(other time.Duration) bool {
	return other > 0 && w.mean(strayWrites) >= max(slowWrite, slowFactor*other)
}
