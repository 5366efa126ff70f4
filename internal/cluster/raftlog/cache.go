package raftlog

import "go.etcd.io/raft/v3/raftpb"

// entryOverhead is about what a cached entry takes in addition to its data, in bytes.
const entryOverhead = 128

// cache holds the newest entries of the log. They are consecutive and end with the last entry.
type cache struct {
	entries      []*raftpb.Entry
	bytes, limit int64
}

func cachedBytes(e *raftpb.Entry) int64 { return int64(len(e.GetData())) + entryOverhead }

// put makes e the last entry and evicts the oldest ones that exceed the limit.
func (c *cache) put(e *raftpb.Entry) {
	for n := len(c.entries) - 1; n >= 0 && c.entries[n].GetIndex() >= e.GetIndex(); n-- {
		c.bytes -= cachedBytes(c.entries[n])
		c.entries[n] = nil
		c.entries = c.entries[:n]
	}
	c.entries = append(c.entries, e)
	for c.bytes += cachedBytes(e); c.bytes > c.limit; {
		c.evictOldest()
	}
}

// compact evicts the entries through index.
func (c *cache) compact(index uint64) {
	for len(c.entries) > 0 && c.entries[0].GetIndex() <= index {
		c.evictOldest()
	}
}

func (c *cache) evictOldest() {
	c.bytes -= cachedBytes(c.entries[0])
	c.entries[0] = nil
	c.entries = c.entries[1:]
}

// get returns the entry with an index that is in the log, or nil if it is not cached.
func (c *cache) get(index uint64) *raftpb.Entry {
	if len(c.entries) == 0 || index < c.entries[0].GetIndex() {
		return nil
	}
	return c.entries[index-c.entries[0].GetIndex()]
}
