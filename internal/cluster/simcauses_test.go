package cluster

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"queend/internal/raftlog"
)

// checkClaims checks that the member's disk holds what a message says of it (CL3). The harm of a false
// claim shows only after a crash at the worst moment, which seeds seldom find.
func (p *simProcess) checkClaims(m *raftpb.Message) {
	switch kind, term := m.GetType(), m.GetTerm(); {
	case kind == raftpb.MsgPreVote, kind == raftpb.MsgPreVoteResp: // these promise nothing
	case kind == raftpb.MsgVote:
		p.checkVote(m, raftlog.Vote{Term: term, For: p.id})
	case kind == raftpb.MsgVoteResp && !m.GetReject():
		p.checkVote(m, raftlog.Vote{Term: term, For: m.GetTo()})
	default:
		p.checkVote(m, raftlog.Vote{Term: term})
	}
	if m.GetType() == raftpb.MsgAppResp && !m.GetReject() && p.core.disk.vote.Term == m.GetTerm() { // a later leader may cut the log
		last, _ := p.core.durableEnd()
		p.sim.check(m.GetIndex() <= last, "CL3: %v acknowledges entry %d, but its disk ends with %d", p, m.GetIndex(), last)
	}
}

// checkVote checks that the disk has a term, with the vote unless that is 0, or a later term.
func (p *simProcess) checkVote(m *raftpb.Message, claimed raftlog.Vote) {
	holds := func() bool {
		return p.vote.Term > claimed.Term || p.vote.Term == claimed.Term && (claimed.For == 0 || p.vote == claimed)
	}
	if !holds() {
		var err error
		p.vote, err = raftlog.ReadVote(p.core.dir.Vote())
		p.sim.checkNoError(err, "reading the vote")
		p.sim.check(holds(), "CL3: %v sends %v for %+v, but its disk has %+v", p, m.GetType(), claimed, p.vote)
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
