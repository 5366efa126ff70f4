package cluster

import (
	"fmt"
	"slices"
	"time"

	"queend"
	"queend/internal/cluster/peer"
)

// addMember founds the cluster, or starts a member that asks to join it.
func (s *sim) addMember() { s.addMemberAt(s.newAddress(), "") }

func (s *sim) newAddress() string {
	s.machines++
	return fmt.Sprintf("m%d:1", s.machines)
}

func (s *sim) addMemberAt(address, replaces string) {
	m := s.newMember(address)
	var id Identity
	var err error
	if len(s.members) == 0 {
		id, _, err = Init(m.config(&simProcess{simMember: m}).Broker, address)
	} else {
		id, _, err = prepareJoin(m.dir, Identity{Member: newMemberID(s.random), Address: address, Peer: s.members[0].address, Replaces: replaces})
	}
	s.require(err == nil, "preparing %v: %v", m, err)
	m.id, s.members = id.Member, append(s.members, m)
	m.start()
}

// askToJoin does what Node.joinCluster does, but asks any member.
func (p *simProcess) askToJoin() {
	p.after(joinPause/4, func() {
		if p.core.members.Version != 0 {
			return
		}
		p.askToJoin()
		other := p.reaches(simPick(p.sim, p.sim.others(p.simMember)), peer.KindJoin)
		if other == nil || other.paused() {
			return
		}
		reply := other.core.changes.answerJoin(p.id, p.address, joinRequest{Replaces: p.core.identity.Replaces, MaxVersion: MaxVersion})
		p.sim.check(reply.Refusal == "", "%v may not join: %s", p, reply.Refusal)
		if cluster, err := queend.ParseID(reply.Cluster); err == nil {
			p.sim.checkNoError(p.core.changes.learnCluster(cluster), "storing the cluster's id")
		}
	})
}

// membersAgree reports whether all members run and know each other as voters, and no others. Only then
// can the cluster lose one for good.
func (s *sim) membersAgree() bool {
	return s.removing == nil && !slices.ContainsFunc(s.members, func(m *simMember) bool {
		if m.process == nil {
			return true
		}
		known := m.process.core.members
		return len(known.Members) != len(s.members) || slices.ContainsFunc(s.members, func(m *simMember) bool { return !known.find(m.id).Voter })
	})
}

// discard takes a machine away for good.
func (s *sim) discard(m *simMember) {
	m.stop()
	m.discarded, s.members = true, s.others(m)
}

// replaceMember loses a member, and starts a new one in its place, half of the time at its address.
func (s *sim) replaceMember(m *simMember) {
	if !s.membersAgree() || len(s.members) < minVoters {
		return
	}
	s.discard(m)
	address := m.address
	if s.chance(0.5) {
		address = s.newAddress()
	}
	s.addMemberAt(address, fmt.Sprint(m.id))
	s.reach("members replaced")
}

// removeMember asks whoever leads to remove a member, until that is done. The member goes on running
// for a while.
func (s *sim) removeMember(m *simMember) {
	if !s.membersAgree() {
		return
	}
	s.removing, m.mayStop = m, true
	var ask func()
	ask = func() {
		if leader := s.leader(); leader != nil && !leader.process.paused() {
			c := leader.process.core
			if done, err := c.changes.pursue(c.term, remove(m.id)); done && err == nil {
				s.reach("members removed")
				s.after(s.outage(), func() {
					s.discard(m)
					s.removing = nil
					if len(s.members) < minVoters {
						s.addMember()
					}
				})
				return
			}
		}
		s.after(50*time.Millisecond, ask)
	}
	ask()
}
