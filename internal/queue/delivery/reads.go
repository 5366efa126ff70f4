package delivery

// Reads counts the partitions of a group that are missing from its ready queue because pops read their
// messages from disk. Its methods need the state lock.
type Reads struct {
	running int
	ended   chan struct{} // nil while nobody waits
}

// Begin counts a read.
func (r *Reads) Begin() { r.running++ }

// End stops counting a read, and wakes those who wait for one.
func (r *Reads) End() {
	r.running--
	if r.ended != nil {
		close(r.ended)
		r.ended = nil
	}
}

// NextEnd returns a channel that is closed when the next read ends, or nil if none is running.
func (r *Reads) NextEnd() <-chan struct{} {
	if r.running > 0 && r.ended == nil {
		r.ended = make(chan struct{})
	}
	return r.ended
}
