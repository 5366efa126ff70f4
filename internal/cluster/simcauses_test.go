package cluster

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"queend"
	"queend/internal/cluster/raftlog"
)

// Many rules say that one thing comes before another. The harm of the wrong order shows only after a crash
// at the worst moment, which seeds seldom find. So the order itself is checked, after every event.

// simCauses is what the checks remember of the whole cluster.
type simCauses struct {
	commit uint64            // the last entry that a leader has committed
	lsn    queend.LSN        // the last record that a member has found committed
	terms  map[uint64]uint64 // of the entries that members have applied, by index
	cores  map[uint64]*core  // the last one of each member, also after its end
}

func newSimCauses() simCauses {
	return simCauses{commit: 1, terms: map[uint64]uint64{}, cores: map[uint64]*core{}}
}

// simObserved is what the checks remember of a process.
type simObserved struct {
	vote            raftlog.Vote // as last read from the disk
	members         membership   // after the previous event
	votersChangedAt time.Duration
	applied         uint64
	planner         *tenure // the last one that has taken over

	// When its leader has sent the latest message that it has received. On a leader, that time of each
	// follower as of its last answer.
	heardLeader time.Duration
	acceptedBy  map[uint64]time.Duration

	filesChanged bool
	fileChecks   int

	misread string // the object of the backup that it has read last, if that read had a wrong bit
	round   simBackupRound

	coldReads, coldFailures int
	flipped                 []string // the objects that it has misread
}

func (s *sim) checkCauses() {
	for _, check := range []func(*simProcess){(*simProcess).checkCommit, (*simProcess).checkApplied, (*simProcess).checkBroker} {
		for _, m := range s.members {
			if p := m.process; p != nil && !p.core.stopped && !p.core.receiver.installing {
				check(p)
			}
		}
	}
}

// checkCommit checks that a leader commits an entry only when the disks of a majority have it (CL3).
func (p *simProcess) checkCommit() {
	s, c := p.sim, p.core
	if !c.leads() {
		return
	}
	status := c.raft.BasicStatus()
	commit := status.GetCommit()
	if commit <= s.causes.commit {
		return
	}
	stored := func(members membership) bool {
		n := 0
		for _, id := range members.voters() {
			// A later leader may have replaced the entry, if it had not been committed by then.
			if v := s.causes.cores[id]; v.termAt(commit) == c.term || v.disk.log.Base().Index > commit || v.disk.vote.Term > c.term {
				n++
			}
		}
		return n >= members.majority()
	}
	s.check(stored(c.members) || stored(p.seen.members), "CL3: %v has committed entry %d before a majority has stored it", p, commit)
	s.causes.commit = commit
}

// checkApplied checks that entries count only when they are committed and on the member's own disk (CL3).
func (p *simProcess) checkApplied() {
	s, c, log := p.sim, p.core, p.core.disk.log
	if c.applied == p.seen.applied {
		return
	}
	term, others := c.termAt(c.applied), s.causes.terms[c.applied]
	s.check(term != 0, "CL3: %v has applied entry %d before it has stored it", p, c.applied)
	s.check(c.applied <= s.causes.commit, "CL3: %v has applied entry %d before it is committed", p, c.applied)
	s.check(others == 0 || others == term, "CL2: entry %d has term %d on %v, and had term %d elsewhere", c.applied, term, p, others)
	p.noteRecords()
	s.causes.terms[c.applied], s.causes.lsn = term, max(s.causes.lsn, log.LSNAt(c.applied))

	if before := p.seen.members; !slices.Equal(before.Members, c.members.Members) {
		p.seen.votersChangedAt = s.now
		stored, err := membershipAt(log, log.Commit())
		s.checkNoError(err, "reading the members")
		s.check(log.Commit() >= c.applied || slices.Equal(stored.Members, c.members.Members),
			"CL3: %v has applied a change of the members before it has stored the commit index", p)
		if c.leads() {
			p.checkPromotions(before)
		}
	}
	p.seen.applied, p.seen.members = c.applied, c.members
}

// checkPromotions checks that a learner becomes a voter only with a state, and after the removal of the
// member that it replaces (CL21).
func (p *simProcess) checkPromotions(before membership) {
	s, now := p.sim, p.core.members
	for _, m := range before.Members {
		if !m.Voter && now.find(m.ID).Voter {
			s.check(s.causes.cores[m.ID].hasState(), "CL21: %s has been promoted before it has caught up", m.Address)
			s.check(now.find(m.Replaces).ID == 0, "CL21: %s has been promoted before its predecessor was removed", m.Address)
		}
	}
}

// checkBroker checks the order of the steps in a broker's life.
func (p *simProcess) checkBroker() {
	s, c, t := p.sim, p.core, p.core.tenure
	if p.seen.filesChanged && c.hasState() && !p.flushesFail {
		p.checkFiles()
	}
	if t == nil || t.retired() {
		return
	}
	last, durable := t.stream.Last(), t.stream.Durable()
	s.check(durable <= s.causes.lsn, "CL14: %v takes record %d for durable before it is committed", p, durable)
	if t.term == 0 {
		s.check(last == durable && len(t.stream.queue) == 0, "CL7: the broker of %v makes records while it follows", p)
		return
	}
	s.check(c.leads() && t.term == c.term, "CL6: the broker of %v outlives its lead", p)
	s.check(durable <= c.disk.log.LSNAt(c.applied), "CL14: %v takes record %d for durable before it has stored it", p, durable)
	s.check(!t.serving || durable >= t.moved, "CL15: %v serves before the moved leases are committed", p)
	if p.seen.planner != t {
		p.seen.planner = t
		s.check(c.termAt(c.applied) == c.term && last == c.disk.log.LSNAt(c.lastIndex), "CL4: %v plans before it has applied its whole log", p)
	}
}

