package api

import (
	"strings"

	"queend/api/internal/httpx"
)

// scopingOf says how a route keeps a token with a queues claim to its queues. A route with a
// :queue parameter needs no entry in scopedRoutes. Any other without one is refused to such a
// token, and fails a test.
func scopingOf(r route) httpx.Scoping {
	if scoping, ok := scopedRoutes[r.name()]; ok {
		return scoping
	}
	if strings.Contains(r.pattern+"/", "/:queue/") {
		return httpx.ByPath
	}
	return httpx.Undeclared
}

var scopedRoutes = map[string]httpx.Scoping{
	"GET /health":               httpx.NoQueues,
	"GET /status":               httpx.NoQueues,
	"GET /openapi.json":         httpx.NoQueues,
	"GET /api/v1/whoami":        httpx.NoQueues,
	"GET /metrics":              httpx.NoQueues,
	"GET /api/v1/raft/status":   httpx.NoQueues,
	"GET /api/v1/raft/members":  httpx.NoQueues,
	"GET /api/v1/raft/liveness": httpx.NoQueues,
	"GET /metrics/prometheus":   httpx.BrokerWide, // but public, so no token is read

	"POST /api/v1/lease/:leaseId/extend":    httpx.ByPath,
	"DELETE /api/v1/lease/:leaseId":         httpx.ByPath,
	"GET /api/v1/messages/:pid/:txn":        httpx.ByPath,
	"DELETE /api/v1/messages/:pid/:txn":     httpx.ByPath,
	"POST /api/v1/messages/:pid/:txn/retry": httpx.ByPath,
	"DELETE /api/v1/dlq/:id":                httpx.ByPath,

	"POST /api/v1/push":               httpx.ByHandler,
	"POST /api/v1/ack":                httpx.ByHandler,
	"POST /api/v1/ack/batch":          httpx.ByHandler,
	"POST /api/v1/transaction":        httpx.ByHandler,
	"POST /api/v1/configure":          httpx.ByHandler,
	"POST /api/v1/fetch":              httpx.ByHandler,
	"POST /api/v1/fetch/offsets":      httpx.ByHandler,
	"POST /api/v1/partitions/changed": httpx.ByHandler,
	"POST /api/v1/dlq/replay":         httpx.ByHandler,
	"POST /api/v1/dlq/:id/replay":     httpx.ByHandler,
	"POST /api/v1/traces":             httpx.ByHandler,
	"POST /internal/import":           httpx.ByHandler,

	"POST /api/v1/kv":                        httpx.ByHandler,
	"GET /api/v1/kv/:ns/*key":                httpx.ByHandler,
	"PUT /api/v1/kv/:ns/*key":                httpx.ByHandler,
	"DELETE /api/v1/kv/:ns/*key":             httpx.ByHandler,
	"POST /api/v1/resources/kv/list":         httpx.ByHandler,
	"POST /api/v1/locks":                     httpx.ByHandler,
	"POST /api/v1/timers":                    httpx.ByHandler,
	"POST /api/v1/consumer-groups/positions": httpx.ByHandler,
	"POST /streams/v1/queries":               httpx.ByHandler,
	"POST /streams/v1/state/get":             httpx.ByHandler,
	"POST /streams/v1/cycle":                 httpx.ByHandler,

	"GET /api/v1/resources/kv/namespaces":              httpx.Filtered,
	"GET /api/v1/resources/timers":                     httpx.Filtered,
	"GET /api/v1/resources/streams":                    httpx.Filtered,
	"GET /api/v1/pop":                                  httpx.Filtered,
	"GET /api/v1/resources/overview":                   httpx.Filtered,
	"GET /api/v1/resources/queues":                     httpx.Filtered,
	"GET /api/v1/resources/namespaces":                 httpx.Filtered,
	"GET /api/v1/resources/tasks":                      httpx.Filtered,
	"GET /api/v1/resources/partitions":                 httpx.Filtered,
	"GET /api/v1/messages":                             httpx.Filtered,
	"GET /api/v1/dlq":                                  httpx.Filtered,
	"DELETE /api/v1/dlq":                               httpx.Filtered,
	"GET /api/v1/consumer-groups":                      httpx.Filtered,
	"GET /api/v1/consumer-groups/lagging":              httpx.Filtered,
	"GET /api/v1/consumer-groups/:group":               httpx.Filtered,
	"DELETE /api/v1/consumer-groups/:group":            httpx.Filtered,
	"POST /api/v1/consumer-groups/:group/subscription": httpx.Filtered,
	"GET /api/v1/backlog":                              httpx.Filtered,
	"GET /api/v1/backlog/history":                      httpx.Filtered,
	"GET /api/v1/leases":                               httpx.Filtered,
	"GET /api/v1/workers":                              httpx.Filtered,
	"GET /api/v1/traces/names":                         httpx.Filtered,
	"GET /api/v1/traces/by-name/:name":                 httpx.Filtered,
	"GET /api/v1/traces/:pid/:txn":                     httpx.Filtered,
	"GET /api/v1/audit":                                httpx.Filtered,
	"GET /api/v1/status":                               httpx.Filtered,
	"GET /api/v1/status/queues":                        httpx.Filtered,
	"GET /api/v1/status/analytics":                     httpx.Filtered,
	"GET /api/v1/analytics/queue-lag":                  httpx.Filtered,
	"GET /api/v1/analytics/queue-ops":                  httpx.Filtered,
	"GET /api/v1/analytics/queue-parked-replicas":      httpx.Filtered,
	"GET /api/v1/analytics/retention":                  httpx.Filtered,
	"GET /api/v1/analytics/workload":                   httpx.Filtered,
	"GET /api/v1/analytics/partition-liveness":         httpx.Filtered,
	"GET /api/v1/analytics/dlq-signatures":             httpx.Filtered,
	"GET /api/v1/analytics/worker-metrics":             httpx.Filtered,

	"GET /api/v1/system/maintenance":       httpx.BrokerWide,
	"POST /api/v1/system/maintenance":      httpx.BrokerWide,
	"GET /api/v1/system/maintenance/pop":   httpx.BrokerWide,
	"POST /api/v1/system/maintenance/pop":  httpx.BrokerWide,
	"GET /api/v1/system/kv-timers":         httpx.BrokerWide,
	"POST /api/v1/system/kv-timers":        httpx.BrokerWide,
	"GET /api/v1/system/spool/failed":      httpx.BrokerWide,
	"DELETE /api/v1/system/spool/failed":   httpx.BrokerWide,
	"GET /api/v1/system/shared-state":      httpx.BrokerWide,
	"GET /api/v1/system/settings":          httpx.BrokerWide,
	"GET /api/v1/raft/digest":              httpx.BrokerWide,
	"POST /internal/backup":                httpx.BrokerWide,
	"GET /api/v1/status/buffers":           httpx.BrokerWide,
	"GET /api/v1/analytics/system-metrics": httpx.BrokerWide,
	"POST /api/v1/stats/refresh":           httpx.BrokerWide,

	"GET /api/v1/system/raft/membership":                httpx.BrokerWide,
	"POST /api/v1/system/raft/membership/learners":      httpx.BrokerWide,
	"POST /api/v1/system/raft/membership/promote":       httpx.BrokerWide,
	"PUT /api/v1/system/raft/membership/voters":         httpx.BrokerWide,
	"DELETE /api/v1/system/raft/membership/members/:id": httpx.BrokerWide,
	"POST /api/v1/system/raft/membership/transfer":      httpx.BrokerWide,
	"POST /api/v1/system/raft/membership/upgrade":       httpx.BrokerWide,
}
