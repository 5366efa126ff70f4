package broker

// sweep visits every partition of a queue after a change that may affect all of them, such
// as a new group or new options. A small sweep ends within the record that starts it. A
// large one continues in short holds of the lock, driven by the timer loop.
type sweep struct {
	owner any
	queue *queue
	visit func(*partition)
	next  int // position in queue.order
	done  bool
}

// sweepStep is how many partitions all sweeps together visit in one hold of the lock.
const sweepStep = 8192

// sweeps holds the unfinished sweeps.
type sweeps struct {
	pending []*sweep // the oldest first; may contain finished ones
	byOwner map[any]*sweep
	// spent is how many partitions were visited for the record after the timestamp at.
	spent int
	at    int64
}

// startSweep starts a sweep for an owner, such as a group, or restarts the one it has.
func (b *Broker) startSweep(owner any, q *queue, visit func(*partition)) {
	all := &b.sweeps
	if s := all.byOwner[owner]; s != nil {
		s.next = 0
		return
	}
	if all.at != b.state.lastTimestamp {
		all.at, all.spent = b.state.lastTimestamp, 0
	}
	s := &sweep{owner: owner, queue: q, visit: visit}
	if all.spent += b.advance(s, sweepStep-all.spent); !s.done {
		all.byOwner[owner], all.pending = s, append(all.pending, s)
		b.wakeTimerLoop()
	}
}

// stopSweep ends the sweep of an owner, if it has one.
func (b *Broker) stopSweep(owner any) {
	if s := b.sweeps.byOwner[owner]; s != nil {
		s.done = true
		delete(b.sweeps.byOwner, owner)
	}
}

// anySweep reports whether any sweep is unfinished.
func (b *Broker) anySweep() bool { return len(b.sweeps.byOwner) > 0 }

// isSweeping reports whether an owner has an unfinished sweep.
func (b *Broker) isSweeping(owner any) bool { return b.sweeps.byOwner[owner] != nil }

// continueSweep does one step of an owner's sweep, for a request that must wait for its end.
func (b *Broker) continueSweep(owner any) {
	if s := b.sweeps.byOwner[owner]; s != nil {
		b.advance(s, sweepStep)
	}
}

// advance visits at most n more partitions, and returns how many it visited.
func (b *Broker) advance(s *sweep, n int) int {
	end := min(s.next+n, len(s.queue.order))
	for _, p := range b.state.partitionsAt(s.queue, s.next, end) {
		s.visit(p)
	}
	n, s.next = max(end-s.next, 0), end
	if s.done = end == len(s.queue.order); s.done {
		delete(b.sweeps.byOwner, s.owner)
	}
	return n
}

// advanceSweeps does one step of the oldest sweeps, and reports whether any is left.
func (b *Broker) advanceSweeps() (more bool) {
	all := &b.sweeps
	for left := sweepStep; left > 0 && len(all.pending) > 0; {
		s := all.pending[0]
		if !s.done {
			left -= b.advance(s, left)
		}
		if s.done {
			all.pending[0], all.pending = nil, all.pending[1:]
		}
	}
	return len(all.pending) > 0
}
