package api

import (
	"strings"

	"queend/api/internal/admin"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/api/internal/kv"
	"queend/api/internal/reports"
	"queend/api/internal/streams"
	"queend/api/internal/timers"
)

// route is a row of the route table; httpx.Route describes the patterns.
type route struct {
	method  string
	pattern string
	level   httpx.Level
	handler func(r *httpx.Request)
}

func (r route) name() string { return r.method + " " + r.pattern }

// servedDuringBoot lists the routes, besides the public ones, that work without a broker.
var servedDuringBoot = map[string]bool{"/status": true, "/api/v1/whoami": true}

// fastPathRoutes lists the routes that an event loop may serve.
var fastPathRoutes = map[string]bool{
	"/api/v1/push": true, "/api/v1/ack": true, "/api/v1/ack/batch": true,
	"/api/v1/pop": true, "/api/v1/pop/queue/:queue": true, "/api/v1/pop/queue/:queue/partition/:partition": true,
	"/api/v1/kv": true, "/api/v1/kv/:ns/*key": true,
}

// familyOf returns the shape of a route's error responses.
func familyOf(r route) httpx.Family {
	switch first, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(r.pattern, "/api/v1/"), "resources/"), "/"); first {
	case "kv", "locks":
		return httpx.FamilyKV
	case "timers":
		return httpx.FamilyTimers
	}
	return ""
}

// compile converts the rows of a route table for the router.
func compile(table []route) (routes []httpx.Route) {
	names := vocabularies()
	for _, r := range table {
		routes = append(routes, httpx.Route{
			Method: r.method, Pattern: r.pattern, Level: r.level, Handler: r.handler,
			FastPath: fastPathRoutes[r.pattern], Audit: auditedRoutes[r.name()], Scoping: scopingOf(r), Family: familyOf(r),
			Local: isLocal(r), Awaits: awaitingRoutes[r.pattern], Steers: steers(r), Traits: traitsOf(r),
			Vocabulary: names[r.method+" "+templateOf(r.pattern)],
		})
	}
	return routes
}

// routes returns the route table. docs/reference/api.md describes each route.
func routes() []route {
	table := []route{
		{"POST", "/api/v1/push", httpx.WriteOnly, data.Push},
		{"GET", "/api/v1/pop/queue/:queue", httpx.ReadWrite, data.PopQueue},
		{"GET", "/api/v1/pop/queue/:queue/partition/:partition", httpx.ReadWrite, data.PopPartition},
		{"GET", "/api/v1/pop", httpx.ReadWrite, data.PopDiscover},
		{"POST", "/api/v1/ack", httpx.ReadWrite, data.Ack},
		{"POST", "/api/v1/ack/batch", httpx.ReadWrite, data.AckBatch},
		{"POST", "/api/v1/lease/:leaseId/extend", httpx.ReadWrite, data.ExtendLease},
		{"DELETE", "/api/v1/lease/:leaseId", httpx.ReadWrite, data.ReleaseLease},
		{"POST", "/api/v1/transaction", httpx.ReadWrite, data.Transaction},
		{"POST", "/api/v1/configure", httpx.ReadWrite, admin.Configure},
		{"GET", "/health", httpx.Public, reports.Health},
		{"GET", "/metrics", httpx.Public, reports.MetricsJSON},
		{"GET", "/metrics/prometheus", httpx.Public, reports.MetricsText},
		{"GET", "/openapi.json", httpx.Public, serveOpenAPI},
	}
	for _, more := range [][]route{
		resourceRoutes, messageRoutes, groupRoutes, readRoutes, kvRoutes, timerRoutes, streamRoutes, traceRoutes,
		systemRoutes, raftRoutes, statusRoutes,
	} {
		table = append(table, more...)
	}
	return table
}

