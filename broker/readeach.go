package broker

import "cmp"

// Bounds of what readEach holds in memory at a time.
const (
	readChunk      = 256      // messages
	readChunkBytes = 16 << 20 // loaded from the disk; a single message may exceed it
)

// readEach reads the messages that keys name and calls visit for each, in order and
// without the lock, until it returns false. read runs under the lock and makes a value of
// one key: found is false for a message that is gone, and ready is false when it has asked
// the finder or the fetcher for something.
//
// The size of a message is not known before it is read, so a chunk that turns out too
// large is dropped and read again in smaller ones.
func readEach[K, T any](s *scanner, keys []K, read func(*idLookup, *messageLoader, K) (value T, found, ready bool), visit func(T) bool) error {
	lookup, messages := s.store.newLookup(), s.store.newLoader()
	defer lookup.release()
	messages.budget = readChunkBytes
	got := make([]T, 0, min(len(keys), readChunk))
	n := readChunk
	step := func() bool {
		n, got = min(n, len(keys)), got[:0]
		ready := true
		for _, key := range keys[:n] {
			value, found, ok := read(lookup, messages, key)
			if ready = ready && ok; found && ok {
				got = append(got, value)
			}
		}
		return ready
	}
	load := func() error {
		if messages.full() && n > 1 {
			n = max(n/4, 1)
			messages.reset()
			return nil
		}
		return cmp.Or(messages.load(), lookup.load())
	}
	for len(keys) > 0 {
		if err := s.plan(step, load); err != nil {
			return err
		}
		for _, value := range got {
			if !visit(value) {
				return nil
			}
		}
		keys = keys[n:]
		if messages.loaded < readChunkBytes/4 {
			n = min(2*n, readChunk)
		}
		messages.reset()
		lookup.release()
	}
	return nil
}
