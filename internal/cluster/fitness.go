package cluster

import (
	"cmp"
	"fmt"
	"time"

	"queend"
	"queend/internal/engine"
)

// A member that runs but cannot do its work must cost clients no more than one that is switched off. So
// each member reports its own trouble, and the others do without it while they can (CL28, CL29).

const (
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

	whyUnmeasured = "its pace is not known yet"
)

// fitness is what a member knows of its own trouble. It outlasts the broker that has found it, so that a
// reload does not make the member look well.
type fitness struct {
	*shared
	peers    *peers
	room     *room
	handover *handover
	receiver *receiver

	failure   engine.TaskFailure
	failedAt  queend.LSN // how far the broker had come then
	flushedAt int64      // when the flushes last kept up

	bestAt       int64 // when this member last had no trouble, or no other could have led in its place
	handedOverAt int64
}

// trouble returns what keeps this member from doing its work, or "".
func (f *fitness) trouble() string {
	switch {
	case f.hung():
		return whyHung
	case f.receiver.trouble() != "":
		return f.receiver.trouble()
	case f.room.full:
		return whyFull
	case f.failure.Kind != "":
		return fmt.Sprintf("its last %s has failed: %.300s", f.failure.Kind, f.failure.Error)
	case f.tenure != nil && f.tenure.replica.Backlogged() && f.since(f.flushedAt) >= stallLimit:
		return whyBacklog
	}
	return ""
}

// check takes note of this member's trouble.
func (f *fitness) check() {
	t, now := f.tenure, f.now()
	if t != nil && !t.retired() {
		f.room.full = t.replica.DiskFull() && !f.disk.released // no broker would measure it again
		f.noteFailure(t)
	}
	if t == nil || !t.replica.Backlogged() {
		f.flushedAt = now
	}
	if t != nil {
		t.replica.SetPeerDiskFull(f.room.lacking())
		t.replica.SetPeerMemory(f.room.peerMemory())
		// Had this leader died, pushes would wait for the next one and not be refused.
		t.replica.SetSuccessorReady(f.handover.fitSuccessor() != 0 && f.since(f.bestAt) < troubleGrace+handOverLimit)
	}
}

// noteFailure follows the failures of a broker's storage jobs. That of an earlier broker stands until this
// one has the same records to store, and is then passed on to it.
func (f *fitness) noteFailure(t *tenure) {
	own := t.replica.StorageFailure()
	switch {
	case t.knowsFailure || own.Kind != "" || f.failure.Kind == "":
		f.failure, f.failedAt, t.knowsFailure = own, t.stream.Durable(), true
	case t.stream.Durable() >= f.failedAt:
		t.replica.RecallFailure(f.failure)
		t.knowsFailure = true
	}
}

// yields reports whether this member leaves an election to another, for as long as that needs to win it.
func (f *fitness) yields() bool {
	return f.trouble() != "" && f.since(f.leaderAt) < yieldTime && f.handover.fitSuccessor() != 0
}

// handOverIfUnfit passes the lead to a member that has shown itself free of this leader's trouble. The
// lead therefore stays where it is if all have the same.
func (f *fitness) handOverIfUnfit() {
	to, why := f.handover.fitSuccessor(), f.trouble()
	if to == 0 || why == "" {
		f.bestAt = f.now()
	}
	if !f.leads() || f.handover.active || to == 0 || f.since(f.handedOverAt) < stallLimit {
		return
	}
	switch stored, _ := f.durableEnd(); {
	case why == whyHung && f.peers.of(to).LastIndex <= stored:
		return
	case why == whyHung && f.since(f.disk.writeBegan) < slowFactor*f.peers.of(to).LastWrite:
		return // a disk that is just as slow is ahead if its write has begun earlier
	case why != whyHung && why != "" && f.since(f.bestAt) < troubleGrace:
		return
	case why == "" && !f.disk.times.muchSlowerThan(f.peers.of(to).WriteTime):
		return
	}
	f.logger.Warn("cluster: this member is unfit to lead", "reason", cmp.Or(why, "its disk is much slower than that of another"))
	f.handedOverAt = f.now()
	f.handover.begin(to)
}
