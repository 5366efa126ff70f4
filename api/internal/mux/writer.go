package mux

import (
	"sync"
	"sync/atomic"
	"time"

	"queend/api/internal/transport"
	"queend/internal/membudget"
)

// bufferBytes is how much output may wait for the socket before a response has to wait too.
const bufferBytes = 256 << 10

// writer collects frames, and sends all that have arrived in one write. It has no goroutine: whoever finds it idle
// sends until nothing is left.
type writer struct {
	socket *transport.Conn
	memory *membudget.Share // is charged for the output
	ended  atomic.Bool      // no further call could be answered

	mu       sync.Mutex
	room     sync.Cond // is signalled when next is taken
	next     *output   // nil if nothing waits
	flushing bool
	err      error // of the write that has ended the connection
}

// output is the frames of one write.
type output struct {
	bytes []byte
	undo  []undo
}

// undo is what must run if a frame cannot be written whole.
type undo struct {
	end int // of the frame among those that are added or written with it
	run func()
}

var outputs = sync.Pool{New: func() any { return new(output) }}

func (w *writer) init(socket *transport.Conn, memory *membudget.Share) {
	w.socket, w.memory, w.room.L = socket, memory, &w.mu
}

// add appends frames. The end of an undo counts from the first, and is cut to the last. If add returns true, the caller
// must call flush.
func (w *writer) add(appendFrames func(dst []byte) []byte, undos ...undo) (mustFlush bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.next != nil && len(w.next.bytes) >= bufferBytes {
		w.room.Wait()
	}
	if w.next == nil {
		w.next = outputs.Get().(*output) // the pool holds nothing else
	}
	start := len(w.next.bytes)
	w.next.bytes = appendFrames(w.next.bytes)
	w.memory.Add(int64(len(w.next.bytes) - start))
	for _, u := range undos {
		w.next.undo = append(w.next.undo, undo{start + min(u.end, len(w.next.bytes)-start), u.run})
	}
	mustFlush, w.flushing = !w.flushing, true
	return mustFlush
}

// flush writes until no frame waits. A failure closes the socket, which ends the reading too.
func (w *writer) flush() {
	for err := w.failure(); ; {
		out := w.take(err)
		if out == nil {
			return
		}
		written := 0
		if err == nil {
			written, err = w.write(out.bytes)
		}
		for _, u := range out.undo {
			if u.end > written {
				u.run()
			}
		}
		w.memory.Add(-int64(len(out.bytes)))
		clear(out.undo)
		out.bytes, out.undo = out.bytes[:0], out.undo[:0]
		outputs.Put(out)
	}
}

func (w *writer) write(frames []byte) (n int, err error) {
	err = w.socket.SetWriteDeadline(time.Now().Add(transport.WriteTimeout))
	if err == nil {
		n, err = w.socket.Write(frames)
	}
	if err != nil {
		w.abort()
	}
	return n, err
}

// take records the result of the last write, and returns the next output. nil ends the flush.
func (w *writer) take(result error) (out *output) {
	w.mu.Lock()
	defer w.mu.Unlock()
	out, w.next, w.err = w.next, nil, result
	w.flushing = out != nil
	w.room.Broadcast()
	return out
}

// abort closes the socket at once.
func (w *writer) abort() {
	w.ended.Store(true)
	transport.Abort(w.socket.NetConn())
}

// end closes the sending side, after the frames that have been added.
func (w *writer) end() {
	w.ended.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.flushing {
		w.room.Wait()
	}
	transport.HalfClose(w.socket)
}

func (w *writer) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}
