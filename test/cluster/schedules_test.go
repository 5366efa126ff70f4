//go:build linux

package cluster

import (
	"slices"
	"strings"
	"time"

	"queend/test/fusedisk"
)

// scripts are sequences of faults that chance would rarely produce. Most have broken another system
// (see docs/results/cluster-testing.md).
var scripts = []fault{
	{"deposed-leader", deposedLeader},
	{"pause-elect-resume", func(h *history) {
		leader := h.leader()
		leader.pause(true)
		h.awaitSuccessor(leader)
		leader.pause(false)
	}},
	{"elections", func(h *history) {
		for _, m := range h.members { // so that more calls are in flight
			m.delaySyncs(30 * time.Millisecond)
		}
		for range 2 {
			h.sleep(h.between(200*time.Millisecond, 500*time.Millisecond))
			leader := h.leader()
			leader.kill()
			h.awaitSuccessor(leader)
			leader.start()
			h.awaitHealthy()
		}
	}},
	{"no-majority", func(h *history) {
		h.partition(func(_, _ *member) bool { return true })
		h.sleep(5 * time.Second) // with the pause after every fault, requests end in no_leader
	}},
	{"majority-of-laggards", majorityOfLaggards},
	{"damage-then-election", func(h *history) { damageThenElect(h, fileKinds[h.rng.IntN(len(fileKinds))]) }},
	{"damaged-checkpoint", func(h *history) { damageThenElect(h, "/checkpoints/") }},
	{"remove-in-partition", func(h *history) {
		leader := h.leader()
		others := h.except(leader)
		h.isolate(append([]*member{leader}, others[:h.rng.IntN(h.majority())]...)...)
		h.remove(h.pick(others), leader)
		h.lineUp()[0].kill()
	}},
	{"stalled-commit", func(h *history) {
		for _, m := range h.members {
			m.delaySyncs(2200 * time.Millisecond) // longer than any lease
		}
	}},
	{"aborted-transfer", func(h *history) {
		others := h.except(h.leader())
		others[0].delaySyncs(700 * time.Millisecond)
		others[1].delaySyncs(700 * time.Millisecond)
		h.isolate(others[0])
		h.transfer(others[0])
	}},
	{"elect-clock-ahead", func(h *history) {
		ahead := h.except(h.leader())[:1+h.rng.IntN(h.majority())]
		for _, m := range ahead {
			m.setClock(300 * time.Second)
		}
		ahead[0].kill() // a process also reads the wall clock when it starts
		h.heal()
		h.transfer(ahead[0])
	}},
	{"strobe-clocks", func(h *history) {
		for range 6 {
			for _, m := range h.members {
				m.setClock(h.clockOffset())
			}
			h.sleep(250 * time.Millisecond)
			h.transfer(h.pick(h.members))
		}
		for _, m := range h.members {
			m.setClock(0)
		}
	}},
	{"cut-in-checkpoint", func(h *history) { h.cutAtStep(h.lineUp()[0], "/checkpoints/", 15, func() {}) }},
	{"cut-in-vote", func(h *history) {
		leader := h.leader()
		h.cutAtStep(h.except(leader)[0], "VOTE", 6, func() { h.isolate(leader) })
	}},
	{"cut-in-suffix-replacement", func(h *history) {
		leader := h.leader()
		h.isolate(leader) // it goes on appending entries that never commit
		h.awaitSuccessor(leader)
		h.cutAtStep(leader, "/raft/", 4, h.reconnect)
	}},
	{"cut-in-snapshot-transfer", func(h *history) {
		m := h.wipe(h.lineUp()[0])
		h.cutAtStep(m, "/incoming", 100, m.start)
	}},
	{"cut-in-snapshot-install", func(h *history) {
		m := h.wipe(h.lineUp()[0])
		h.cutAtStep(m, "/incoming/raft", 40, m.start)
	}},
}

// schedules are all that a history can begin with.
var schedules = slices.Concat(scripts, mixable, memberChanges)

// awaitSuccessor waits until another member leads, and has acknowledged writes.
func (h *history) awaitSuccessor(old *member) {
	h.await("a successor of "+old.String(), func() bool {
		return slices.ContainsFunc(h.except(old), func(m *member) bool {
			s, err := m.status(time.Second)
			return err == nil && s.Role == "leader"
		})
	})
	h.awaitPushes()
}

// deposedLeader wakes a leader that cannot know of its successor. It has no write pending, which
// would hold up its reads.
func deposedLeader(h *history) {
	leader := h.leader()
	for _, m := range h.members {
		m.admit(false)
	}
	h.sleep(400 * time.Millisecond) // for the requests that the clients have already sent
	h.await("the last writes to commit", func() bool {
		s, err := leader.status(time.Second)
		return err == nil && s.Commit == s.LastLogIndex
	})
	leader.pause(true)
	h.isolate(leader)
	for _, m := range h.except(leader) {
		m.admit(true)
	}
	h.awaitSuccessor(leader)
	h.sleep(500 * time.Millisecond) // reads that must see the new writes queue up at the old leader
	leader.pause(false)
	h.sleep(200 * time.Millisecond) // it gets only reads at first
	leader.admit(true)
}

// majorityOfLaggards leaves the latest writes only with one running member, whose power was cut.
func majorityOfLaggards(h *history) {
	leader := h.leader()
	others := h.except(leader)
	laggards, rebooted := others[:h.majority()-1], others[h.majority()-1]
	h.isolate(laggards...)
	h.awaitPushes()
	h.cutPower(rebooted)
	for _, m := range append([]*member{leader}, others[h.majority():]...) {
		m.pause(true)
	}
	h.reconnect()
	rebooted.start()
	h.awaitSuccessor(leader) // only after it has waited for the silent ones (CL23)
}

// damageThenElect gives a damaged member the chance to lead, and then needs its vote.
func damageThenElect(h *history, kind string) {
	leader := h.leader()
	m := h.except(leader)[0]
	m.damage(kind)
	// The wait may end in vain, because some damage could keep a running member from following.
	eventually(6*time.Second, func() bool {
		s, err := m.status(time.Second)
		return !m.Running() || err == nil && s.LeaderID != nil
	})
	h.transfer(m)
	leader.kill()
}

// cutAtStep cuts a member's power within some steps from the first one on a path, which trigger brings
// about, and starts it again.
func (h *history) cutAtStep(m *member, path string, within int, trigger func()) {
	m.checkAlive()
	m.mayExit, m.diskFailed = true, true
	h.expectDiskErrors()
	left, begun := h.rng.IntN(within), false
	off := m.disk.CutAfter(func(s *fusedisk.Step) bool {
		if begun = begun || strings.Contains(s.Path, path); begun {
			left--
		}
		return left < 0
	})
	trigger()
	select {
	case <-off:
		steps := m.disk.Trace()
		h.note("the last step of %s: %s", m, steps[len(steps)-1].Where())
		h.counts["power cuts at a chosen step"]++
	case <-time.After(6 * time.Second):
	}
	h.reboot(m)
}
