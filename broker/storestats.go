package broker

// StorageStats are figures of what is on disk and of the caches before it.
type StorageStats struct {
	SegmentFiles int
	SegmentBytes int64
	DeadBytes    int64 // of these, needed no more
	TailBytes    int64 // of messages that are in no segment yet
	FreshIDs     int   // ids of the tail in the dedup table
	FreshBytes   int   // the table's memory
	IDCacheBytes int   // of ids, hashes and filters read from segments
	IDCacheHits  uint64
	IDCacheMiss  uint64 // what was asked for and had to be read
	WheelEntries int
	Checkpoints  uint64 // made since the start
	// CheckpointAge is how long ago the newest checkpoint was cut, or the
	// broker started; microseconds.
	CheckpointAge int64
}

// storageStats reads the figures; the caller holds the lock.
func (s *storage) storageStats() StorageStats {
	st := s.state
	out := StorageStats{
		SegmentFiles: len(st.catalog.Files), TailBytes: st.tailBytes.Load(), FreshIDs: st.tailIDs.Len(), FreshBytes: st.tailIDs.Bytes(),
		IDCacheBytes: s.ids.parts.Bytes(), WheelEntries: s.wheel.Len(),
		Checkpoints: s.made.count.Load(), CheckpointAge: max(s.cfg.Now()-s.made.cutAt.Load(), 0),
	}
	out.IDCacheHits, out.IDCacheMiss = s.ids.asked()
	for _, f := range st.catalog.Files {
		out.SegmentBytes += f.Bytes
		out.DeadBytes += f.Dead
	}
	return out
}
