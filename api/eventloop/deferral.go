package eventloop

import (
	"slices"
	"time"
)

// A batch serves one request of each ready connection, so an overloaded loop would divide its time by the number of
// connections. Many producers could then crowd out a few consumers, and the backlog would make every message more
// expensive. While there are both, the connections that add work therefore come last and get a limited time. Those
// that are left over stay ready, and are the first of their kind in the next batch.
const (
	// othersActiveFor is how long after their last request other connections still count.
	othersActiveFor = 100 * time.Millisecond

	// The limit is a part of the time that the others have taken in the batch, but at least leastLimit. It is also a
	// multiple of the last commit, because a loop that mostly waits for the disk is not overloaded.
	leastLimit      = 2 * batchTime
	othersPerLimit  = 4
	commitsPerLimit = 3
)

// deferral holds the deferrable connections of one round of events.
type deferral struct {
	ready      []*Conn
	othersAt   time.Time
	lastCommit time.Duration
}

// SetDeferrable says whether the next requests of c probably add to the work of other connections. An overloaded
// loop serves such requests more slowly.
func (c *Conn) SetDeferrable(is bool) {
	c.deferrable = is
	if !is {
		c.loop.deferral.othersAt = c.loop.now
	}
}

// keep reports whether a ready connection is left to serveDeferred.
func (d *deferral) keep(c *Conn, now time.Time) bool {
	kept := c.deferrable && !c.waiting && now.Sub(d.othersAt) < othersActiveFor
	if kept {
		d.ready = append(d.ready, c)
	}
	return kept
}

// serveDeferred serves the connections that have waited longest, until their time is used up.
func (l *Loop) serveDeferred() {
	d := &l.deferral
	if len(d.ready) == 0 {
		return
	}
	slices.SortFunc(d.ready, func(a, b *Conn) int { return a.lastActive.Compare(b.lastActive) })
	others := time.Since(l.now)
	end := others + max(leastLimit, others/othersPerLimit, commitsPerLimit*d.lastCommit)
	for _, c := range d.ready {
		l.handleEvent(c, 0)
		if time.Since(l.now) >= end {
			break
		}
	}
	clear(d.ready)
	d.ready = d.ready[:0]
}
