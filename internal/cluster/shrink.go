package cluster

import "time"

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
func (c *core) measureHolding() {
	t := c.tenure
	if _, full := c.countRoom(); full == 0 || t == nil || t.retired() {
		c.fitness.holding = holding{}
		return
	}
	if c.ticks%uint64(time.Second/tickInterval) != 1 || c.running[jobMeasure] {
		return
	}
	c.startJob(jobMeasure, func() (func(), error) {
		s := t.replica.Stats().Storage
		h := holding{Segments: s.SegmentBytes - s.DeadBytes, Tail: s.TailBytes, Room: lastRoom(c.measure())}
		return func() { c.fitness.holding = h }, nil
	})
}

// wouldShrink reports whether a full member would hold less if it had the state of this one.
func (c *core) wouldShrink(p *peerState) bool {
	own, its := c.fitness.holding, p.Holding.Segments
	return p.DiskFull && own != holding{} && its-own.Segments-own.Tail >= max(leastGainBytes, its/leastGainShare)
}

// entriesFit reports whether a full member has room for the entries that it lacks, whose messages it
// stores in the log and again in segment files.
func (c *core) entriesFit(p *peerState) bool {
	return 2*c.disk.log.BytesAfter(p.LastIndex) <= p.Holding.Room
}

// mayShrink reports whether a full member is sent what it lacks: entries that fit, or else a snapshot, for
// which it checks the space itself.
func (c *core) mayShrink(p *peerState) bool {
	return c.wouldShrink(p) && (p.LastIndex < c.disk.log.Base().Index || c.entriesFit(p))
}
