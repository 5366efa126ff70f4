package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Raft asks for entries under the core's lock, which heartbeats need. It is therefore given only what
// is in memory, and a job reads the rest ahead (CL30).

const (
	// entriesPerCall bounds the work of one call of Raft for entries.
	entriesPerCall = 1024
	// windowBytes is how much of the log one job reads for a follower.
	windowBytes = 8 << 20
	// windowLife is how long such entries stay in memory after their last use.
	windowLife = 2 * time.Second
	// probePause is the time before entries that a follower has not answered are sent again.
	probePause = 500 * time.Millisecond
)

// window holds consecutive entries that were read for a follower. A leader never replaces entries, so
// they are valid throughout its term.
type window struct {
	entries []*raftpb.Entry
	term    uint64
	usedAt  int64
}

func (s storage) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	c, end := s.c, min(hi, lo+entriesPerCall)
	entries, err := c.disk.log.Cached(lo, end, maxSize)
	switch {
	case err != nil || len(entries) > 0:
		return entries, err
	case c.disk.takingReady || c.raft.BasicStatus().RaftState != raft.StateLeader:
		// These are committed entries, of which Raft and applyCommitted use only the changes of the members.
		return c.disk.log.Outlines(lo, end), nil
	}
	// With no entries Raft sends none, and asks again when the follower next answers.
	if entries = c.fromWindow(lo, end, maxSize); len(entries) == 0 && !c.running[jobRead] {
		c.startRead(lo, hi)
	}
	return entries, nil
}

// fromWindow returns the first of the entries in [lo, hi) that a job has read.
func (c *core) fromWindow(lo, hi, maxSize uint64) []*raftpb.Entry {
	for _, w := range c.disk.windows {
		first := w.entries[0].GetIndex()
		if w.term != c.term || lo < first || lo-first >= uint64(len(w.entries)) {
			continue
		}
		w.usedAt = c.now()
		entries := w.entries[lo-first : min(hi-first, uint64(len(w.entries)))]
		n, size := 1, len(entries[0].Data)
		for ; n < len(entries) && uint64(size+len(entries[n].Data)) <= maxSize; n++ {
			size += len(entries[n].Data)
		}
		return entries[:n:n]
	}
	return nil
}

// startRead reads the first of the durable entries in [lo, hi) into a new window.
func (c *core) startRead(lo, hi uint64) {
	log, term := c.disk.log, c.term
	c.startJob(jobRead, func() (func(), error) {
		entries, err := log.Entries(lo, hi, windowBytes)
		return func() {
			switch d := &c.disk; {
			case term != c.term || errors.Is(err, raft.ErrCompacted): // the log may have changed since
			case err != nil:
				c.fail(fmt.Errorf("reading the Raft log for a follower: %w", err))
			default:
				// Each follower needs one, so the oldest is left over.
				slices.SortStableFunc(d.windows, func(a, b *window) int { return int(b.usedAt - a.usedAt) })
				d.windows = slices.Delete(d.windows, min(len(d.windows), len(c.members.Members)), len(d.windows))
				d.windows = append(d.windows, &window{entries, term, c.now()})
			}
		}, nil
	})
}

func (c *core) dropUnusedWindows() {
	c.disk.windows = slices.DeleteFunc(c.disk.windows, func(w *window) bool { return c.since(w.usedAt) > windowLife })
}

// probe is the last message with entries that a follower has not answered.
type probe struct {
	term, index uint64
	sentAt      int64
}

// repeatsProbe notes a message with entries, and reports whether it only repeats a recent one. Raft does
// that at each answer to a heartbeat, and every read causes one.
func (c *core) repeatsProbe(m *raftpb.Message) bool {
	p := &c.peer(m.GetTo()).probe
	if p.term == m.GetTerm() && p.index == m.GetIndex() && c.since(p.sentAt) < probePause {
		return true
	}
	*p = probe{m.GetTerm(), m.GetIndex(), c.now()}
	return false
}