var resourceRoutes = []route{
	{"GET", "/api/v1/resources/overview", httpx.ReadOnly, admin.Overview},
	{"GET", "/api/v1/resources/queues", httpx.ReadOnly, admin.ListQueues},
	{"GET", "/api/v1/resources/namespaces", httpx.ReadOnly, admin.ListNamespaces},
	{"GET", "/api/v1/resources/tasks", httpx.ReadOnly, admin.ListTasks},
	{"GET", "/api/v1/resources/partitions", httpx.ReadOnly, admin.BusyPartitions},
	{"GET", "/api/v1/resources/queues/:queue", httpx.ReadOnly, admin.QueueDetail},
	{"GET", "/api/v1/resources/queues/:queue/depth", httpx.ReadOnly, admin.QueueDepth},
	{"GET", "/api/v1/resources/queues/:queue/partitions", httpx.ReadOnly, reports.QueuePartitions},
	{"POST", "/api/v1/resources/queues/:queue/purge", httpx.AdminOnly, admin.PurgeQueue},
	{"DELETE", "/api/v1/resources/queues/:queue", httpx.AdminOnly, admin.DeleteQueue},
}

var messageRoutes = []route{
	{"GET", "/api/v1/messages", httpx.ReadOnly, admin.ListMessages},
	{"GET", "/api/v1/messages/:pid/:txn", httpx.ReadOnly, admin.GetMessage},
	{"DELETE", "/api/v1/messages/:pid/:txn", httpx.ReadWrite, admin.DeleteMessage},
	{"POST", "/api/v1/messages/:pid/:txn/retry", httpx.ReadWrite, admin.RetryMessage},
	{"GET", "/api/v1/dlq", httpx.ReadOnly, admin.ListDeadLetters},
	{"DELETE", "/api/v1/dlq", httpx.ReadWrite, admin.PurgeDeadLetters},
	{"DELETE", "/api/v1/dlq/:id", httpx.ReadWrite, admin.DeleteDeadLetter},
	{"POST", "/api/v1/dlq/replay", httpx.ReadWrite, admin.ReplayDeadLetters},
	{"POST", "/api/v1/dlq/:id/replay", httpx.ReadWrite, admin.ReplayDeadLetter},
}

var groupRoutes = []route{
	{"GET", "/api/v1/consumer-groups", httpx.ReadOnly, admin.ListGroups},
	{"GET", "/api/v1/consumer-groups/lagging", httpx.ReadOnly, admin.ListLagging},
	{"POST", "/api/v1/consumer-groups/positions", httpx.ReadOnly, data.Positions},
	{"GET", "/api/v1/consumer-groups/:group", httpx.ReadOnly, admin.GetGroup},
	{"GET", "/api/v1/consumer-groups/:group/queues/:queue/partitions", httpx.ReadOnly, reports.GroupPartitions},
	{"GET", "/api/v1/consumer-groups/:group/queues/:queue/diagnosis", httpx.ReadOnly, reports.Diagnosis},
	{"GET", "/api/v1/leases", httpx.ReadOnly, reports.ListLeases},
	{"GET", "/api/v1/workers", httpx.ReadOnly, reports.ListWorkers},
	{"GET", "/api/v1/backlog", httpx.ReadOnly, reports.Backlog},
	{"GET", "/api/v1/backlog/history", httpx.ReadOnly, reports.BacklogHistory},
	{"POST", "/api/v1/consumer-groups/:group/subscription", httpx.ReadWrite, admin.SetSubscription},
	{"POST", "/api/v1/consumer-groups/:group/queues/:queue/seek", httpx.ReadWrite, admin.SeekQueue},
	{"POST", "/api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek", httpx.ReadWrite, admin.SeekPartition},
	{"POST", "/api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/skip", httpx.ReadWrite, admin.SkipMessage},
	{"POST", "/api/v1/consumer-groups/:group/queues/:queue/pause", httpx.ReadWrite, admin.PauseGroup},
	{"POST", "/api/v1/consumer-groups/:group/queues/:queue/resume", httpx.ReadWrite, admin.ResumeGroup},
	{"DELETE", "/api/v1/consumer-groups/:group", httpx.AdminOnly, admin.DeleteGroup},
	{"DELETE", "/api/v1/consumer-groups/:group/queues/:queue", httpx.AdminOnly, admin.DeleteGroupOnQueue},
}

