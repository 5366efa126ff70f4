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

// encoder appends one frame.
type encoder func(frames []byte) ([]byte, error)

// queue holds the frames that wait for a link. They are encoded when they are taken, so that the sender
// does not copy entries under its own lock (CL30).
type queue struct {
	maxBytes int
	ready    chan struct{} // signalled after every add; capacity 1

	mu      sync.Mutex
	waiting []encoder
	bytes   int
	dropped error // why a frame was dropped since the last take
}

func newQueue(kind Kind) *queue {
	q := &queue{maxBytes: maxQueuedControlBytes, ready: make(chan struct{}, 1)}
	if kind == KindEntries {
		q.maxBytes = maxQueuedEntriesBytes
	}
	return q
}

// add queues a frame of about some size, unless the queue is full.
func (q *queue) add(bytes int, encode encoder) {
	q.mu.Lock()
	if len(q.waiting) >= maxQueuedFrames || q.bytes >= q.maxBytes {
		q.dropped = errQueueFull
	} else {
		q.waiting, q.bytes = append(q.waiting, encode), q.bytes+bytes
	}
	q.mu.Unlock()
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// take empties the queue, and encodes its frames back to back in the buffer spare, so that one write
// sends them all.
func (q *queue) take(spare []byte) (frames []byte, dropped error) {
	waiting, dropped := q.clear()
	frames = recycle(spare)
	for _, encode := range waiting {
		if more, err := encode(frames); err != nil {
			dropped = err
		} else {
			frames = more
		}
	}
	return frames, dropped
}

func (q *queue) clear() (waiting []encoder, dropped error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiting, dropped = q.waiting, q.dropped
	q.waiting, q.bytes, q.dropped = nil, 0, nil
	return waiting, dropped
}
