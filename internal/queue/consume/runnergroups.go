package consume

import (
	"strings"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// runnerPrefix and the name of a stream query make up the group that its runners have by default.
const runnerPrefix = "streams."

// Source is the queue that a stream query reads.
type Source struct {
	Tenant       queend.ID
	Queue        string
	HasNewRunner bool // the query has been registered since its last ack
}

// Sources holds the Source of each stream query. The state lock guards it.
type Sources struct {
	byQuery map[queend.ID]Source
	queries map[Source]int
}

// Set replaces the Source of a query.
func (s *Sources) Set(query queend.ID, source Source) {
	if s.byQuery == nil {
		s.byQuery, s.queries = map[queend.ID]Source{}, map[Source]int{}
	}
	s.queries[source]++
	if old, held := s.byQuery[query]; held {
		s.queries[old]--
		if s.queries[old] == 0 {
			delete(s.queries, old)
		}
	}
	s.byQuery[query] = source
}

// RecallCycle notes that a cycle has acked in a group before the broker started. The caller holds the lock.
func (svc *Service) RecallCycle(tenant queend.ID, queue, group string) {
	if q := svc.state.Queue(tenant, queue); q != nil && q.Groups[group] != nil {
		delivery.Of(q.Groups[group]).HasCycled = true
	}
}

// mayBeRunner reports whether a group may be that of a stream runner. Only its acks tell, because a registration names
// no group: a runner acks in cycles alone (ST46).
func (s *Sources) mayBeRunner(g *state.Group) bool {
	seen := delivery.Of(g)
	if strings.HasPrefix(g.Name, runnerPrefix) || seen.HasCycled {
		return true
	}
	if g.Name == state.QueueMode || len(s.queries) == 0 {
		return false
	}
	source := Source{Tenant: g.Queue.Tenant, Queue: g.Queue.Name}
	isUnproven := !seen.HasAcked && s.queries[source] > 0
	source.HasNewRunner = true
	return isUnproven || s.queries[source] > 0
}
