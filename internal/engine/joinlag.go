package engine

// Under full load, flushes can add short runs faster than one goroutine joins them, and each takes
// memory. The join's lag therefore counts against the write budget, like that of the flushes. It
// includes only runs that were added meanwhile, so a large old backlog does not hold pushes back.

// joinLag is the memory of the runs by which flushes are ahead of the joins.
type joinLag struct {
	counting bool
	bytes    int64
	allowed  int64 // about one flush, which is no sign of falling behind
}

func (l *joinLag) excess() int64 { return max(l.bytes-l.allowed, 0) }

// SetJoining says whether a join is making progress. Without one there is no lag, because pushes
// would wait in vain.
func (a *Admission) SetJoining(joining bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lag.counting = joining; !joining {
		a.lag.bytes = 0
		a.advance()
	}
}

// forgetJoinLag is for a new leader. No budget has bounded its lag while it followed, and writes
// would stop until the join had made up for all of it.
func (a *Admission) forgetJoinLag() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lag.bytes = 0
}

// AddJoinLag counts the runs of a flush, or with negative bytes the progress of a join.
func (a *Admission) AddJoinLag(bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lag.counting {
		a.lag.bytes = max(a.lag.bytes+bytes, 0)
		a.advance()
	}
}

// JoinLags reports whether the lag takes a part of the write budget.
func (a *Admission) JoinLags() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lag.excess() > 0
}
