package cluster

import (
	"slices"
	"time"
)

// simFault begins a fault, most of which concern one member and end by themselves.
type simFault struct {
	name  string
	begin func(s *sim, m *simMember)
}

var simFaults = []simFault{
	{"kills", func(s *sim, m *simMember) {
		m.kill()
		s.after(s.outage(), m.start)
	}},
	{"kills of all", func(s *sim, _ *simMember) {
		for _, m := range s.members {
			m.cutPower()
			s.after(s.between(0, 2*time.Second), m.start)
		}
	}},
	{"restart loops", func(s *sim, m *simMember) {
		end := simPick(s, []func(){m.stop, m.kill, m.cutPower})
		for i := range time.Duration(3) {
			s.after(i*1500*time.Millisecond, func() {
				if s.network.rough {
					end()
					s.after(s.between(0, 300*time.Millisecond), m.start)
				}
			})
		}
	}},
	{"kills at a bad moment", (*sim).killWhenBusy},
	{"long absences", (*sim).leaveBehind},
	{"pauses", func(s *sim, m *simMember) { m.pause(s.outage()) }},
	{"partitions", func(s *sim, m *simMember) {
		if s.chance(0.3) && len(s.members) > 3 {
			s.isolate(m, simPick(s, s.others(m)))
		} else {
			s.isolate(m)
		}
		s.after(s.outage(), s.reconnect)
	}},
	{"one-way partitions", func(s *sim, m *simMember) {
		deaf := s.chance(0.5)
		for _, other := range s.others(m) {
			link := [2]*simMember{m, other}
			if deaf {
				slices.Reverse(link[:])
			}
			s.network.cut[link] = s.chance(0.8)
		}
		s.after(s.outage(), s.reconnect)
	}},
	{"lossy periods", func(s *sim, _ *simMember) {
		usual := s.network.loss
		s.network.loss = 0.4
		s.after(s.outage(), func() { s.network.loss = min(s.network.loss, usual) })
	}},
	{"hung disks", func(s *sim, m *simMember) { m.hungUntil = s.now + s.outage()*time.Duration(1+s.random.IntN(3)) }},
	{"slow disks", func(s *sim, m *simMember) {
		m.writeDelay = s.between(slowWrite, 4*slowWrite)
		s.after(s.outage(), func() { m.writeDelay = 0 })
	}},
	{"full disks", func(s *sim, m *simMember) {
		m.diskFull = true
		s.after(s.outage(), func() { m.diskFull = false })
	}},
	{"clock jumps", func(s *sim, m *simMember) {
		offset := s.between(-400*time.Second, 400*time.Second)
		for _, other := range s.members {
			if other == m || s.chance(0.5) {
				other.wallOffset = offset + s.between(0, time.Second)
			}
		}
	}},
	{"handovers", func(s *sim, m *simMember) {
		if p := m.process; p != nil && !p.paused() {
			p.handOver(func() {
				m.stop()
				s.after(s.between(0, time.Second), m.start)
			})
		}
	}},
	// Raft refuses proposals during a transfer, which is aborted if the successor does not answer.
	{"unprepared transfers", func(s *sim, m *simMember) {
		if p, successor := m.process, simPick(s, s.others(m)); p != nil && !p.paused() && p.core.leads() {
			p.core.do(func() { p.core.raft.TransferLeader(successor.id) })
		}
	}},
	{"transfers", func(s *sim, m *simMember) {
		if p, successor := m.process, simPick(s, s.members); p != nil && !p.paused() {
			_, _ = p.core.changes.pursue(p.core.term, transferLead(successor.id)) //nolint:errcheck // a refusal changes nothing
		}
	}},
	{"joins", func(s *sim, _ *simMember) {
		if len(s.members) < 5 {
			s.addMember()
		}
	}},
	{"removals", (*sim).removeMember},
	{"replacements", (*sim).replaceMember},
	{"maintenance periods", func(s *sim, _ *simMember) {
		s.spawn(func() {
			s.setMaintenance(true)
			s.sleep(s.outage())
			s.setMaintenance(false)
		})
	}},
}

// outage returns how long a fault lasts. Most outlast an election.
func (s *sim) outage() time.Duration { return s.between(200*time.Millisecond, 5*time.Second) }

// leaveBehind keeps a member away until the leader has dropped the entries that it needs next.
func (s *sim) leaveBehind(m *simMember) {
	if m.process == nil {
		return
	}
	last, back := m.process.core.lastIndex, s.reconnect
	if s.chance(0.5) {
		s.isolate(m)
	} else {
		m.kill()
		back = m.start
	}
	end := s.now + 12*time.Second
	var look func()
	look = func() {
		if leader := s.leader(); s.now > end || !s.network.rough || leader != nil && leader.process.core.disk.log.Base().Index > last {
			back()
			return
		}
		s.outrun(m)
		s.after(200*time.Millisecond, look)
	}
	look()
}

// killWhenBusy kills the next member that is in the middle of a takeover, a snapshot or a storage job.
func (s *sim) killWhenBusy(*simMember) {
	busy := simPick(s, []func(p *simProcess) bool{
		func(p *simProcess) bool {
			return p.core.tenure != nil && p.core.tenure.term != 0 && !p.core.tenure.serving
		},
		func(p *simProcess) bool { return p.core.receiver.receiving || p.core.receiver.installing },
		func(p *simProcess) bool { return p.broker != nil && p.broker.job != nil },
	})
	end := s.now + 5*time.Second
	var look func()
	look = func() {
		if s.now > end || !s.network.rough {
			return
		}
		for _, m := range s.members {
			if m.process != nil && busy(m.process) && s.chance(0.3) {
				m.kill()
				s.after(s.between(0, 2*time.Second), m.start)
				return
			}
		}
		s.after(2*time.Millisecond, look)
	}
	look()
}

// injectFaults runs for a time with faults. Each seed leaves out some kinds, so that the others come
// more often, and no kind can hide the effects of another in every run.
func (s *sim) injectFaults(d time.Duration) {
	s.network.rough = true
	s.network.latency = simPick(s, []time.Duration{time.Millisecond, 5 * time.Millisecond, 40 * time.Millisecond})
	s.network.loss = simPick(s, []float64{0, 0, 0.01, 0.05})
	for _, m := range s.members {
		m.diskLatency = simPick(s, []time.Duration{time.Millisecond, 5 * time.Millisecond, 50 * time.Millisecond})
	}
	faults := []simFault{simPick(s, simFaults)}
	for _, f := range simFaults {
		if s.chance(0.5) {
			faults = append(faults, f)
		}
	}
	for end := s.now + d; s.now < end; {
		s.runFor(s.between(0, 4*time.Second))
		f, m := simPick(s, faults), s.leader()
		if m == nil || s.chance(0.35) {
			m = simPick(s, s.members)
		}
		s.trace("fault: %s, %v", f.name, m)
		s.reach(f.name)
		f.begin(s, m)
	}
	s.runFor(s.outage())
}

// heal ends all faults, except that the wall clocks stay wrong.
func (s *sim) heal() {
	s.reconnect()
	s.network.rough, s.network.loss, s.network.latency = false, 0, time.Millisecond
	if s.bucket != nil {
		s.bucket.downUntil = 0
	}
	for _, m := range s.members {
		m.hungUntil, m.writeDelay, m.diskFull, m.diskLatency = 0, 0, false, time.Millisecond
		if p := m.process; p != nil && p.core.handover.leaving {
			m.stop()
		}
		m.start()
	}
}
