package broker

// sweep examines every partition of a queue after a change that may affect all of them:
// a new or changed group, or new options. A small sweep ends within the record that starts
// it. A large one goes on in short holds of the lock, driven by the timer loop and by pops
// that find nothing, because a pop may answer "empty" only once its group's sweep is over.
type sweep struct {
	q    *queue
	g    *group // whose readiness is examined; nil: the queue's retention is
	next int    // position in q.order
}

// sweepStep is how many partitions all sweeps together examine in one hold of the lock.
const sweepStep = 8192

// sweeps are the unfinished ones, the oldest first.
type sweeps struct {
	pending []*sweep
	// spent is how many partitions were examined for the record after the one stamped at.
	spent int
	at    int64
}

// slot is where the group or the queue of a sweep refers to it while it is unfinished.
func (s *sweep) slot() **sweep {
	if s.g != nil {
		return &s.g.d.sweep
	}
	return &s.q.d.sweep
}

// startSweep starts the sweep of a group, or with g nil of a queue, or starts it over.
func (b *Broker) startSweep(q *queue, g *group) {
	if !b.live {
		return
	}
	s, all := &sweep{q: q, g: g}, &b.delivery.sweeps
	if pending := *s.slot(); pending != nil {
		pending.next = 0
		return
	}
	if all.at != b.state.lastTimestamp {
		all.at, all.spent = b.state.lastTimestamp, 0
	}
	*s.slot() = s
	if all.spent += b.advance(s, sweepStep-all.spent); !s.done() {
		all.pending = append(all.pending, s)
		b.wakeTimerLoop()
	}
}

func (s *sweep) done() bool { return *s.slot() != s }

// advance examines at most n more partitions and returns how many that were.
func (b *Broker) advance(s *sweep, n int) int {
	if s.g != nil && b.state.groups[s.g.id] != s.g {
		s.next = len(s.q.order)
	}
	end := min(s.next+n, len(s.q.order))
	for _, p := range b.state.partitionsAt(s.q, s.next, end) {
		if s.g != nil {
			b.updateReadiness(p, s.g)
		} else {
			b.watchRetention(p)
		}
	}
	n, s.next = max(end-s.next, 0), end
	if end == len(s.q.order) {
		*s.slot() = nil
	}
	return n
}

// advanceSweeps does one step of the oldest sweeps and reports whether any is left.
func (b *Broker) advanceSweeps() (more bool) {
	all := &b.delivery.sweeps
	for left := sweepStep; left > 0 && len(all.pending) > 0; {
		s := all.pending[0]
		if !s.done() {
			left -= b.advance(s, left)
		}
		if s.done() {
			all.pending[0], all.pending = nil, all.pending[1:]
		}
	}
	return len(all.pending) > 0
}