// readRoutes read messages by offset, without a consumer group.
var readRoutes = []route{
	{"POST", "/api/v1/fetch", httpx.ReadOnly, data.Fetch},
	{"POST", "/api/v1/fetch/offsets", httpx.ReadOnly, data.FetchOffsets},
	{"POST", "/api/v1/partitions/changed", httpx.ReadOnly, data.PartitionsChanged},
}

var kvRoutes = []route{
	{"POST", "/api/v1/kv", httpx.ReadWrite, kv.Batch},
	{"GET", "/api/v1/kv/:ns/*key", httpx.ReadOnly, kv.Get},
	{"PUT", "/api/v1/kv/:ns/*key", httpx.ReadWrite, kv.Put},
	{"DELETE", "/api/v1/kv/:ns/*key", httpx.ReadWrite, kv.Delete},
	{"GET", "/api/v1/resources/kv/namespaces", httpx.ReadOnly, kv.Namespaces},
	{"POST", "/api/v1/resources/kv/list", httpx.ReadOnly, kv.List},
	{"POST", "/api/v1/locks", httpx.ReadWrite, kv.Locks},
}

var timerRoutes = []route{
	{"POST", "/api/v1/timers", httpx.WriteOnly, timers.Batch},
	{"DELETE", "/api/v1/timers/:queue/*timerKey", httpx.ReadWrite, timers.Cancel},
	{"GET", "/api/v1/timers/:queue/*timerKey", httpx.ReadOnly, timers.Peek},
	{"GET", "/api/v1/timers/:queue", httpx.ReadOnly, timers.List},
	{"GET", "/api/v1/resources/timers", httpx.ReadOnly, timers.Queues},
	{"GET", "/api/v1/resources/timers/:queue", httpx.ReadOnly, timers.Search},
	{"POST", "/api/v1/resources/timers/:queue/cancel", httpx.AdminOnly, timers.CancelMany},
	{"POST", "/api/v1/resources/timers/:queue/fire", httpx.ReadWrite, timers.Fire},
}

var streamRoutes = []route{
	{"POST", "/streams/v1/queries", httpx.ReadWrite, streams.Register},
	{"POST", "/streams/v1/state/get", httpx.ReadOnly, streams.State},
	{"POST", "/streams/v1/cycle", httpx.ReadWrite, streams.Cycle},
	{"GET", "/api/v1/resources/streams", httpx.ReadOnly, streams.List},
}

var traceRoutes = []route{
	{"POST", "/api/v1/traces", httpx.ReadWrite, admin.RecordTrace},
	{"GET", "/api/v1/traces/names", httpx.ReadOnly, admin.TraceNames},
	{"GET", "/api/v1/traces/by-name/:name", httpx.ReadOnly, admin.TracesByName},
	{"GET", "/api/v1/traces/:pid/:txn", httpx.ReadOnly, admin.ListTraces},
}

