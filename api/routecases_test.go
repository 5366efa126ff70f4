package api

import (
	"queend/api/internal/admin"
	"queend/api/internal/kv"
	"queend/api/internal/reports"
	"queend/api/internal/streams"
	"queend/api/internal/timers"
)

// routeCase says who may call a route and what the route must do for them. It repeats the route's declaration on
// purpose, so that a mistake in either fails a test. It also has what only openapi.json needs.
type routeCase struct {
	level string // one of the levels in mayReach

	// scope is what the route must do for a token that is limited to some queues. The request is the route's
	// pattern with the names and ids of a team, and query and body. Where a body has several items, one of the
	// caller's own comes first.
	scope       scopeRule
	query, body string

	unaudited string // why a route that could change something makes no administrative change
	doc       operation
}

type scopeRule uint8

const (
	_            scopeRule = iota
	refusesOther           // 403 for another team's queue, but not for one's own
	hidesOther             // the response is the same whether or not another team exists
	sparesOther            // it succeeds, and changes nothing of another team
	refusesAll
	allowsAll
)

const (
	ackOfTeam  = `"transactionId":"leased","partitionId":":pid","leaseId":":leaseId","consumerGroup":"g"`
	pushOfMine = `{"queue":"mine.q","payload":1}`
)

var routeCases = map[string]routeCase{
	"POST /api/v1/push": {
		level: "WO", scope: refusesOther, body: `{"items":[` + pushOfMine + `,{"queue":":queue","payload":1}]}`,
		unaudited: "traffic", doc: operation{id: "push", body: pushBody{}, ok: []pushResult{}, status: 201},
	},
	"GET /api/v1/pop/queue/:queue": {
		level: "RW", scope: refusesOther, unaudited: "traffic",
		doc: operation{id: "popQueue", ok: popAnswer{}, also: map[int]any{204: nil}, failed: popRefusal{}},
	},
	"GET /api/v1/pop/queue/:queue/partition/:partition": {
		level: "RW", scope: refusesOther, unaudited: "traffic",
		doc: operation{id: "popPartition", ok: popAnswer{}, also: map[int]any{204: nil}, failed: popRefusal{}},
	},
	"GET /api/v1/pop": {
		level: "RW", scope: sparesOther, query: "namespace=shared&consumerGroup=new&subscriptionMode=all&partitions=64",
		unaudited: "traffic",
		doc:       operation{id: "popDiscover", ok: popAnswer{}, also: map[int]any{204: nil}, failed: popRefusal{}},
	},
	"POST /api/v1/ack": {
		level: "RW", scope: refusesOther, body: `{` + ackOfTeam + `}`, unaudited: "traffic",
		doc: operation{id: "ack", body: ackBody{}, ok: []ackAnswer{}},
	},
	"POST /api/v1/ack/batch": {
		level: "RW", scope: refusesOther, body: `{"consumerGroup":"g","acknowledgments":[{},{` + ackOfTeam + `}]}`,
		unaudited: "traffic", doc: operation{id: "ackBatch", body: ackBatchBody{}, ok: []ackAnswer{}},
	},
	"POST /api/v1/lease/:leaseId/extend": {
		level: "RW", scope: refusesOther, unaudited: "traffic",
		doc: operation{id: "extendLease", body: extendBody{}, loose: true, ok: extendAnswer{}},
	},
	"DELETE /api/v1/lease/:leaseId": {
		level: "RW", scope: refusesOther, unaudited: "traffic", doc: operation{id: "releaseLease", ok: releaseAnswer{}},
	},
	"POST /api/v1/transaction": {
		level: "RW", scope: refusesOther,
		body: `{"operations":[{"type":"push","items":[` + pushOfMine + `]},{"type":"ack",` + ackOfTeam + `}]}`,
		doc:  operation{id: "transaction", body: txnBody{}, ok: txnAnswer{}, failed: txnRefusal{}},
	},
	"POST /api/v1/configure": {
		level: "RW", scope: refusesOther, body: `{"queue":":queue","mode":"merge"}`,
		doc: operation{id: "configure", body: configureRequest{}, ok: configureAnswer{}},
	},
	"GET /health": {
		level: "PUB", scope: allowsAll,
		doc: operation{id: "health", ok: healthAnswer{}, also: map[int]any{503: healthAnswer{}}},
	},
	"GET /metrics": {
		level: "PUB", scope: allowsAll, doc: operation{id: "metrics", ok: reports.MetricsPage{}},
	},
	"GET /metrics/prometheus": {
		level: "PUB", scope: allowsAll, doc: operation{id: "prometheus", ok: "", media: "text/plain"},
	},
	"GET /openapi.json": {
		level: "PUB", scope: allowsAll, doc: operation{id: "openAPI", ok: map[string]any{}},
	},
	"GET /api/v1/resources/overview": {
		level: "RO", scope: hidesOther, doc: operation{id: "overview", ok: admin.OverviewPage{}},
	},
	"GET /api/v1/resources/queues": {
		level: "RO", scope: hidesOther, doc: operation{id: "queues", ok: admin.QueuesPage{}},
	},
	"GET /api/v1/resources/namespaces": {
		level: "RO", scope: hidesOther, doc: operation{id: "namespaces", ok: namespacesAnswer{}},
	},
	"GET /api/v1/resources/tasks": {
		level: "RO", scope: hidesOther, doc: operation{id: "tasks", ok: tasksAnswer{}},
	},
	"GET /api/v1/resources/partitions": {
		level: "RO", scope: hidesOther, doc: operation{id: "busyPartitions", ok: admin.BusyPartitionsPage{}},
	},
	"GET /api/v1/resources/queues/:queue": {
		level: "RO", scope: refusesOther, doc: operation{id: "queueDetail", ok: queueDetailPage{}},
	},
	"GET /api/v1/resources/queues/:queue/depth": {
		level: "RO", scope: refusesOther, doc: operation{id: "queueDepth", ok: depthAnswer{}},
	},
	"GET /api/v1/resources/queues/:queue/partitions": {
		level: "RO", scope: refusesOther, doc: operation{id: "queuePartitions", ok: reports.QueuePartitionsPage{}},
	},
	"POST /api/v1/resources/queues/:queue/purge": {
		level: "ADM", scope: refusesOther,
		doc: operation{id: "purgeQueue", body: purgeRequest{}, loose: true, ok: admin.QueuePurged{}},
	},
	"DELETE /api/v1/resources/queues/:queue": {
		level: "ADM", scope: refusesOther, doc: operation{id: "deleteQueue", ok: admin.QueueDeleted{}},
	},
	"GET /api/v1/messages": {
		level: "RO", scope: hidesOther, doc: operation{id: "messages", ok: messagesAnswer{}},
	},
	"GET /api/v1/messages/:pid/:txn": {
		level: "RO", scope: refusesOther, doc: operation{id: "message", ok: messageAnswer{}},
	},
	"DELETE /api/v1/messages/:pid/:txn": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "deleteMessage", ok: admin.AddressDeleted{}, also: map[int]any{404: admin.NoDeadLetter{}}},
	},
	"POST /api/v1/messages/:pid/:txn/retry": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "retryMessage", body: retryBody{}, loose: true, ok: replayAnswer{},
			also: map[int]any{404: admin.NoDeadLetter{}}, failed: replayRefusal{}},
	},
	"GET /api/v1/dlq": {
		level: "RO", scope: hidesOther, doc: operation{id: "deadLetters", ok: deadLettersAnswer{}},
	},
	"DELETE /api/v1/dlq": {
		level: "RW", scope: refusesOther, query: "queue=:queue",
		doc: operation{id: "purgeDeadLetters", ok: admin.DeadLettersPurged{}},
	},
	"DELETE /api/v1/dlq/:id": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "deleteDeadLetter", ok: admin.DeadLetterDeleted{},
			also: map[int]any{404: admin.NoDeadLetterToDelete{}}},
	},
	"POST /api/v1/dlq/replay": {
		level: "RW", scope: refusesOther, body: `{"queue":":queue"}`,
		doc: operation{id: "replayLetters", body: bulkReplayBody{}, ok: admin.DeadLettersReplayed{},
			failed: replayRefusal{}},
	},
	"POST /api/v1/dlq/:id/replay": {
		level: "RW", scope: refusesOther, body: `{"queue":"mine.q"}`,
		doc: operation{id: "replayLetter", body: replayBody{}, loose: true, ok: replayAnswer{},
			also: map[int]any{404: admin.GoneDeadLetter{}}, failed: replayRefusal{}},
	},
	"GET /api/v1/consumer-groups": {
		level: "RO", scope: hidesOther, doc: operation{id: "consumerGroups", ok: []admin.GroupRow{}},
	},
	"GET /api/v1/consumer-groups/lagging": {
		level: "RO", scope: hidesOther, query: "minLagSeconds=0", doc: operation{id: "lagging", ok: []lagRow{}},
	},
	"POST /api/v1/consumer-groups/positions": {
		level: "RO", scope: refusesOther, body: `{"consumerGroup":"g","entries":[{"queue":":queue"}]}`,
		unaudited: "only reads", doc: operation{id: "positions", body: positionsBody{}, ok: positionsAnswer{}},
	},
	"GET /api/v1/consumer-groups/:group": {
		level: "RO", scope: hidesOther, doc: operation{id: "consumerGroup", ok: map[string]groupQueue{}},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/partitions": {
		level: "RO", scope: refusesOther, doc: operation{id: "groupPartitions", ok: reports.GroupPartitionsPage{}},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/diagnosis": {
		level: "RO", scope: refusesOther, doc: operation{id: "diagnosis", ok: reports.DiagnosisPage{}},
	},
	"GET /api/v1/leases": {
		level: "RO", scope: hidesOther, doc: operation{id: "leases", ok: reports.LeasesPage{}},
	},
	"GET /api/v1/workers": {
		level: "RO", scope: hidesOther, doc: operation{id: "workers", ok: reports.WorkersPage{}},
	},
	"GET /api/v1/backlog": {
		level: "RO", scope: hidesOther, doc: operation{id: "backlog", ok: reports.BacklogPage{}},
	},
	"GET /api/v1/backlog/history": {
		level: "RO", scope: hidesOther, doc: operation{id: "backlogHistory", ok: reports.BacklogHistoryPage{}},
	},
	"POST /api/v1/consumer-groups/:group/subscription": {
		level: "RW", scope: sparesOther, body: `{"subscriptionTimestamp":"2020-01-01"}`,
		doc: operation{id: "setSubscription", body: subscriptionBody{}, ok: admin.SubscriptionSet{}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/seek": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "seekQueue", body: seekRequest{}, ok: admin.QueueSought{},
			also: map[int]any{404: admin.NoQueueToSeek{}}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "seekPartition", body: partitionSeekRequest{}, loose: true, ok: admin.PartitionSought{},
			also: map[int]any{404: admin.NoPartitionToSeek{}}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/skip": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "skipMessage", body: skipRequest{}, loose: true, ok: admin.MessageSkipped{}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/pause": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "pauseGroup", body: pauseRequest{}, loose: true, ok: admin.GroupPaused{}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/resume": {
		level: "RW", scope: refusesOther, doc: operation{id: "resumeGroup", ok: admin.GroupPaused{}},
	},
	"DELETE /api/v1/consumer-groups/:group": {
		level: "ADM", scope: sparesOther, doc: operation{id: "deleteGroup", ok: admin.GroupDeleted{}},
	},
	"DELETE /api/v1/consumer-groups/:group/queues/:queue": {
		level: "ADM", scope: refusesOther, doc: operation{id: "deleteGroupOnQueue", ok: admin.GroupDeleted{}},
	},
	"POST /api/v1/fetch": {
		level: "RO", scope: refusesOther, body: `{"entries":[{"queue":"mine.q"},{"queue":":queue"}]}`,
		unaudited: "only reads", doc: operation{id: "fetch", body: fetchBody{}, ok: fetchAnswer{}},
	},
	"POST /api/v1/fetch/offsets": {
		level: "RO", scope: refusesOther, body: `{"entries":[{"queue":":queue","timestamp":0}]}`,
		unaudited: "only reads", doc: operation{id: "fetchOffsets", body: offsetsBody{}, ok: offsetsAnswer{}},
	},
	"POST /api/v1/partitions/changed": {
		level: "RO", scope: refusesOther, body: `{"entries":[{"queue":":queue"}]}`, unaudited: "only reads",
		doc: operation{id: "partitionsChanged", body: changedBody{}, ok: changedAnswer{}},
	},
	"POST /api/v1/kv": {
		level: "RW", scope: refusesOther,
		body: `[{"op":"get","ns":"mine.q","key":"k"},{"op":"delete","ns":":queue","key":"k"}]`,
		doc:  operation{id: "kv", body: kvBatch{}, ok: kvAnswer{}},
	},
	"GET /api/v1/kv/:ns/*key": {
		level: "RO", scope: refusesOther, doc: operation{id: "getKey", ok: kvResult{}, also: map[int]any{304: nil}},
	},
	"PUT /api/v1/kv/:ns/*key": {
		level: "RW", scope: refusesOther, body: `{"value":1,"forever":true}`,
		doc: operation{id: "putKey", body: kvWrite{}, ok: kvSingleAnswer{}},
	},
	"DELETE /api/v1/kv/:ns/*key": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "deleteKey", body: kvCondition{}, loose: true, ok: kvSingleAnswer{}},
	},
	"GET /api/v1/resources/kv/namespaces": {
		level: "RO", scope: hidesOther, doc: operation{id: "kvNamespaces", ok: kvNamespaces{}},
	},
	"POST /api/v1/resources/kv/list": {
		level: "RO", scope: refusesOther, body: `{"namespace":":queue"}`, unaudited: "only reads",
		doc: operation{id: "listKeys", body: kvListing{}, ok: kvPage{}},
	},
	"POST /api/v1/locks": {
		level: "RW", scope: refusesOther, body: `[{"op":"acquire","name":":queue","ttlSeconds":9}]`,
		doc: operation{id: "locks", body: lockBatch{}, ok: lockAnswer{}},
	},
	"POST /api/v1/timers": {
		level: "WO", scope: refusesOther,
		body: `[{"op":"cancel","queue":"mine.q","timerKey":"k"},{"op":"cancel","queue":":queue","timerKey":"l"}]`,
		doc:  operation{id: "timers", body: timerBatch{}, ok: timerResults{}},
	},
	"DELETE /api/v1/timers/:queue/*timerKey": {
		level: "RW", scope: refusesOther, doc: operation{id: "cancelTimer", ok: timerResult{}},
	},
	"GET /api/v1/timers/:queue/*timerKey": {
		level: "RO", scope: refusesOther, doc: operation{id: "peekTimer", ok: peekedTimer{}},
	},
	"GET /api/v1/timers/:queue": {
		level: "RO", scope: refusesOther, doc: operation{id: "listTimers", ok: timerPage{}},
	},
	"GET /api/v1/resources/timers": {
		level: "RO", scope: hidesOther, doc: operation{id: "timerQueues", ok: timers.TimerQueues{}},
	},
	"GET /api/v1/resources/timers/:queue": {
		level: "RO", scope: refusesOther, doc: operation{id: "searchTimers", ok: timerPage{}},
	},
	"POST /api/v1/resources/timers/:queue/cancel": {
		level: "ADM", scope: refusesOther,
		doc: operation{id: "cancelTimers", body: timerSelection{}, loose: true, ok: timers.TimersCancelled{}},
	},
	"POST /api/v1/resources/timers/:queue/fire": {
		level: "RW", scope: refusesOther, doc: operation{id: "fireTimer", body: timerToFire{}, ok: timers.TimerFired{}},
	},
	"POST /streams/v1/queries": {
		level: "RW", scope: refusesOther, body: `{"name":":queue","source_queue":"mine.q","config_hash":"h"}`,
		unaudited: "traffic",
		doc: operation{id: "registerQuery", body: queryBody{}, ok: streams.QueryRegistered{},
			also: map[int]any{409: streams.QueryConflict{}}},
	},
	"POST /streams/v1/state/get": {
		level: "RO", scope: refusesOther, body: `{"query_id":":query","partition_id":":pid"}`, unaudited: "only reads",
		doc: operation{id: "streamState", body: streamStateBody{}, ok: streamStateAnswer{}},
	},
	"POST /streams/v1/cycle": {
		level: "RW", scope: refusesOther, body: `{"query_id":":query","partition_id":":pid"}`, unaudited: "traffic",
		doc: operation{id: "streamCycle", body: cycleBody{}, ok: cycleAnswer{}},
	},
	"GET /api/v1/resources/streams": {
		level: "RO", scope: hidesOther, doc: operation{id: "listQueries", ok: streams.QueriesPage{}},
	},
	"POST /api/v1/traces": {
		level: "RW", scope: refusesOther, body: `{"transactionId":"t","partitionId":":pid","data":1}`,
		unaudited: "traffic", doc: operation{id: "recordTrace", body: traceBody{}, ok: traceRecorded{}, status: 201},
	},
	"GET /api/v1/traces/names": {
		level: "RO", scope: hidesOther, doc: operation{id: "traceNames", ok: traceNamesAnswer{}},
	},
	"GET /api/v1/traces/by-name/:name": {
		level: "RO", scope: hidesOther, doc: operation{id: "tracesByName", ok: namedTracesAnswer{}},
	},
	"GET /api/v1/traces/:pid/:txn": {
		level: "RO", scope: refusesOther, doc: operation{id: "traces", ok: tracesAnswer{}},
	},
	"GET /api/v1/whoami": {
		level: "ANY", scope: allowsAll, doc: operation{id: "whoAmI", ok: admin.Identity{}},
	},
	"GET /api/v1/audit": {
		level: "RO", scope: hidesOther, doc: operation{id: "audit", ok: admin.AuditPage{}},
	},
	"GET /api/v1/system/maintenance": {
		level: "ADM", scope: refusesAll, doc: operation{id: "maintenance", ok: admin.MaintenancePage{}},
	},
	"POST /api/v1/system/maintenance": {
		level: "ADM", scope: refusesAll, body: `{"enabled":true}`,
		doc: operation{id: "setMaintenance", body: switchBody{}, ok: admin.MaintenanceSet{}},
	},
	"GET /api/v1/system/maintenance/pop": {
		level: "ADM", scope: refusesAll, doc: operation{id: "popMaintenance", ok: admin.PopMaintenancePage{}},
	},
	"POST /api/v1/system/maintenance/pop": {
		level: "ADM", scope: refusesAll, body: `{"enabled":true}`,
		doc: operation{id: "setPopMaintenance", body: switchBody{}, ok: admin.PopMaintenancePage{}},
	},
	"GET /api/v1/system/spool/failed": {
		level: "ADM", scope: refusesAll, doc: operation{id: "listSetAside", ok: admin.SetAsidePage{}},
	},
	"DELETE /api/v1/system/spool/failed": {
		level: "ADM", scope: refusesAll, query: "through=1-8",
		doc: operation{id: "clearSetAside", ok: admin.SetAsideCleared{}},
	},
	"GET /api/v1/system/kv-timers": {
		level: "ADM", scope: refusesAll, doc: operation{id: "getSwitches", ok: kv.SwitchesPage{}},
	},
	"POST /api/v1/system/kv-timers": {
		level: "ADM", scope: refusesAll, body: `{"kv":false}`,
		doc: operation{id: "setSwitches", body: switchesBody{}, ok: kv.SwitchesPage{}},
	},
	"GET /api/v1/system/shared-state": {
		level: "ADM", scope: refusesAll, doc: operation{id: "sharedState", ok: admin.SharedStatePage{}},
	},
	"GET /api/v1/system/settings": {
		level: "ADM", scope: refusesAll, doc: operation{id: "settings", ok: admin.SettingsPage{}},
	},
	"POST /internal/backup": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "backup", body: admin.BackupRequest{}, loose: true, ok: "", media: "application/x-tar"},
	},
	"POST /internal/import": {
		level: "ADM", scope: refusesOther, body: `{"queue":":queue"}`,
		doc: operation{id: "importState", body: importBody{}, ok: admin.Imported{}},
	},
	"GET /api/v1/raft/status": {
		level: "RO", scope: allowsAll, doc: operation{id: "raftStatus", ok: reports.RaftStatusPage{}},
	},
	"GET /api/v1/raft/members": {
		level: "RO", scope: allowsAll, doc: operation{id: "raftMembers", ok: reports.RaftMembersPage{}},
	},
	"GET /api/v1/raft/liveness": {
		level: "RO", scope: allowsAll, doc: operation{id: "raftLiveness", ok: reports.RaftLivenessPage{}},
	},
	"GET /api/v1/raft/digest": {
		level: "ADM", scope: refusesAll, doc: operation{id: "raftDigest", ok: reports.RaftDigestPage{}},
	},
	"GET /api/v1/system/raft/membership": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "membership", ok: admin.MembershipPage{}, failed: membershipRefusal{}},
	},
	"POST /api/v1/system/raft/membership/learners": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "addLearner", body: learnerBody{}, ok: admin.MembershipChanged{},
			failed: membershipRefusal{}},
	},
	"POST /api/v1/system/raft/membership/promote": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "promoteLearners", body: promoteBody{}, ok: admin.MembershipChanged{},
			failed: membershipRefusal{}},
	},
	"PUT /api/v1/system/raft/membership/voters": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "setVoters", body: votersBody{}, ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	},
	"DELETE /api/v1/system/raft/membership/members/:id": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "removeMember", ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	},
	"POST /api/v1/system/raft/membership/transfer": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "transferLead", body: transferBody{}, loose: true, ok: admin.MembershipChanged{},
			failed: membershipRefusal{}},
	},
	"POST /api/v1/system/raft/membership/upgrade": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "upgradeCluster", ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	},
	"GET /status": {
		level: "RO", scope: allowsAll, doc: operation{id: "liveness", ok: livenessAnswer{}},
	},
	"GET /api/v1/status": {
		level: "RO", scope: hidesOther, doc: operation{id: "status", ok: reports.StatusPage{}},
	},
	"GET /api/v1/status/queues": {
		level: "RO", scope: hidesOther, doc: operation{id: "statusQueues", ok: reports.StatusQueuesPage{}},
	},
	"GET /api/v1/status/queues/:queue": {
		level: "RO", scope: refusesOther, doc: operation{id: "statusQueue", ok: statusQueuePage{}},
	},
	"GET /api/v1/status/analytics": {
		level: "RO", scope: hidesOther, doc: operation{id: "statusAnalytics", ok: reports.AnalyticsPage{}},
	},
	"GET /api/v1/status/buffers": {
		level: "RO", scope: refusesAll, doc: operation{id: "statusBuffers", ok: reports.BuffersPage{}},
	},
	"GET /api/v1/analytics/queue-lag": {
		level: "RO", scope: hidesOther, doc: operation{id: "queueLag", ok: []reports.QueueLagRow{}},
	},
	"GET /api/v1/analytics/queue-ops": {
		level: "RO", scope: hidesOther, doc: operation{id: "queueOps", ok: queueOpsPage{}},
	},
	"GET /api/v1/analytics/queue-parked-replicas": {
		level: "RO", scope: hidesOther, doc: operation{id: "parkedReplicas", ok: reports.ParkedPage{}},
	},
	"GET /api/v1/analytics/retention": {
		level: "RO", scope: hidesOther, doc: operation{id: "retention", ok: reports.RetentionPage{}},
	},
	"GET /api/v1/analytics/workload": {
		level: "RO", scope: hidesOther, doc: operation{id: "workload", ok: reports.WorkloadPage{}},
	},
	"GET /api/v1/analytics/partition-liveness": {
		level: "RO", scope: hidesOther, doc: operation{id: "partitionLiveness", ok: reports.LivenessPage{}},
	},
	"GET /api/v1/analytics/dlq-signatures": {
		level: "RO", scope: refusesOther, query: "queue=:queue",
		doc: operation{id: "deadSignatures", ok: reports.SignaturesPage{}},
	},
	"GET /api/v1/analytics/system-metrics": {
		level: "RO", scope: refusesAll, doc: operation{id: "systemMetrics", ok: reports.SystemPage{}},
	},
	"GET /api/v1/analytics/worker-metrics": {
		level: "RO", scope: hidesOther, doc: operation{id: "workerMetrics", ok: reports.WorkerPage{}},
	},
	"POST /api/v1/stats/refresh": {
		level: "ADM", scope: refusesAll, unaudited: "does nothing",
		doc: operation{id: "refreshStats", ok: reports.StatsRefreshed{}},
	},
}
