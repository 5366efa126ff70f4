package cluster

import (
	"context"
	"slices"
	"time"

	"queend/internal/kv"
	"queend/internal/state"
)

// setClocks makes the wall clocks of some members wrong by an offset.
func setClocks(members []*simMember, offset time.Duration) {
	for _, m := range members {
		m.wallOffset = offset
	}
}

// passUnnoticed cuts a leader off, and makes the next one believe that a long time has passed since. A
// member that has just started cannot tell that from a step of the clocks.
func (s *sim) passUnnoticed(leader *simMember, d time.Duration) {
	s.isolate(leader)
	s.runFor(20 * time.Millisecond) // its last reports arrive
	setClocks(s.members, d)
	s.forgetSteadyTime()
}

func (s *sim) forgetSteadyTime() {
	for _, m := range s.members {
		c := m.process.core
		c.do(func() { c.clock.steadyLead = nil })
	}
}

// wallOf returns the wall time of a broker minus the true time.
func (s *sim) wallOf(b *simBroker) time.Duration {
	clock := b.replica.Clock()
	return time.Duration(clock.Wall(clock.Now())-simEpoch)*time.Microsecond - s.now
}

// auditClock checks that a cluster without faults has come to a time that the majority supports (CL15).
func (s *sim) auditClock() {
	const tolerance = time.Second
	s.sleep(3 * time.Second)
	s.mustRequest("read the clock", func(ctx context.Context, b *simBroker) error {
		var offsets []time.Duration
		for _, m := range s.members {
			if m.process != nil && slices.Contains(m.process.core.members.voters(), m.id) {
				offsets = append(offsets, m.wallOffset)
			}
		}
		slices.Sort(offsets)
		got, least, most := s.wallOf(b), offsets[(len(offsets)-1)/2], offsets[len(offsets)/2]
		s.check(least-tolerance <= got && got <= most+tolerance, "CL15: the cluster is %v ahead, and its members %v", got, offsets)
		if b.replica.Clock().Status().LastStepAt != 0 {
			s.reach("steps of the cluster's clock")
		}
		return b.replica.Confirm(ctx)
	})
}

// keyLives reports whether the key that putKey has written exists.
func (s *sim) keyLives() (lives bool) {
	s.do(func() {
		s.mustRequest("get", func(ctx context.Context, b *simBroker) error {
			got, err := b.replica.KV.Run(ctx, state.DefaultTenant, []kv.Op{{Kind: kv.Get, Namespace: "app", Key: "k"}})
			lives = err == nil && got.Results[0].OK
			return err
		})
	})
	return lives
}

func (s *sim) putKey(ttlSeconds int64) {
	s.do(func() {
		s.mustRequest("put", func(ctx context.Context, b *simBroker) error {
			op := kv.Op{Kind: kv.Put, Namespace: "app", Key: "k", Value: "1", TTLSeconds: ttlSeconds}
			_, err := b.replica.KV.Run(ctx, state.DefaultTenant, []kv.Op{op})
			return err
		})
	})
}