var systemRoutes = []route{
	{"GET", "/api/v1/whoami", httpx.AnyToken, admin.WhoAmI},
	{"GET", "/api/v1/audit", httpx.ReadOnly, admin.ListAudit},
	{"GET", "/api/v1/system/maintenance", httpx.AdminOnly, admin.GetMaintenance},
	{"POST", "/api/v1/system/maintenance", httpx.AdminOnly, admin.SetMaintenance},
	{"GET", "/api/v1/system/maintenance/pop", httpx.AdminOnly, admin.GetPopMaintenance},
	{"POST", "/api/v1/system/maintenance/pop", httpx.AdminOnly, admin.SetPopMaintenance},
	{"GET", "/api/v1/system/spool/failed", httpx.AdminOnly, admin.ListSetAside},
	{"DELETE", "/api/v1/system/spool/failed", httpx.AdminOnly, admin.ClearSetAside},
	{"GET", "/api/v1/system/kv-timers", httpx.AdminOnly, kv.GetSwitches},
	{"POST", "/api/v1/system/kv-timers", httpx.AdminOnly, kv.SetSwitches},
	{"GET", "/api/v1/system/shared-state", httpx.AdminOnly, admin.SharedState},
	{"GET", "/api/v1/system/settings", httpx.AdminOnly, admin.ListSettings},
	{"POST", "/internal/backup", httpx.AdminOnly, admin.TakeBackup},
	{"POST", "/internal/import", httpx.AdminOnly, admin.ImportState},
}

var raftRoutes = []route{
	{"GET", "/api/v1/raft/status", httpx.ReadOnly, reports.RaftStatus},
	{"GET", "/api/v1/raft/members", httpx.ReadOnly, reports.RaftMembers},
	{"GET", "/api/v1/raft/liveness", httpx.ReadOnly, reports.RaftLiveness},
	{"GET", "/api/v1/raft/digest", httpx.AdminOnly, reports.RaftDigest},
	{"GET", "/api/v1/system/raft/membership", httpx.AdminOnly, admin.GetMembership},
	{"POST", "/api/v1/system/raft/membership/learners", httpx.AdminOnly, admin.AddLearner},
	{"POST", "/api/v1/system/raft/membership/promote", httpx.AdminOnly, admin.PromoteLearners},
	{"PUT", "/api/v1/system/raft/membership/voters", httpx.AdminOnly, admin.SetVoters},
	{"DELETE", "/api/v1/system/raft/membership/members/:id", httpx.AdminOnly, admin.RemoveMember},
	{"POST", "/api/v1/system/raft/membership/transfer", httpx.AdminOnly, admin.TransferLead},
	{"POST", "/api/v1/system/raft/membership/upgrade", httpx.AdminOnly, admin.UpgradeCluster},
}

var statusRoutes = []route{
	{"GET", "/status", httpx.ReadOnly, reports.Liveness},
	{"GET", "/api/v1/status", httpx.ReadOnly, reports.StatusOverview},
	{"GET", "/api/v1/status/queues", httpx.ReadOnly, reports.StatusQueues},
	{"GET", "/api/v1/status/queues/:queue", httpx.ReadOnly, reports.QueueStatus},
	{"GET", "/api/v1/status/analytics", httpx.ReadOnly, reports.StatusAnalytics},
	{"GET", "/api/v1/status/buffers", httpx.ReadOnly, reports.StatusBuffers},
	{"GET", "/api/v1/analytics/queue-lag", httpx.ReadOnly, reports.QueueLag},
	{"GET", "/api/v1/analytics/queue-ops", httpx.ReadOnly, reports.QueueOperations},
	{"GET", "/api/v1/analytics/queue-parked-replicas", httpx.ReadOnly, reports.ParkedReplicas},
	{"GET", "/api/v1/analytics/retention", httpx.ReadOnly, reports.Retention},
	{"GET", "/api/v1/analytics/workload", httpx.ReadOnly, reports.Workload},
	{"GET", "/api/v1/analytics/partition-liveness", httpx.ReadOnly, reports.PartitionLiveness},
	{"GET", "/api/v1/analytics/dlq-signatures", httpx.ReadOnly, reports.DeadLetterSignatures},
	{"GET", "/api/v1/analytics/system-metrics", httpx.ReadOnly, reports.SystemMetrics},
	{"GET", "/api/v1/analytics/worker-metrics", httpx.ReadOnly, reports.WorkerMetrics},
	{"POST", "/api/v1/stats/refresh", httpx.AdminOnly, reports.RefreshStats},
}
