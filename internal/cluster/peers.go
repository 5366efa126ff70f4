package cluster

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"queend/internal/broker"
)

// peers is what this member knows of the others, and what follows from that alone.
type peers struct {
	*shared

	byID map[uint64]*peerState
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

	memory broker.MemoryStatus // from its last report with a loaded broker

	storing, applying pace // also kept for this member itself

	probe    probe
	delivery delivery
	removal  struct{ first, last int64 } // when this leader has wanted to remove it
}

// SilenceLimit is the time without a report after which a member counts as unreachable.
const SilenceLimit = electionTicks * tickInterval

func (ps *peers) of(id uint64) *peerState {
	if ps.byID[id] == nil {
		ps.byID[id] = &peerState{}
	}
	return ps.byID[id]
}

// reachable gives up on a member sooner if its connection has failed too. A failure alone is not
// enough, because one is still reported for a moment after the member has come back.
func (ps *peers) reachable(p *peerState) bool {
	return ps.heardFrom(p) && (!p.lost || ps.since(p.reportedAt) < 2*tickInterval)
}

// heardFrom reports whether the last report of a member is recent.
func (ps *peers) heardFrom(p *peerState) bool {
	return p.reported && ps.since(p.reportedAt) < SilenceLimit
}

// addressOf returns the address of a member, also of one that this member has only heard from.
func (ps *peers) addressOf(id uint64) string {
	if m := ps.members.find(id); m.ID != 0 || ps.byID[id] == nil {
		return m.Address
	}
	return ps.byID[id].address
}

func (ps *peers) reportOf(id uint64, own *report) *report {
	if id == ps.self {
		return own
	}
	return &ps.of(id).report
}

// matchOf returns the last entry that a member has acknowledged to this leader.
func (ps *peers) matchOf(id uint64) (match uint64) {
	ps.raft.WithProgress(func(of uint64, _ raft.ProgressType, p tracker.Progress) {
		if of == id {
			match = p.Match
		}
	})
	return match
}

// caughtUp reports whether this member has all that the current leader had committed at its last
// report.
func (ps *peers) caughtUp() bool {
	if ps.leader == 0 || ps.termAt(ps.applied) != ps.term {
		return false
	}
	p := ps.of(ps.leader)
	return ps.leads() || p.Leads && p.Term == ps.term && ps.applied >= p.Stable
}

// quorumAge returns how long ago this member last heard from a majority, or -1.
func (ps *peers) quorumAge() time.Duration {
	var ages []time.Duration
	for _, id := range ps.members.voters() {
		p := ps.of(id)
		if id == ps.self {
			ages = append(ages, 0)
		} else if p.reported {
			ages = append(ages, ps.since(p.reportedAt))
		}
	}
	if len(ages) < ps.members.majority() {
		return -1
	}
	slices.Sort(ages)
	return ages[ps.members.majority()-1]
}

// liveVoters counts the voters of a membership that store entries in time, this member included.
func (ps *peers) liveVoters(m membership) (n int) {
	for _, id := range m.voters() {
		if id == ps.self || ps.helpsCommit(ps.of(id)) {
			n++
		}
	}
	return n
}

// othersSuffice reports whether the other voters that are well and have an entry are a majority.
func (ps *peers) othersSuffice(members membership, index uint64) bool {
	well := 0
	for _, id := range members.voters() {
		p := ps.of(id)
		if id != ps.self && ps.reachable(p) && p.Loaded && p.Stable >= index && p.Trouble == "" && !p.DiskFull && !p.Damaged {
			well++
		}
	}
	return well >= members.majority()
}

// problemOf returns why a member with a report cannot be counted on, or "".
func (ps *peers) problemOf(id uint64, r *report) string {
	switch {
	case r.Trouble != "":
		return r.Trouble
	case !ps.isBehind(id, r):
		return ""
	case ps.of(id).applying.isNew(ps.now()):
		return whyUnmeasured
	}
	return whyBehind
}

func (ps *peers) isFit(id uint64) bool { return ps.problemOf(id, &ps.of(id).report) == "" }

// compareDigests checks that another member has the same state as this one (CL8). A difference can
// come only from a bug or from faulty hardware. It stops nothing, because two members cannot tell
// which of them is right.
func (ps *peers) compareDigests(id uint64, own, other broker.PeriodicDigest) {
	p := ps.of(id)
	if own.LSN == 0 || own.LSN != other.LSN || p.diverged == (own != other) {
		return
	}
	p.diverged = own != other
	if p.diverged {
		ps.logger.Error("cluster: another member has a different state after the same records", "id", id, "lsn", own.LSN)
	}
}

// tooOld returns a member that can be reached and could not read what this one would write as the leader, or 0 (CL25).
func (ps *peers) tooOld() uint64 {
	if ps.members.Version >= minVersion {
		return 0
	}
	for _, m := range ps.members.others(ps.self) {
		if p := ps.of(m.ID); ps.reachable(p) && p.MaxVersion < minVersion {
			return m.ID
		}
	}
	return 0
}
