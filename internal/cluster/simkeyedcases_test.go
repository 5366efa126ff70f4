package cluster

import (
	"testing"
	"time"

	"queend/internal/engine"
)

func TestScriptedPermitOutlastsAStepOfTheClockCL15(t *testing.T) {
	script(t, func(s *sim, first *simMember, _ []*simMember) {
		var p *simPermit
		s.do(func() { p = s.acquire(s.request, simMaxLease) })
		s.require(p != nil, "the lock is not free")
		s.passUnnoticed(first, 300*time.Second)
		next := s.depose(first).serving()
		s.require(s.now < p.until, "the election took longer than the permit")
		s.do(func() {
			for s.acquire(s.to(next), 1) == nil { // checkPermits finds it if that is too early
				s.sleep(100 * time.Millisecond)
			}
		})
	})
}

// Each leader is cut off when it has fired a slot, before or after the followers have that record.
func TestScriptedEachSlotFiresOnceAcrossFailoversT21(t *testing.T) {
	script(t, func(s *sim, leader *simMember, _ []*simMember) {
		var timer *simTimer
		s.do(func() {
			s.createTimedQueue()
			timer = s.schedule(true)
		})
		lags := []time.Duration{0, 3 * time.Millisecond, 50 * time.Millisecond}
		for _, lag := range lags {
			b := leader.serving()
			before := b.replica.Timers.Stats().Fired
			s.await(2*time.Minute, "a slot has fired", func() bool { return b.replica.Timers.Stats().Fired > before })
			s.runFor(lag)
			s.depose(leader)
			s.runFor(5 * time.Second)
			s.reconnect()
			leader = s.awaitAgreement()
		}
		s.do(func() {
			fired := len(s.firings()[timer.id])
			s.check(fired == len(lags), "T21: %d slots have sent %d messages", len(lags), fired)
		})
	})
}

// The leader is cut off when it has moved a body, before or after the followers have that record, or
// when it has removed the old copy.
func TestScriptedATimerOutlastsTheCompactionOfItsBody(t *testing.T) {
	for _, lag := range []time.Duration{0, 50 * time.Millisecond, 7 * time.Second} {
		t.Run(lag.String(), func(t *testing.T) {
			script(t, func(s *sim, leader *simMember, _ []*simMember) {
				s.do(s.createTimedQueue)
				s.do(s.scheduleBesideWaste)
				b := leader.serving()
				last := b.stream.Last()
				s.await(10*time.Second, "the body has moved", func() bool { return b.stream.Last() > last })
				s.runFor(lag)
				s.depose(leader)
				s.runFor(15 * time.Second)
				s.reconnect()
				s.awaitAgreement()
				s.do(s.auditTimers)
			})
		})
	}
}

func TestScriptedInstantsFollowTheMajorityAndSpansDoNotCL15(t *testing.T) {
	for name, elects := range map[string]bool{"within a term": false, "during an election": true} {
		for _, step := range []time.Duration{time.Hour, -time.Hour} {
			t.Run(name+" "+step.String(), func(t *testing.T) {
				script(t, func(s *sim, leader *simMember, followers []*simMember) {
					s.runFor(time.Second) // the followers learn the steady time
					s.putKey(20)
					ends := s.now + 20*time.Second
					if setClocks(followers, step); elects {
						leader = s.depose(leader)
					}
					s.runFor(3 * time.Second)
					s.require((s.wallOf(leader.serving())-step).Abs() < time.Second, "the cluster has not followed its majority")
					s.runFor(ends - s.now - time.Second)
					s.require(s.keyLives(), "the key has expired early")
					s.runFor(3 * time.Second)
					s.require(!s.keyLives(), "the key has outlived its time")
				})
			})
		}
	}
}

func TestScriptedOneWildClockOrASlowNetworkIsNoStepCL15(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		b := leader.serving()
		for _, step := range []time.Duration{time.Hour, -time.Hour} {
			leader.wallOffset = step
			s.runFor(3 * time.Second)
		}
		followers[0].kill() // the other two disagree
		s.runFor(3 * time.Second)
		followers[0].start()
		leader.wallOffset, s.network.latency = 0, 700*time.Millisecond
		s.runFor(10 * time.Second)
		s.require(b.replica.Clock().Status() == engine.ClockStatus{}, "the clock has stepped: %+v", b.replica.Clock().Status())
		s.network.latency = time.Millisecond
	})
}