// checkAccepted checks that a majority has accepted a leader since a request began (CL14).
func (p *simProcess) checkAccepted(what string, began time.Duration) {
	n := 0
	for _, id := range p.core.members.voters() {
		if id == p.id || p.seen.acceptedBy[id] >= began {
			n++
		}
	}
	// A change of the members may have raised the majority since.
	p.sim.check(n >= p.core.members.majority() || p.seen.votersChangedAt >= began,
		"CL14: %v answers %s before a majority has accepted it", p, what)
}

// noteDelivery follows the messages from a leader and back. A message was sent at a time, when its sender's
// heardLeader was echo.
func (p *simProcess) noteDelivery(m *raftpb.Message, sentAt, echo time.Duration) {
	switch seen := &p.seen; m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat:
		seen.heardLeader = max(seen.heardLeader, sentAt)
	case raftpb.MsgAppResp, raftpb.MsgHeartbeatResp:
		if m.GetTerm() == p.core.term {
			seen.acceptedBy[m.GetFrom()] = max(seen.acceptedBy[m.GetFrom()], echo)
		}
	}
}

// checkTermOfLog is called within each write of the Raft log, when its entries have been stored (CL3).
func (p *simProcess) checkTermOfLog() {
	if c := p.core; c != nil && c.running[jobWrite] {
		_, term := c.durableEnd()
		p.checkVote("entries", raftlog.Vote{Term: term})
	}
}

// checkClaims checks that the member's disk holds what a message says of it (CL3).
func (p *simProcess) checkClaims(m *raftpb.Message) {
	switch kind, term := m.GetType(), m.GetTerm(); {
	case kind == raftpb.MsgPreVote, kind == raftpb.MsgPreVoteResp: // these promise nothing
	case kind == raftpb.MsgVote:
		p.checkVote(kind.String(), raftlog.Vote{Term: term, For: p.id})
	case kind == raftpb.MsgVoteResp && !m.GetReject():
		p.checkVote(kind.String(), raftlog.Vote{Term: term, For: m.GetTo()})
	default:
		p.checkVote(kind.String(), raftlog.Vote{Term: term})
	}
	if m.GetType() == raftpb.MsgAppResp && !m.GetReject() && p.core.disk.vote.Term == m.GetTerm() { // a later leader may cut the log
		last, _ := p.core.durableEnd()
		p.sim.check(m.GetIndex() <= last, "CL3: %v acknowledges entry %d, but its disk ends with %d", p, m.GetIndex(), last)
		if leader := p.sim.causes.cores[m.GetTo()]; leader.term == m.GetTerm() && m.GetIndex() > leader.disk.log.Base().Index {
			// An entry that the leader has not stored yet is of its own term.
			has, want := p.core.termAt(m.GetIndex()), cmp.Or(leader.termAt(m.GetIndex()), leader.term)
			p.sim.check(has == 0 || has == want, "CL3: %v acknowledges entry %d of term %d, but its disk has term %d", p, m.GetIndex(), want, has)
		}
	}
}

// checkVote checks that the disk has a term, with the vote unless that is 0, or a later term.
func (p *simProcess) checkVote(what string, claimed raftlog.Vote) {
	holds := func() bool {
		return p.seen.vote.Term > claimed.Term || p.seen.vote.Term == claimed.Term && (claimed.For == 0 || p.seen.vote == claimed)
	}
	if !holds() {
		var err error
		p.seen.vote, err = raftlog.ReadVote(p.core.dir.Vote())
		p.sim.checkNoError(err, "reading the vote")
		p.sim.check(holds(), "CL3: %v has let out %s for %+v, but its disk has %+v", p, what, claimed, p.seen.vote)
	}
}

func TestScriptedVoteInAKnownTermIsStoredCL3(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		voter := followers[0].process.core
		term, granted := voter.term+1, false
		s.network.intercept = func(_, _ *simMember, m *raftpb.Message) bool {
			granted = granted || m.GetType() == raftpb.MsgVoteResp && !m.GetReject()
			return true
		}
		ask := func(candidate *simMember, index uint64) {
			voter.step(candidate.address, &raftpb.Message{
				Type: raftpb.MsgVote.Enum(), From: &candidate.id, To: &voter.self, Term: &term,
				Index: &index, LogTerm: new(voter.termAt(index)), Context: []byte("CampaignTransfer"),
			})
			s.runFor(50 * time.Millisecond)
		}
		ask(leader, voter.lastIndex-1)
		s.require(!granted && voter.disk.vote.Term == term, "a candidate with an older log has not just raised the term")
		ask(followers[1], voter.lastIndex)
		s.require(granted, "the second candidate has got no vote")
		s.network.intercept = nil
	})
}
