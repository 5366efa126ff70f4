package consume

import (
	"strings"

	"queend"
	"queend/internal/core/state"
)

// RunnerPrefix and the name of a stream query make up the group that its runners have by default.
const RunnerPrefix = "streams."

// AnyGroup stands for the group of a query while that is not known.
const AnyGroup = ""

// RunnerGroups knows as which groups the stream queries read their sources (ST46). The state lock guards it.
type RunnerGroups struct {
	byQuery map[queend.ID]Reader
	queries map[Reader]int // how many of byQuery have each reader
}

// Reader is a group of a queue.
type Reader struct {
	Tenant       queend.ID
	Queue, Group string
}

// Set notes the reader of a query, in place of its last one.
func (r *RunnerGroups) Set(query queend.ID, reader Reader) {
	if r.byQuery == nil {
		r.byQuery, r.queries = map[queend.ID]Reader{}, map[Reader]int{}
	}
	r.queries[reader]++
	if last, known := r.byQuery[query]; known {
		r.queries[last]--
		if r.queries[last] == 0 {
			delete(r.queries, last)
		}
	}
	r.byQuery[query] = reader
}

// mayInclude reports whether a group may be that of a runner.
func (r *RunnerGroups) mayInclude(g *state.Group) bool {
	has := func(group string) bool { return r.queries[Reader{g.Queue.Tenant, g.Queue.Name, group}] > 0 }
	return strings.HasPrefix(g.Name, RunnerPrefix) || has(g.Name) || g.Name != state.QueueMode && has(AnyGroup)
}
