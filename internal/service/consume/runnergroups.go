package consume

import (
	"strings"

	"queend"
	"queend/internal/core/delivery"
	"queend/internal/core/state"
)

// runnerPrefix and the name of a stream query make up the group that its runners have by default.
const runnerPrefix = "streams."

// Reader says how the runners of a stream query read its source.
type Reader struct {
	Tenant queend.ID
	Queue  string
	Group  string // "" if it is unknown, so that it may be any named group
}

// RunnerGroups holds the Reader of each stream query (ST46). The state lock guards it.
type RunnerGroups struct {
	readers map[queend.ID]Reader // by query
	queries map[Reader]int
}

// Set replaces the Reader of a query.
func (r *RunnerGroups) Set(query queend.ID, reader Reader) {
	if r.readers == nil {
		r.readers, r.queries = map[queend.ID]Reader{}, map[Reader]int{}
	}
	r.queries[reader]++
	if old, held := r.readers[query]; held {
		r.queries[old]--
		if r.queries[old] == 0 {
			delete(r.queries, old)
		}
	}
	r.readers[query] = reader
}

// mayBeRunner reports whether a group may be that of a stream runner.
func (r *RunnerGroups) mayBeRunner(g *state.Group) bool {
	hasQuery := func(group string) bool { return r.queries[Reader{g.Queue.Tenant, g.Queue.Name, group}] > 0 }
	isKnown := strings.HasPrefix(g.Name, runnerPrefix) || hasQuery(g.Name) || delivery.Of(g).HasCycled
	isPossible := g.Name != state.QueueMode && hasQuery("")
	return isKnown || isPossible
}
