package store

// StorageStats describe the segment files, the tails and the caches.
type StorageStats struct {
	SegmentFiles int
	SegmentBytes int64
	DeadBytes    int64 // the part of SegmentBytes that is unused
	TailBytes    int64 // of messages that are in no segment yet
	FreshBytes   int   // the memory of the dedup table of the tails
	IDCacheBytes int   // of ids and filters read from segments, and the filters of the dedup index
	IDCacheHits  uint64
	IDCacheMiss  uint64 // lookups that had to read a file
	Checkpoints  uint64 // written since the start
	// DedupIndexBytes is the size of the files of the dedup index.
	DedupIndexBytes int64
	// CheckpointAge is the time since the newest checkpoint began, or since the start.
	CheckpointAge int64
	// SegmentRuns counts the runs that partitions use, each of which takes memory.
	SegmentRuns int
}

// Stats returns the current metrics. The caller holds the lock.
func (s *Store) Stats() StorageStats {
	st := s.state
	out := StorageStats{
		SegmentFiles: len(st.Catalog.Files), TailBytes: st.TailBytes.Load(), FreshBytes: st.TailIDs.Bytes(),
		IDCacheBytes:  s.ids.filters.Bytes() + s.ids.chunks.Bytes(),
		Checkpoints:   s.Checkpointer.made.count.Load(),
		CheckpointAge: max(s.engine.Config.Now()-s.Checkpointer.made.cutAt.Load(), 0),
	}
	if s.IDIndex.index != nil {
		index := s.IDIndex.index.Stats()
		out.IDCacheBytes += index.FilterBytes
		out.DedupIndexBytes = index.FileBytes
	}
	out.IDCacheHits, out.IDCacheMiss = s.ids.asked()
	for _, f := range st.Catalog.Files {
		out.SegmentBytes += f.Bytes
		out.SegmentRuns += f.Runs
		out.DeadBytes += f.Dead
	}
	return out
}
