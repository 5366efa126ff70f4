package api

// route is a row of the route table; httpx.Route describes the patterns.
type route struct {
	method  string
	pattern string
	level   level
	handler func(r *request)
}

// servedDuringBoot lists the routes, besides the public ones, that work without a broker.
var servedDuringBoot = map[string]bool{"/status": true}

// fastPathRoutes are those that may be answered by express.
var fastPathRoutes = map[string]bool{
	"/api/v1/push": true, "/api/v1/ack": true, "/api/v1/ack/batch": true,
	"/api/v1/pop": true, "/api/v1/pop/queue/:queue": true, "/api/v1/pop/queue/:queue/partition/:partition": true,
}

// compile converts the rows of a route table for the router.
func compile(table []route) (routes []compiled) {
	for _, r := range table {
		routes = append(routes, compiled{method: r.method, pattern: r.pattern, level: r.level, handler: r.handler, fastPath: fastPathRoutes[r.pattern]})
	}
	return routes
}

// routes is the route index (docs/api.md).
func routes() []route {
	table := []route{
		{"POST", "/api/v1/push", writeOnly, push},
		{"GET", "/api/v1/pop/queue/:queue", readWrite, popQueue},
		{"GET", "/api/v1/pop/queue/:queue/partition/:partition", readWrite, popPartition},
		{"GET", "/api/v1/pop", readWrite, popDiscover},
		{"POST", "/api/v1/ack", readWrite, ack},
		{"POST", "/api/v1/ack/batch", readWrite, ackBatch},
		{"POST", "/api/v1/lease/:leaseId/extend", readWrite, extendLease},
		{"DELETE", "/api/v1/lease/:leaseId", readWrite, releaseLease},
		{"POST", "/api/v1/transaction", readWrite, transaction},
		{"POST", "/api/v1/configure", readWrite, configure},
		{"GET", "/health", public, health},
		{"GET", "/metrics", public, metricsJSON},
		{"GET", "/metrics/prometheus", public, metricsText},
		{"GET", "/openapi.json", public, serveOpenAPI},
	}
	for _, more := range [][]route{resourceRoutes, messageRoutes, groupRoutes, readRoutes, traceRoutes, systemRoutes, statusRoutes} {
		table = append(table, more...)
	}
	return table
}

var resourceRoutes = []route{
	{"GET", "/api/v1/resources/overview", readOnly, overview},
	{"GET", "/api/v1/resources/queues", readOnly, listQueues},
	{"GET", "/api/v1/resources/namespaces", readOnly, listNamespaces},
	{"GET", "/api/v1/resources/tasks", readOnly, listTasks},
	{"GET", "/api/v1/resources/partitions", readOnly, busyPartitions},
	{"GET", "/api/v1/resources/queues/:queue", readOnly, queueDetail},
	{"GET", "/api/v1/resources/queues/:queue/depth", readOnly, queueDepth},
	{"DELETE", "/api/v1/resources/queues/:queue", adminOnly, deleteQueue},
}

var messageRoutes = []route{
	{"GET", "/api/v1/messages", readOnly, listMessages},
	{"GET", "/api/v1/messages/:pid/:txn", readOnly, getMessage},
	{"DELETE", "/api/v1/messages/:pid/:txn", readWrite, deleteMessage},
	{"POST", "/api/v1/messages/:pid/:txn/retry", readWrite, retryMessage},
	{"GET", "/api/v1/dlq", readOnly, listDeadLetters},
	{"DELETE", "/api/v1/dlq", readWrite, purgeDeadLetters},
	{"DELETE", "/api/v1/dlq/:id", readWrite, deleteDeadLetter},
	{"POST", "/api/v1/dlq/replay", readWrite, replayDeadLetters},
	{"POST", "/api/v1/dlq/:id/replay", readWrite, replayDeadLetter},
}

var groupRoutes = []route{
	{"GET", "/api/v1/consumer-groups", readOnly, listGroups},
	{"GET", "/api/v1/consumer-groups/lagging", readOnly, listLagging},
	{"GET", "/api/v1/consumer-groups/:group", readOnly, getGroup},
	{"POST", "/api/v1/consumer-groups/:group/subscription", readWrite, setSubscription},
	{"POST", "/api/v1/consumer-groups/:group/queues/:queue/seek", readWrite, seekQueue},
	{"POST", "/api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek", readWrite, seekPartition},
	{"DELETE", "/api/v1/consumer-groups/:group", adminOnly, deleteGroup},
	{"DELETE", "/api/v1/consumer-groups/:group/queues/:queue", adminOnly, deleteGroupOnQueue},
}

// readRoutes are the reads by offset.
var readRoutes = []route{
	{"POST", "/api/v1/fetch", readOnly, fetch},
	{"POST", "/api/v1/fetch/offsets", readOnly, fetchOffsets},
	{"POST", "/api/v1/partitions/changed", readOnly, partitionsChanged},
}

var traceRoutes = []route{
	{"POST", "/api/v1/traces", readWrite, recordTrace},
	{"GET", "/api/v1/traces/names", readOnly, traceNames},
	{"GET", "/api/v1/traces/by-name/:name", readOnly, tracesByName},
	{"GET", "/api/v1/traces/:pid/:txn", readOnly, listTraces},
}

var systemRoutes = []route{
	{"GET", "/api/v1/system/maintenance", adminOnly, getMaintenance},
	{"POST", "/api/v1/system/maintenance", adminOnly, setMaintenance},
	{"GET", "/api/v1/system/maintenance/pop", adminOnly, getPopMaintenance},
	{"POST", "/api/v1/system/maintenance/pop", adminOnly, setPopMaintenance},
	{"GET", "/api/v1/system/shared-state", adminOnly, sharedState},
	{"POST", "/internal/backup", adminOnly, takeBackup},
	{"POST", "/internal/import", adminOnly, importState},
}

var statusRoutes = []route{
	{"GET", "/status", readOnly, liveness},
	{"GET", "/api/v1/status", readOnly, statusOverview},
	{"GET", "/api/v1/status/queues", readOnly, statusQueues},
	{"GET", "/api/v1/status/queues/:queue", readOnly, queueStatus},
	{"GET", "/api/v1/status/analytics", readOnly, statusAnalytics},
	{"GET", "/api/v1/status/buffers", readOnly, statusBuffers},
	{"GET", "/api/v1/analytics/queue-lag", readOnly, queueLag},
	{"GET", "/api/v1/analytics/queue-ops", readOnly, queueOperations},
	{"GET", "/api/v1/analytics/queue-parked-replicas", readOnly, parkedReplicas},
	{"GET", "/api/v1/analytics/retention", readOnly, retention},
	{"GET", "/api/v1/analytics/workload", readOnly, workload},
	{"GET", "/api/v1/analytics/partition-liveness", readOnly, partitionLiveness},
	{"GET", "/api/v1/analytics/dlq-signatures", readOnly, deadLetterSignatures},
	{"GET", "/api/v1/analytics/system-metrics", readOnly, systemMetrics},
	{"GET", "/api/v1/analytics/worker-metrics", readOnly, workerMetrics},
	{"POST", "/api/v1/stats/refresh", adminOnly, refreshStats},
}
