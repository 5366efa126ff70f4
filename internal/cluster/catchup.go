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
)

// readAhead gives Raft the entries that it asks for.
type readAhead struct {
	*shared

	windows     []*window
	takingReady bool // Raft is collecting the committed entries
}

// window holds consecutive entries that were read for a follower. A leader never replaces entries, so
// they are valid throughout its term.
type window struct {
	entries []*raftpb.Entry
	term    uint64
	usedAt  int64
}

// entries is raft.Storage.Entries.
func (ra *readAhead) entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	end := min(hi, lo+entriesPerCall)
	entries, err := ra.disk.log.Cached(lo, end, maxSize)
	switch {
	case err != nil || len(entries) > 0:
		return entries, err
	case ra.takingReady || ra.raft.BasicStatus().RaftState != raft.StateLeader:
		// These are committed entries, of which Raft and applyCommitted use only the changes of the members.
		return ra.disk.log.Outlines(lo, end), nil
	}
	// With no entries Raft sends none, and asks again when the follower next answers.
	if entries = ra.fromWindow(lo, end, maxSize); len(entries) == 0 && !ra.running[jobRead] {
		ra.startRead(lo, hi)
	}
	return entries, nil
}

// fromWindow returns the first of the entries in [lo, hi) that a job has read.
func (ra *readAhead) fromWindow(lo, hi, maxSize uint64) []*raftpb.Entry {
	for _, w := range ra.windows {
		first := w.entries[0].GetIndex()
		if w.term != ra.term || lo < first || lo-first >= uint64(len(w.entries)) {
			continue
		}
		w.usedAt = ra.now()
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
func (ra *readAhead) startRead(lo, hi uint64) {
	log, term := ra.disk.log, ra.term
	ra.startJob(jobRead, func() (func(), error) {
		entries, err := log.Entries(lo, hi, windowBytes)
		return func() {
			switch {
			case term != ra.term || errors.Is(err, raft.ErrCompacted): // the log may have changed since
			case err != nil:
				ra.fail(fmt.Errorf("reading the Raft log for a follower: %w", err))
			default:
				// Each follower needs one, so the oldest is left over.
				slices.SortStableFunc(ra.windows, func(a, b *window) int { return int(b.usedAt - a.usedAt) })
				ra.windows = slices.Delete(ra.windows, min(len(ra.windows), len(ra.members.Members)), len(ra.windows))
				ra.windows = append(ra.windows, &window{entries, term, ra.now()})
			}
		}, nil
	})
}

func (ra *readAhead) dropUnusedWindows() {
	ra.windows = slices.DeleteFunc(ra.windows, func(w *window) bool { return ra.since(w.usedAt) > windowLife })
}
