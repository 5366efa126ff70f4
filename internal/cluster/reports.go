package cluster

import (
	"encoding/json"
	"time"

	"queend/broker"
)

// report is what each member sends to every other on each tick, as JSON. Raft's own messages pass
// only between the leader and each follower, and say nothing of clocks and disks.
type report struct {
	Wall int64  `json:"wall"`           // see Config.Wall
	Sent int64  `json:"sent,omitempty"` // the sender's monotonic time
	Echo int64  `json:"echo,omitempty"` // Sent of the last report that the sender has from the receiver
	Term uint64 `json:"term"`

	LastIndex uint64 `json:"lastIndex"` // of the last durable entry
	LastTerm  uint64 `json:"lastTerm"`
	Stable    uint64 `json:"stable"`  // the last entry that is committed and durable
	Applied   uint64 `json:"applied"` // the last entry whose records the broker has

	Loaded        bool  `json:"loaded,omitempty"`
	MayLead       bool  `json:"mayLead,omitempty"`
	DiskFull      bool  `json:"diskFull,omitempty"`
	SnapshotBytes int64 `json:"snapshotBytes,omitempty"`
	Damaged       bool  `json:"damaged,omitempty"`
	MaxVersion    int   `json:"maxVersion"`

	Trouble string `json:"trouble,omitempty"` // see core.trouble
	NoRoom  bool   `json:"noRoom,omitempty"`  // for a snapshot
	Hung    bool   `json:"hung,omitempty"`

	WriteTime time.Duration `json:"writeTime,omitempty"` // the mean of the last writes

	Holding holding               `json:"holding,omitzero"`
	Digest  broker.PeriodicDigest `json:"digest,omitzero"`

	Settings Settings `json:"settings,omitzero"`

	// Only from the leader.
	Leads      bool          `json:"leads,omitempty"`
	NotServing string        `json:"notServing,omitempty"` // why it takes no requests
	Steady     int64         `json:"steady,omitempty"`     // the time of its broker, if that serves
	QuorumAge  time.Duration `json:"quorumAge,omitempty"`
	Match      uint64        `json:"match,omitempty"` // the last entry that the receiver has acknowledged
}

// peerState is what a member knows of another.
type peerState struct {
	address    string // that it has connected from
	report            // the last one
	reported   bool
	reportedAt int64
	offset     time.Duration // of its wall clock from ours, at that time
	diverged   bool          // see MemberStatus
	lost       bool          // a connection to it has failed since its last report

	storing, applying pace // also kept for this member itself

	probe    probe
	delivery delivery
	removal  struct{ first, last int64 } // when this leader has wanted to remove it
}

// SilenceLimit is the time without a report after which a member counts as unreachable.
const SilenceLimit = electionTicks * tickInterval

func (c *core) peer(id uint64) *peerState {
	if c.peers[id] == nil {
		c.peers[id] = &peerState{}
	}
	return c.peers[id]
}

// reachable gives up on a member sooner if its connection has failed too. A failure alone is not
// enough, because one is still reported for a moment after the member has come back.
func (c *core) reachable(p *peerState) bool {
	return c.heardFrom(p) && (!p.lost || c.since(p.reportedAt) < 2*tickInterval)
}

// heardFrom reports whether the last report of a member is recent.
func (c *core) heardFrom(p *peerState) bool {
	return p.reported && c.since(p.reportedAt) < SilenceLimit
}

// addressOf returns the address of a member, also of one that this member has only heard from.
func (c *core) addressOf(id uint64) string {
	if m := c.members.find(id); m.ID != 0 || c.peers[id] == nil {
		return m.Address
	}
	return c.peers[id].address
}

// ownReport describes this member.
func (c *core) ownReport() report {
	r := report{
		Wall: c.config.Wall(), Sent: c.now(), Term: c.term, Stable: c.applied, Leads: c.leads(), MayLead: c.mayCampaign(),
		SnapshotBytes: c.snapshots.bytes.Load(), Damaged: c.guards.damaged, MaxVersion: MaxVersion,
		DiskFull: c.fitness.full, Trouble: c.trouble(), NoRoom: c.snapshots.shortage != nil, Hung: c.hung(),
	}
	r.Settings, r.Holding, r.WriteTime = c.config.Settings, c.fitness.holding, c.fitness.writes.mean(0)
	r.LastIndex, r.LastTerm = c.durableEnd()
	if t := c.tenure; t != nil && !t.retired() {
		r.Loaded, r.Digest = true, t.replica.PeriodicDigest()
		r.Applied = min(c.disk.log.IndexThrough(t.stream.Last()), c.applied)
	}
	if b := c.serving(); b != nil {
		r.Steady = b.Clock().Now()
	}
	if r.Leads {
		r.NotServing, r.QuorumAge = c.route.Load().Why, c.quorumAge()
	}
	return r
}

// durableEnd returns the index and term of the last entry in the log on disk.
func (c *core) durableEnd() (index, term uint64) {
	index, err := c.disk.log.LastIndex()
	if err != nil {
		return 0, 0
	}
	return index, c.termAt(index)
}

func (c *core) sendReports() {
	r := c.ownReport()
	c.noteSteady(&r)
	send := func(to uint64) {
		if r.Echo = c.peer(to).Sent; r.Leads {
			r.Match = c.matchOf(to)
		}
		c.host.sendReport(to, c.addressOf(to), mustMarshal(r))
	}
	for _, m := range c.members.Members {
		if m.ID != c.self {
			send(m.ID)
		}
	}
	if c.leader != 0 && c.members.find(c.leader).ID == 0 && c.leader != c.self {
		send(c.leader) // a member that joins knows no other yet
	}
}

// receiveReport takes the report of a member at an address.
func (c *core) receiveReport(from uint64, address string, text []byte) {
	var r report
	if err := json.Unmarshal(text, &r); err != nil {
		c.logger.Warn("cluster: the report of a member is invalid", "id", from, "error", err)
		return
	}
	c.do(func() {
		p, own := c.peer(from), c.ownReport()
		p.address, p.report, p.reported, p.reportedAt, p.lost = address, r, true, c.now(), false
		p.offset = time.Duration(r.Wall-own.Wall) * time.Microsecond
		c.noteSteady(&r)
		c.compareDigests(from, own.Digest, r.Digest)
		if r.Leads && r.Term >= c.term && c.remembers(r.Match) && c.caughtUp() {
			c.guards.cautious = false
		}
		if r.Leads && own.Applied+readyLag >= r.Stable {
			c.guards.currentAt = c.now()
		}
	})
}

// compareDigests checks that another member has the same state as this one (CL8). A difference can
// come only from a bug or from faulty hardware. It stops nothing, because two members cannot tell
// which of them is right.
func (c *core) compareDigests(id uint64, own, other broker.PeriodicDigest) {
	p := c.peer(id)
	if own.LSN == 0 || own.LSN != other.LSN || p.diverged == (own != other) {
		return
	}
	if p.diverged = own != other; p.diverged {
		c.logger.Error("cluster: another member has a different state after the same records", "id", id, "lsn", own.LSN)
	}
}
