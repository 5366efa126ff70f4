package cluster

import (
	"slices"
	"time"
)

// keepUpLimit is how far, in time, a member may be behind and still be counted on.
const keepUpLimit = 3 * time.Second

// pace measures how far behind a member is in time, since a number of entries says nothing of that.
type pace struct {
	mark     uint64 // the last committed entry at markedAt
	markedAt int64
	took     int64 // to reach the mark before
}

// note takes the last entry that the member has, and the last one that is committed.
func (p *pace) note(has, head uint64, now int64) {
	if has >= p.mark {
		*p = pace{mark: head, markedAt: now, took: now - p.markedAt}
	}
}

func (p *pace) lag(now int64) time.Duration {
	return time.Duration(max(p.took, now-p.markedAt)) * time.Microsecond
}

// checkPaces takes note of every member's pace.
func (c *core) checkPaces() {
	own, head, now := c.ownReport(), c.head(), c.now()
	for _, m := range c.members.Members {
		p, r := c.peer(m.ID), c.reportOf(m.ID, &own)
		p.storing.note(r.LastIndex, head, now)
		p.applying.note(r.Applied, head, now)
	}
}

// head returns the last entry that is known to be committed.
func (c *core) head() uint64 {
	if p := c.peer(c.leader); !c.leads() && p.Leads {
		return max(c.applied, p.Stable)
	}
	return c.applied
}

// isBehind reports whether a member with a report applies entries too late to take over.
func (c *core) isBehind(id uint64, r *report) bool {
	return r.Applied < c.head() && c.peer(id).applying.lag(c.now()) > keepUpLimit
}

// helpsCommit reports whether another member stores entries in time. A commit needs no more of it.
func (c *core) helpsCommit(p *peerState) bool {
	late := p.LastIndex < c.head() && p.storing.lag(c.now()) > keepUpLimit
	return c.reachable(p) && !p.Hung && !p.NoRoom && !late
}

// A leader's disk is slow if its writes usually take slowWrite, and slowFactor times as long as those of
// another member. The factor keeps the lead from passing between similar disks.
const (
	slowWrite  = 100 * time.Millisecond
	slowFactor = 4
	// strayWrites of the recent ones may be slow by chance.
	strayWrites = 2
)

// writeTimes are the durations of the last writes of the Raft log, the latest first.
type writeTimes [8]time.Duration

func (w *writeTimes) add(took time.Duration) {
	copy(w[1:], w[:])
	w[0] = max(took, time.Nanosecond) // 0 is for no write
}

// mean returns the mean of all but the longest n, or 0 while there have been too few writes.
func (w writeTimes) mean(n int) (sum time.Duration) {
	if slices.Sort(w[:]); w[0] == 0 {
		return 0
	}
	for _, took := range w[:len(w)-n] {
		sum += took
	}
	return sum / time.Duration(len(w)-n)
}

// muchSlowerThan compares with the mean of all recent writes of another member, which is 0 if unknown.
// That rises sooner, so a disk does not look slower when all slow down at once.
func (w writeTimes) muchSlowerThan(other time.Duration) bool {
	return other > 0 && w.mean(strayWrites) >= max(slowWrite, slowFactor*other)
}
