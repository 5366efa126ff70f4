package inspect

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Passed counts the messages that a group has passed without a delivery, for one reason and since the broker started.
type Passed struct {
	Tenant       queend.ID
	Queue, Group string
	Messages     uint64
}

// Expiries counts the messages whose lifetime was over (FL46).
func (svc *Service) Expiries() []Passed {
	return svc.countPassed(func(g *state.Group) uint64 { return delivery.Of(g).Expired })
}

// FilteredOut counts the messages that did not match a filter (G7).
func (svc *Service) FilteredOut() []Passed {
	return svc.countPassed(func(g *state.Group) uint64 { return delivery.Of(g).Filtered })
}

// countPassed returns the counts above 0, for all tenants. Unlike gauges they need no walk over partitions, so they
// are always current.
func (svc *Service) countPassed(counter func(*state.Group) uint64) (all []Passed) {
	svc.engine.Locked(func() {
		pace := pacer{svc: svc, now: svc.engine.Now()}
		for _, q := range svc.state.Queues {
			for _, g := range q.Groups {
				if n := counter(g); n > 0 {
					all = append(all, Passed{q.Tenant, q.Name, g.Name, n})
				}
			}
			pace.step(1 + len(q.Groups))
		}
	})
	return all
}
