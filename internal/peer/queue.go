package peer

import (
	"errors"
	"sync"
)

// A queue takes no further frame once it has reached one of these limits. So it holds at most
// one frame more than its limit in bytes, and the largest entry always fits into an empty one.
const (
	maxQueuedFrames       = 4096
	maxQueuedControlBytes = 1 << 20
	maxQueuedEntriesBytes = 64 << 20
)

var errQueueFull = errors.New("messages were dropped because the member does not take them fast enough")

// queue holds encoded frames back to back, so that one write sends all that have accumulated.
type queue struct {
	maxBytes int
	ready    chan struct{} // signalled after every add; capacity 1

	mu      sync.Mutex
	frames  []byte
	count   int
	dropped error // why a frame was dropped since the last take
}

func newQueue(kind Kind) *queue {
	q := &queue{maxBytes: maxQueuedControlBytes, ready: make(chan struct{}, 1)}
	if kind == KindEntries {
		q.maxBytes = maxQueuedEntriesBytes
	}
	return q
}

// add lets appendFrame append one frame, unless the queue is full.
func (q *queue) add(appendFrame func(frames []byte) ([]byte, error)) {
	q.mu.Lock()
	if q.count >= maxQueuedFrames || len(q.frames) >= q.maxBytes {
		q.dropped = errQueueFull
	} else if frames, err := appendFrame(q.frames); err != nil {
		q.dropped = err
	} else {
		q.frames = frames
		q.count++
	}
	q.mu.Unlock()
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// take empties the queue, which goes on with the buffer spare.
func (q *queue) take(spare []byte) (frames []byte, dropped error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	frames, dropped = q.frames, q.dropped
	q.frames, q.count, q.dropped = recycle(spare), 0, nil
	return frames, dropped
}
