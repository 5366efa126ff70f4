package eventloop

const (
	maxPooledBuffers = 64
	maxPooledBytes   = 1 << 20 // larger buffers are dropped

	// The pool keeps its memory for good, so what its buffers have beyond usualBytes is limited to maxExcessBytes.
	usualBytes     = 64 << 10
	maxExcessBytes = 4 << 20
)

// bufferPool holds output buffers, so that an idle connection holds none.
type bufferPool struct {
	buffers [][]byte
	excess  int
}

func excessOf(buffer []byte) int { return max(cap(buffer)-usualBytes, 0) }

// get returns an empty buffer.
func (p *bufferPool) get() []byte {
	n := len(p.buffers) - 1
	if n < 0 {
		return make([]byte, 0, 4<<10)
	}
	buffer := p.buffers[n]
	p.buffers[n] = nil
	p.buffers = p.buffers[:n]
	p.excess -= excessOf(buffer)
	return buffer[:0]
}

func (p *bufferPool) put(buffer []byte) {
	hasRoom := len(p.buffers) < maxPooledBuffers && p.excess+excessOf(buffer) <= maxExcessBytes
	if buffer != nil && cap(buffer) <= maxPooledBytes && hasRoom {
		p.buffers = append(p.buffers, buffer)
		p.excess += excessOf(buffer)
	}
}
