package cluster

import (
	"time"

	"queend/internal/engine"
)

// room decides which members get entries while disks are full or hung (CL28).
type room struct {
	*shared
	peers *peers

	full    bool // the disk of this member
	holding holding
}

// measure must be called without the core's lock. A disk that cannot be measured counts as large enough.
func (rm *room) measure() engine.DiskSpace {
	space, err := engine.MeasureDisk(&rm.config.Broker)
	if err != nil {
		rm.logger.Warn("cluster: the free disk space is unknown", "error", err)
	}
	return space
}

// count returns how many of the reachable voters keep up and have room, and how many
// have a full disk.
func (rm *room) count() (roomy, full int) {
	for _, id := range rm.members.voters() {
		p := rm.peers.of(id)
		up, isFull, stuck := rm.peers.reachable(p), p.DiskFull, !rm.peers.helpsCommit(p)
		if id == rm.self {
			up, isFull, stuck = true, rm.full, rm.hung()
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

// lacking reports whether no entry can commit without a full disk. While none commits, nobody is behind,
// so that counts too.
func (rm *room) lacking() bool {
	roomy, full := rm.count()
	return full > 0 && (roomy < rm.members.majority() || rm.leads() && rm.since(rm.advancedAt) >= hungLimit)
}

// memoryGrace is how long the memory level of a silent voter applies. It must be able to load the state again.
const memoryGrace = time.Hour

// peerMemory returns the tightest memory of the other voters. Unlike with disks, a majority with room is not enough:
// the state would grow until it ended the member with the least memory, for good (A20).
func (rm *room) peerMemory() (tightest engine.MemoryStatus) {
	for _, id := range rm.members.voters() {
		p := rm.peers.of(id)
		if id != rm.self && rm.since(p.reportedAt) < memoryGrace {
			tightest = tightest.Tighter(p.memory)
		}
	}
	return tightest
}

// spares reports whether another member is sent no entries. A full one gets them while it is needed,
// because only acks and deletions can make room then, and while they would free its disk.
func (rm *room) spares(id uint64) bool {
	p := rm.peers.of(id)
	return rm.peers.heardFrom(p) && (p.Hung || p.DiskFull && !rm.lacking() && !rm.mayShrink(p))
}

// A full member that gets no entries hears of no deletion either, and would stay full after the others have
// been emptied. So it is brought up to date once the leader holds clearly less than it does (CL28).

// A smaller difference than the larger of these can come from the members' own flushes and merges.
const (
	leastGainBytes = 1 << 20
	leastGainShare = 16 // one part in so many
)

// holding is how much a member stores. It is measured only while a disk is full.
type holding struct {
	Segments int64 `json:"segments"` // without what is dead
	Tail     int64 `json:"tail"`
	Room     int64 `json:"room"` // see lastRoom
}

// measureHolding keeps this member's holding up to date, in turn with recheckShortage.
func (rm *room) measureHolding() {
	t := rm.tenure
	if _, full := rm.count(); full == 0 || t == nil || t.retired() {
		rm.holding = holding{}
		return
	}
	if rm.ticks%uint64(time.Second/tickInterval) != 1 || rm.running[jobMeasure] {
		return
	}
	rm.startJob(jobMeasure, func() (func(), error) {
		s := t.replica.Telemetry.Stats().Storage
		h := holding{Segments: s.SegmentBytes - s.DeadBytes, Tail: s.TailBytes, Room: lastRoom(rm.measure())}
		return func() { rm.holding = h }, nil
	})
}

// wouldShrink reports whether a full member would hold less if it had the state of this one.
func (rm *room) wouldShrink(p *peerState) bool {
	own, its := rm.holding, p.Holding.Segments
	return p.DiskFull && own != holding{} && its-own.Segments-own.Tail >= max(leastGainBytes, its/leastGainShare)
}

// entriesFit reports whether a full member has room for the entries that it lacks, whose messages it
// stores in the log and again in segment files.
func (rm *room) entriesFit(p *peerState) bool {
	return 2*rm.disk.log.BytesAfter(p.LastIndex) <= p.Holding.Room
}

// mayShrink reports whether a full member is sent what it lacks: entries that fit, or else a snapshot, for
// which it checks the space itself.
func (rm *room) mayShrink(p *peerState) bool {
	return rm.wouldShrink(p) && (p.LastIndex < rm.disk.log.Base().Index || rm.entriesFit(p))
}
