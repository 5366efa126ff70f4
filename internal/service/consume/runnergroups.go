package consume

import (
	"strings"

	"queend"
	"queend/internal/core/delivery"
	"queend/internal/core/state"
)

// RunnerPrefix and the name of a stream query make up the group that its runners have by default.
const RunnerPrefix = "streams."

// UnknownGroups holds the stream queries that may read their source as any group (ST46). The state lock guards it.
type UnknownGroups struct {
	sources map[queend.ID]source // by query
	queries map[source]int
}

type source struct {
	tenant queend.ID
	queue  string
}

// Add notes a query that it does not hold yet.
func (u *UnknownGroups) Add(query, tenant queend.ID, queue string) {
	if u.sources == nil {
		u.sources, u.queries = map[queend.ID]source{}, map[source]int{}
	}
	u.sources[query] = source{tenant, queue}
	u.queries[source{tenant, queue}]++
}

// Remove forgets a query, if it holds it.
func (u *UnknownGroups) Remove(query queend.ID) {
	from, held := u.sources[query]
	if !held {
		return
	}
	delete(u.sources, query)
	u.queries[from]--
	if u.queries[from] == 0 {
		delete(u.queries, from)
	}
}

// mayBeRunner reports whether a group may be that of a stream runner.
func (svc *Service) mayBeRunner(g *state.Group) bool {
	isKnown := strings.HasPrefix(g.Name, RunnerPrefix) || delivery.Of(g).HasCycled
	isPossible := g.Name != state.QueueMode && svc.Unknown.queries[source{g.Queue.Tenant, g.Queue.Name}] > 0
	return isKnown || isPossible
}
