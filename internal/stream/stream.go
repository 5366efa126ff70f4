// Package stream keeps the queries and the state of stream processors (docs/rules/stream-rules.md).
//
// Both are rows of the key-value store, in namespaces that clients cannot name:
//
//	namespace            key                  value
//	\0queries            query id             the Query
//	\0query-names        query name           its id
//	\0state/GENERATION   partition id, key    the client's
//	\0state/GENERATION   "~", partition id    none; see orphans.go
//	\0discarded          tenant, generation   none
//
// A reset gives its query a new generation, which discards any number of rows in one small record.
// The old generation is listed under the default tenant until Sweep has deleted its rows.
package stream

import (
	"errors"
	"strconv"
	"sync/atomic"

	"queend"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// The namespaces of the package comment.
const (
	querySpace     = "\x00queries"
	nameSpace      = "\x00query-names"
	stateSpace     = state.StreamSpace
	discardedSpace = "\x00discarded"
)

// ErrScope refuses a caller whose scope lacks the source or the sink of a query.
var ErrScope = errors.New("broker: the query uses a queue outside the caller's scope")

// Service serves stream processors. It is safe for concurrent use.
type Service struct {
	engine   *engine.Engine
	state    *state.State
	rows     *kv.Service
	consumer *consume.Service

	reads   readLog
	orphans orphanWalk

	committed, refused, skipped atomic.Uint64 // see Stats
}

// New returns a Service. Call Start before it serves requests.
func New(e *engine.Engine, rows *kv.Service, consumer *consume.Service) *Service {
	return &Service{
		engine: e, state: e.State, rows: rows, consumer: consumer, reads: readLog{current: map[source]reads{}},
	}
}

// Start notes that all records so far are of an earlier broker, which may have served reads, left
// rows of deleted partitions behind, and registered queries.
func (svc *Service) Start() {
	svc.engine.Locked(func() {
		svc.reads.startedAt, svc.reads.lastForeign = svc.engine.Now(), svc.state.LastTimestamp
		svc.orphans.wanted = true
		svc.announceSources()
	})
}

// Stats count the cycles of all tenants since the process started.
type Stats struct {
	Committed uint64
	Refused   uint64 // answered with success:false
	Skipped   uint64 // reported as successful but not applied, to avoid duplicate output (ST45, ST57)
}

func (svc *Service) Stats() Stats {
	return Stats{svc.committed.Load(), svc.refused.Load(), svc.skipped.Load()}
}

// Address names the state of one query on one source partition, by the ids as they were sent.
type Address struct{ Query, Partition string }

// generationKey is the prefix of all rows of a generation.
func generationKey(tenant queend.ID, generation int64) state.Key {
	return state.Key{Tenant: tenant, Space: stateSpace + strconv.FormatInt(generation, 36)}
}

// partitionKey is the prefix of the rows of one partition.
func partitionKey(tenant queend.ID, generation int64, partition queend.ID) state.Key {
	k := generationKey(tenant, generation)
	k.Name = partition.String()
	return k
}

// within returns the key of a client's row below a partitionKey.
func within(partition state.Key, key string) state.Key {
	partition.Name += key
	return partition
}
