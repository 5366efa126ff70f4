package cluster

import "time"

// keepUpLimit is how far, in time, a member may be behind and still be counted on.
const keepUpLimit = 3 * time.Second

// pace measures how far behind a member is in time, since a number of entries says nothing of that.
type pace struct {
	mark     uint64 // the last committed entry at markedAt
	markedAt int64
	took     int64 // to reach the mark before
	measured bool  // took lies between two marks; before that it is meaningless and very large
}

// note takes the last entry that the member has, and the last one that is committed.
func (p *pace) note(has, head uint64, now int64) {
	if has >= p.mark {
		*p = pace{mark: head, markedAt: now, took: now - p.markedAt, measured: p.markedAt != 0}
	}
}

// isNew reports whether the member has not yet had the time to show its pace.
func (p *pace) isNew(now int64) bool {
	return !p.measured && (p.markedAt == 0 || time.Duration(now-p.markedAt)*time.Microsecond <= keepUpLimit)
}

func (p *pace) lag(now int64) time.Duration {
	return time.Duration(max(p.took, now-p.markedAt)) * time.Microsecond
}

// checkPaces takes note of the pace of this member and of all that it has heard from. A member that
// joins therefore knows that the others keep up by the time it learns that they are members.
func (ps *peers) checkPaces(own report) {
	head, now := ps.head(), ps.now()
	ps.of(ps.self) // adds this member to byID
	for id, p := range ps.byID {
		r := ps.reportOf(id, &own)
		p.storing.note(r.LastIndex, head, now)
		p.applying.note(r.Applied, head, now)
		if !r.Loaded && !ps.members.find(id).Voter {
			p.applying = pace{markedAt: now} // the time for a new member's snapshot is no lag
		}
	}
}

// head returns the last entry that is known to be committed.
func (ps *peers) head() uint64 {
	if p := ps.of(ps.leader); !ps.leads() && p.Leads {
		return max(ps.applied, p.Stable)
	}
	return ps.applied
}

// isBehind reports whether a member with a report applies entries too late to take over.
func (ps *peers) isBehind(id uint64, r *report) bool {
	return r.Applied < ps.head() && ps.of(id).applying.lag(ps.now()) > keepUpLimit
}

// helpsCommit reports whether another member stores entries in time. A commit needs no more of it.
func (ps *peers) helpsCommit(p *peerState) bool {
	late := p.LastIndex < ps.head() && p.storing.lag(ps.now()) > keepUpLimit
	return ps.reachable(p) && !p.Hung && !p.NoRoom && !late
}
