package raftlog

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"queend"
)

// slot is what memory holds of every entry, in 32 bytes.
type slot struct {
	term     uint64
	lsn      queend.LSN // the last LSN in the entries through this one
	position position
	end      int64 // encoded size of the entries through this one, from an arbitrary origin
}

// chunkSlots is the number of slots that are allocated together. With one slice, growing a long
// log would copy all of it while readers wait.
const chunkSlots = 1024

// contents describes the entries of a log. Append, Open and the offline tools all build it with
// the same checks. It does no I/O and no locking.
//
// Invariant: base.Index <= commit <= last.
type contents struct {
	base         storedBase
	commit, last uint64
	chunks       []*[chunkSlots]slot // the slots from base.Index through last
	confChanges  []*raftpb.Entry
}

func newContents(base storedBase) *contents {
	c := &contents{base: base, commit: base.Index, last: base.Index, chunks: []*[chunkSlots]slot{{}}}
	*c.at(base.Index) = slot{term: base.Term, lsn: base.LSN, position: base.position}
	return c
}

// at returns the slot of an index from base.Index through last.
func (c *contents) at(index uint64) *slot {
	return &c.chunks[index/chunkSlots-c.base.Index/chunkSlots][index%chunkSlots]
}

// clamped is at for any index.
func (c *contents) clamped(index uint64) *slot { return c.at(min(max(index, c.base.Index), c.last)) }

// before returns the slot that a new entry with this index would follow.
func (c *contents) before(index uint64) (slot, error) {
	switch {
	case index <= c.commit:
		return slot{}, fmt.Errorf("entry %d would replace a committed entry: the commit index is %d", index, c.commit)
	case index-1 > c.last:
		return slot{}, fmt.Errorf("entry %d would leave a gap: the last entry is %d", index, c.last)
	}
	return *c.at(index - 1), nil
}

// follow checks that e may follow the entry of s (CL5). It returns the slot of e, which has size
// bytes, without a position.
func (s slot) follow(e *raftpb.Entry, size int) (slot, error) {
	next := slot{term: e.GetTerm(), lsn: s.lsn, end: s.end + int64(size)}
	switch {
	case size > maxEntryBytes:
		return slot{}, fmt.Errorf("entry %d has %d bytes, more than the limit of %d", e.GetIndex(), size, maxEntryBytes)
	case next.term < s.term:
		return slot{}, fmt.Errorf("entry %d of term %d follows an entry of term %d", e.GetIndex(), next.term, s.term)
	case isConfChange(e):
		return next, nil
	case e.GetType() != raftpb.EntryNormal:
		return slot{}, fmt.Errorf("entry %d has the unknown type %d", e.GetIndex(), e.GetType())
	case len(e.GetData()) == 0:
		return next, nil
	}
	b, count, err := checkBatch(e.GetData())
	switch {
	case err != nil:
		return slot{}, fmt.Errorf("entry %d: %w", e.GetIndex(), err)
	case b.Term != next.term:
		return slot{}, fmt.Errorf("entry %d of term %d holds a batch that was planned in term %d", e.GetIndex(), next.term, b.Term)
	case b.First != s.lsn+1:
		return slot{}, fmt.Errorf("entry %d begins with LSN %d where %d must follow", e.GetIndex(), b.First, s.lsn+1)
	}
	next.lsn += queend.LSN(count)
	return next, nil
}

func isConfChange(e *raftpb.Entry) bool {
	return e.GetType() == raftpb.EntryConfChange || e.GetType() == raftpb.EntryConfChangeV2
}

// put makes e, which has been checked, the last entry.
func (c *contents) put(e *raftpb.Entry, s slot) {
	index := e.GetIndex()
	if index <= c.last {
		c.confChanges = slices.DeleteFunc(c.confChanges, func(old *raftpb.Entry) bool { return old.GetIndex() >= index })
	}
	if index/chunkSlots-c.base.Index/chunkSlots == uint64(len(c.chunks)) {
		c.chunks = append(c.chunks, new([chunkSlots]slot))
	}
	*c.at(index), c.last = s, index
	if isConfChange(e) {
		c.confChanges = append(c.confChanges, e)
	}
}

// compact forgets the entries through a new base.
func (c *contents) compact(base storedBase) {
	c.chunks = slices.Delete(c.chunks, 0, int(base.Index/chunkSlots-c.base.Index/chunkSlots))
	c.confChanges = slices.DeleteFunc(c.confChanges, func(e *raftpb.Entry) bool { return e.GetIndex() <= base.Index })
	c.base = base
}

// replay applies a record that was read from disk.
func (c *contents) replay(at position, rec []byte) error {
	e, commit, err := decodeRecord(rec)
	if err != nil {
		return err
	}
	if e != nil {
		s, err := c.before(e.GetIndex())
		if err == nil {
			s, err = s.follow(e, len(rec)-recordHeaderBytes)
		}
		if err != nil {
			return damaged(err)
		}
		s.position = at
		c.put(e, s)
	}
	if commit > c.last {
		return damaged(fmt.Errorf("the commit index is %d, but the last entry is %d", commit, c.last))
	}
	c.commit = max(c.commit, commit)
	return nil
}
