package cluster

import (
	"cmp"
	"fmt"
	"time"

	"queend"
	"queend/internal/core/engine"
)

// A member that runs but cannot do its work must cost clients no more than one that is switched off. So
// each member reports its own trouble, and the others do without it while they can (CL28, CL29).

const (
	// hungLimit is how long a write of the Raft log may take before the disk counts as hung.
	hungLimit = 2 * time.Second
	// troubleGrace lets the others find that they have the leader's trouble too, and lets the leader try a
	// flush again. Each member does both once a second.
	troubleGrace = 2500 * time.Millisecond
	// yieldTime is how long a member with trouble leaves an election to the others.
	yieldTime = 3 * electionTicks * tickInterval
)

const (
	whyHung    = "its disk does not finish a write"
	whyFull    = "its disk is nearly full"
	whyBacklog = "its flushes do not keep up"
	whyBehind  = "it does not keep up with the log"
)

// fitness is what a member knows of its own trouble. It outlasts the broker that has found it, so that a
// reload does not make the member look well.
type fitness struct {
	writeBegan int64
	writes     writeTimes

	full      bool
	holding   holding
	failure   engine.JobFailure
	failedAt  queend.LSN // how far the broker had come then
	flushedAt int64      // when the flushes last kept up

	bestAt       int64 // when this member last had no trouble, or no other could have led in its place
	handedOverAt int64
}

// storesVotes reports whether an election waits for this member's disk, or probably for a similar one of
// another. That time must not count, or slow disks would let every election time out.
func (c *core) storesVotes() bool {
	last := c.fitness.writes[0]
	return c.leader == 0 && (c.running[jobWrite] || c.since(c.fitness.writeBegan) < last+min(last, hungLimit))
}

func (c *core) hung() bool { return c.running[jobWrite] && c.since(c.fitness.writeBegan) >= hungLimit }

// trouble returns what keeps this member from doing its work, or "".
func (c *core) trouble() string {
	switch f := &c.fitness; {
	case c.hung():
		return whyHung
	case c.snapshotTrouble() != "":
		return c.snapshotTrouble()
	case f.full:
		return whyFull
	case f.failure.Job != "":
		return fmt.Sprintf("its last %s has failed: %.300s", f.failure.Job, f.failure.Error)
	case c.tenure != nil && c.tenure.replica.Backlogged() && c.since(f.flushedAt) >= stallLimit:
		return whyBacklog
	}
	return ""
}

// checkFitness takes note of this member's trouble.
func (c *core) checkFitness() {
	f, t, now := &c.fitness, c.tenure, c.now()
	if t != nil && !t.retired() {
		f.full = t.replica.DiskFull() && !c.snapshots.released // no broker would measure it again
		f.noteFailure(t)
	}
	if t == nil || !t.replica.Backlogged() {
		f.flushedAt = now
	}
	if t != nil {
		t.replica.SetPeerDiskFull(c.lacksRoom())
		// Had this leader died, pushes would wait for the next one and not be refused.
		t.replica.SetSuccessorReady(c.fitSuccessor() != 0 && c.since(f.bestAt) < troubleGrace+handOverLimit)
	}
}

// noteFailure follows the failures of a broker's storage jobs. That of an earlier broker stands until this
// one has the same records to store, and is then passed on to it.
func (f *fitness) noteFailure(t *tenure) {
	own := t.replica.StorageFailure()
	switch {
	case t.knowsFailure || own.Job != "" || f.failure.Job == "":
		f.failure, f.failedAt, t.knowsFailure = own, t.stream.Durable(), true
	case t.stream.Durable() >= f.failedAt:
		t.replica.RecallFailure(f.failure)
		t.knowsFailure = true
	}
}

func (c *core) reportOf(id uint64, own *report) *report {
	if id == c.self {
		return own
	}
	return &c.peer(id).report
}

// problemOf returns why a member with a report cannot be counted on, or "".
func (c *core) problemOf(id uint64, r *report) string {
	switch {
	case r.Trouble != "":
		return r.Trouble
	case r.DiskFull: // an older program reports nothing else
		return whyFull
	case c.isBehind(id, r):
		return whyBehind
	}
	return ""
}

// countRoom returns how many of the reachable voters keep up and have room, and how many
// have a full disk.
func (c *core) countRoom() (roomy, full int) {
	for _, id := range c.members.voters() {
		p := c.peer(id)
		up, isFull, stuck := c.reachable(p), p.DiskFull, !c.helpsCommit(p)
		if id == c.self {
			up, isFull, stuck = true, c.fitness.full, c.hung()
		}
		switch {
		case up && isFull:
			full++
		case up && !stuck:
			roomy++
		}
	}
	return roomy, full
}

// lacksRoom reports whether no entry can commit without a full disk. While none commits, nobody is behind,
// so that counts too.
func (c *core) lacksRoom() bool {
	roomy, full := c.countRoom()
	return full > 0 && (roomy < c.members.majority() || c.leads() && c.since(c.advancedAt) >= hungLimit)
}

// spares reports whether another member is sent no entries. A full one gets them while it is needed,
// because only acks and deletions can make room then, and while they would free its disk.
func (c *core) spares(id uint64) bool {
	p := c.peer(id)
	return c.heardFrom(p) && (p.Hung || p.DiskFull && !c.lacksRoom() && !c.mayShrink(p))
}

// fitSuccessor returns a member that could lead at once and has no problem, or 0.
func (c *core) fitSuccessor() uint64 {
	if id := c.successor(); id != 0 && c.isFit(id) {
		return id
	}
	return 0
}

func (c *core) isFit(id uint64) bool { return c.problemOf(id, &c.peer(id).report) == "" }

// yields reports whether this member leaves an election to another, for as long as that needs to win it.
func (c *core) yields() bool {
	return c.trouble() != "" && c.since(c.guards.leaderAt) < yieldTime && c.fitSuccessor() != 0
}

// handOverIfUnfit passes the lead to a member that has shown itself free of this leader's trouble. The
// lead therefore stays where it is if all have the same.
func (c *core) handOverIfUnfit() {
	f, to, why := &c.fitness, c.fitSuccessor(), c.trouble()
	if to == 0 || why == "" {
		f.bestAt = c.now()
	}
	if !c.leads() || c.handover.active || to == 0 || c.since(f.handedOverAt) < stallLimit {
		return
	}
	switch stored, _ := c.durableEnd(); {
	case why == whyHung && c.peer(to).LastIndex <= stored:
		return
	case why != whyHung && why != "" && c.since(f.bestAt) < troubleGrace:
		return
	case why == "" && !f.writes.muchSlowerThan(c.peer(to).WriteTime):
		return
	}
	c.logger.Warn("cluster: this member is unfit to lead", "reason", cmp.Or(why, "its disk is much slower than that of another"))
	f.handedOverAt = c.now()
	c.beginHandOver(to)
}
