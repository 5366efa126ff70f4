package cluster

import (
	"testing"
	"time"
)

func TestScriptedPermitOutlastsAStepOfTheClockCL15(t *testing.T) {
	script(t, func(s *sim, first *simMember, _ []*simMember) {
		var p *simPermit
		s.do(func() { p = s.acquire(s.request, simMaxLease) })
		s.require(p != nil, "the lock is not free")
		for _, m := range s.members {
			m.wallOffset = 300 * time.Second
		}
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
			before := b.replica.TimerStats().Fired
			s.await(2*time.Minute, "a slot has fired", func() bool { return b.replica.TimerStats().Fired > before })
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
