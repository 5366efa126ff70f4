package store

import "context"

// Bounds of what ReadEach holds in memory at a time.
const (
	ReadChunk      = 256      // messages
	ReadChunkBytes = 16 << 20 // bytes loaded from disk; a single message may exceed it
)

// ReadEach reads one value for each key, and passes the values to visit in order and without the
// lock, until visit returns false. read runs under the lock. It returns found false for a message
// that no longer exists, and ready false if the lookup or the loader must load first. ctx ends the
// waits for the bucket.
//
// The size of a message is not known before it is read, so a chunk that turns out too large is
// dropped and read again in smaller chunks.
func ReadEach[K, T any](ctx context.Context, s *Scanner, keys []K, read func(*IDLookup, *MessageLoader, K) (value T, found, ready bool), visit func(T) bool) error {
	lookup := s.store.NewLookupUntil(ctx)
	messages := s.store.NewLoader(lookup.Patience)
	defer lookup.Release()
	defer messages.Reset()
	messages.Budget = ReadChunkBytes
	got := make([]T, 0, min(len(keys), ReadChunk))
	n := ReadChunk
	step := func() bool {
		n, got = min(n, len(keys)), got[:0]
		ready := true
		for _, key := range keys[:n] {
			value, found, ok := read(lookup, messages, key)
			ready = ready && ok
			if found && ok {
				got = append(got, value)
			}
		}
		return ready
	}
	load := func() error {
		if messages.Full() && n > 1 {
			n = max(n/4, 1)
			messages.Reset()
			return nil
		}
		return LoadBoth(lookup, messages)
	}
	for len(keys) > 0 {
		if err := s.engine.Plan(step, load); err != nil {
			return err
		}
		if err := messages.ReserveCopies(); err != nil {
			return err
		}
		for _, value := range got {
			if !visit(value) {
				return nil
			}
		}
		keys = keys[n:]
		if messages.Loaded < ReadChunkBytes/4 {
			n = min(2*n, ReadChunk)
		}
		messages.Reset()
		lookup.Release()
	}
	return nil
}
