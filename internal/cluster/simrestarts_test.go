package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"queend/internal/disk/datadir"
)

// endMarkIn returns the path of the end mark in a member's directory.
func (s *sim) endMarkIn(dir string) string {
	replica, err := datadir.MemberDir{Path: dir}.Replica()
	s.checkNoError(err, "finding the replica")
	return filepath.Join(datadir.RaftLog(replica), "end")
}

func TestScriptedMemberThatLostTheEndOfItsLogElectsNoLaggardCL23(t *testing.T) {
	// Each is given a stopped member and an earlier copy of its directory, on which it will start.
	for name, explain := range map[string]func(m *simMember, before string){
		"the copy was put back": func(m *simMember, _ string) { m.restored = true },
		"the power was cut":     func(m *simMember, _ string) { m.boots++ },
		"the log was cut short": func(m *simMember, before string) {
			m.sim.checkNoError(os.Rename(m.sim.endMarkIn(m.dir), m.sim.endMarkIn(before)), "moving the end mark")
		},
	} {
		t.Run(name, func(t *testing.T) {
			script(t, func(s *sim, leader *simMember, followers []*simMember) {
				forgetful, laggard := followers[0], followers[1]
				s.runFor(2 * tickInterval)
				before := forgetful.copyDir()
				s.isolate(laggard)
				s.mustPush(leader)
				leader.kill()
				forgetful.stop()
				explain(forgetful, before)
				forgetful.dir = before
				s.reconnect()
				for range 2 { // a clean stop does not end the doubt
					forgetful.stop()
					forgetful.start()
					elected := s.runUntil(cautionTime*9/10, func() bool { return s.leader() != nil })
					s.require(!elected, "CL23: a leader was elected without the only member that has the push")
				}
			})
		})
	}
}

func TestScriptedImageOfADiskElectsNoLaggardWhileTheNewerLogCanBeReachedCL23(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		forgetful, laggard := followers[0], followers[1]
		s.runFor(2 * tickInterval)
		image := forgetful.copyDir()
		s.isolate(laggard)
		s.mustPush(leader)
		leader.kill()
		forgetful.kill()
		forgetful.dir = image
		s.network.intercept = func(from, _ *simMember, _ *raftpb.Message) bool { return from == leader }
		s.reconnect()
		leader.start()
		forgetful.start()
		elected := s.runUntil(2*cautionTime, func() bool { return s.leader() != nil })
		s.require(!elected, "CL23: a leader was elected without the only member that has the push")
		s.network.intercept = nil
	})
}

func TestScriptedSlowStartDoesNotShortenTheWaitForSilentVotersCL23(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		leader.kill()
		followers[0].cutPower()
		followers[0].start()
		followers[0].pause(cautionTime) // as if it loaded a large state
		elected := s.runUntil(cautionTime+cautionTime*8/10, func() bool { return s.leader() != nil })
		s.require(!elected, "CL23: the member has voted before it had listened for the silent voter")
	})
}

func TestScriptedMemberWaitsForSilentVotersOnlyForATimeCL23(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		leader.kill()
		followers[0].cutPower()
		followers[0].start()
		s.mustPush(s.awaitLeader())
	})
}

func TestScriptedMemberThatHasLostNothingVotesAtOnceCL23(t *testing.T) {
	for name, end := range map[string]func(*simMember){
		"killed":                   (*simMember).kill,
		"stopped with its machine": func(m *simMember) { m.stop(); m.boots++ },
	} {
		t.Run(name, func(t *testing.T) {
			script(t, func(s *sim, leader *simMember, followers []*simMember) {
				s.runFor(2 * tickInterval)
				s.mustPush(leader)
				leader.kill()
				for range 2 { // the proof outlasts a run without a leader
					end(followers[0])
					followers[0].start()
				}
				elected := s.runUntil(cautionTime/2, func() bool { return s.leader() != nil })
				s.require(elected, "CL23: the member waits for the silent voter")
			})
		})
	}
}

func TestScriptedNewerLogOfAVoterThatCannotLeadHoldsUpNoElectionCL23(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		s.isolate(leader)
		s.require(s.pushTo(leader) == simUnknown, "the push has been committed")
		for _, m := range s.members {
			m.stop()
		}
		key := leader.key
		leader.key = make([]byte, len(key))
		s.heal()
		s.mustPush(s.awaitLeader())
	})
}
