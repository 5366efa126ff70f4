package api

import (
	"queend/api/internal/adminapi"
	"queend/api/internal/ephemeralapi"
	"queend/api/internal/streamapi"
	"queend/api/wire"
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
		unaudited: "traffic", doc: operation{id: "push", body: pushBody{}, ok: []wire.PushResult{}, status: 201},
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
		doc: operation{id: "ack", body: wire.AckBody{}, ok: []wire.AckAnswer{}},
	},
	"POST /api/v1/ack/batch": {
		level: "RW", scope: refusesOther, body: `{"consumerGroup":"g","acknowledgments":[{},{` + ackOfTeam + `}]}`,
		unaudited: "traffic", doc: operation{id: "ackBatch", body: ackBatchBody{}, ok: []wire.AckAnswer{}},
	},
	"POST /api/v1/lease/:leaseId/extend": {
		level: "RW", scope: refusesOther, unaudited: "traffic",
		doc: operation{id: "extendLease", ok: wire.ExtendAnswer{}},
	},
	"DELETE /api/v1/lease/:leaseId": {
		level: "RW", scope: refusesOther, unaudited: "traffic",
		doc: operation{id: "releaseLease", ok: wire.ReleaseAnswer{}},
	},
	"POST /api/v1/transaction": {
		level: "RW", scope: refusesOther,
		body: `{"operations":[{"type":"push","items":[` + pushOfMine + `]},{"type":"ack",` + ackOfTeam + `}]}`,
		doc:  operation{id: "transaction", body: txnBody{}, ok: txnAnswer{}, failed: txnRefusal{}},
	},
	"POST /api/v1/configure": {
		level: "RW", scope: refusesOther, body: `{"queue":":queue","mode":"merge"}`,
		doc: operation{id: "configure", body: wire.ConfigureRequest{}, ok: wire.ConfigureAnswer{}},
	},
	"GET /health": {
		level: "PUB", scope: allowsAll,
		doc: operation{id: "health", ok: healthAnswer{}, also: map[int]any{503: healthAnswer{}}},
	},
	"GET /metrics": {
		level: "PUB", scope: allowsAll, doc: operation{id: "metrics"},
	},
	"GET /metrics/prometheus": {
		level: "RO", scope: hidesOther, doc: operation{id: "prometheus", ok: "", media: "text/plain"},
	},
	"GET /openapi.json": {
		level: "PUB", scope: allowsAll, doc: operation{id: "openAPI", ok: map[string]any{}},
	},
	"GET /api/v1/resources/overview": {
		level: "RO", scope: hidesOther, doc: operation{id: "overview"},
	},
	"GET /api/v1/resources/queues": {
		level: "RO", scope: hidesOther, doc: operation{id: "queues"},
	},
	"GET /api/v1/resources/namespaces": {
		level: "RO", scope: hidesOther, doc: operation{id: "namespaces", ok: namespacesAnswer{}},
	},
	"GET /api/v1/resources/tasks": {
		level: "RO", scope: hidesOther, doc: operation{id: "tasks", ok: tasksAnswer{}},
	},
	"GET /api/v1/resources/partitions": {
		level: "RO", scope: hidesOther, doc: operation{id: "busyPartitions"},
	},
	"GET /api/v1/resources/queues/:queue": {
		level: "RO", scope: refusesOther, doc: operation{id: "queueDetail", ok: wire.QueueDetailPage{}},
	},
	"GET /api/v1/resources/queues/:queue/depth": {
		level: "RO", scope: refusesOther, doc: operation{id: "queueDepth", ok: depthAnswer{}},
	},
	"GET /api/v1/resources/queues/:queue/partitions": {
		level: "RO", scope: refusesOther, doc: operation{id: "queuePartitions"},
	},
	"POST /api/v1/resources/queues/:queue/purge": {
		level: "ADM", scope: refusesOther, doc: operation{id: "purgeQueue"},
	},
	"POST /api/v1/resources/queues/:queue/erase": {
		level: "ADM", scope: refusesOther, doc: operation{id: "eraseQueue"},
		body: `{"dryRun":true}`, // a scrub flushes all queues, which changes their stored sizes
	},
	"GET /api/v1/resources/queues/:queue/erasures/:erasure": {
		level: "ADM", scope: refusesOther, doc: operation{id: "erasureStatus"},
	},
	"DELETE /api/v1/resources/queues/:queue": {
		level: "ADM", scope: refusesOther, doc: operation{id: "deleteQueue"},
	},
	"GET /api/v1/messages": {
		level: "RO", scope: hidesOther, doc: operation{id: "messages", ok: messagesAnswer{}},
	},
	"GET /api/v1/messages/:pid/:txn": {
		level: "RO", scope: refusesOther, doc: operation{id: "message", ok: messageAnswer{}},
	},
	"DELETE /api/v1/messages/:pid/:txn": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "deleteMessage", also: map[int]any{404: adminapi.NoDeadLetter{}}},
	},
	"POST /api/v1/messages/:pid/:txn/retry": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "retryMessage", ok: wire.ReplayAnswer{}, also: map[int]any{404: adminapi.NoDeadLetter{}},
			failed: replayRefusal{}},
	},
	"GET /api/v1/dlq": {
		level: "RO", scope: hidesOther, doc: operation{id: "deadLetters", ok: deadLettersAnswer{}},
	},
	"DELETE /api/v1/dlq": {
		level: "RW", scope: refusesOther, query: "queue=:queue", doc: operation{id: "purgeDeadLetters"},
	},
	"DELETE /api/v1/dlq/:id": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "deleteDeadLetter", also: map[int]any{404: adminapi.NoDeadLetterToDelete{}}},
	},
	"POST /api/v1/dlq/replay": {
		level: "RW", scope: refusesOther, body: `{"queue":":queue"}`,
		doc: operation{id: "replayLetters", failed: replayRefusal{}},
	},
	"POST /api/v1/dlq/:id/replay": {
		level: "RW", scope: refusesOther, body: `{"queue":"mine.q"}`,
		doc: operation{id: "replayLetter", ok: wire.ReplayAnswer{}, also: map[int]any{404: adminapi.GoneDeadLetter{}},
			failed: replayRefusal{}},
	},
	"GET /api/v1/consumer-groups": {
		level: "RO", scope: hidesOther, doc: operation{id: "consumerGroups", ok: []wire.GroupRow{}},
	},
	"GET /api/v1/consumer-groups/lagging": {
		level: "RO", scope: hidesOther, query: "minLagSeconds=0", doc: operation{id: "lagging", ok: []lagRow{}},
	},
	"POST /api/v1/consumer-groups/positions": {
		level: "RO", scope: refusesOther, body: `{"consumerGroup":"g","entries":[{"queue":":queue"}]}`,
		unaudited: "only reads", doc: operation{id: "positions", ok: positionsAnswer{}},
	},
	"GET /api/v1/consumer-groups/:group": {
		level: "RO", scope: hidesOther, doc: operation{id: "consumerGroup", ok: map[string]groupQueue{}},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/partitions": {
		level: "RO", scope: refusesOther, doc: operation{id: "groupPartitions"},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/diagnosis": {
		level: "RO", scope: refusesOther, doc: operation{id: "diagnosis"},
	},
	"GET /api/v1/leases": {
		level: "RO", scope: hidesOther, doc: operation{id: "leases"},
	},
	"GET /api/v1/workers": {
		level: "RO", scope: hidesOther, doc: operation{id: "workers"},
	},
	"GET /api/v1/backlog": {
		level: "RO", scope: hidesOther, doc: operation{id: "backlog"},
	},
	"GET /api/v1/backlog/history": {
		level: "RO", scope: hidesOther, doc: operation{id: "backlogHistory"},
	},
	"POST /api/v1/consumer-groups/:group/subscription": {
		level: "RW", scope: sparesOther, body: `{"subscriptionTimestamp":"2020-01-01"}`,
		doc: operation{id: "setSubscription", also: map[int]any{404: adminapi.NoFilterToReplace{}}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/seek": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "seekQueue", also: map[int]any{404: adminapi.NoQueueToSeek{}}, body: adminapi.SeekRequest{}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek": {
		level: "RW", scope: refusesOther,
		doc: operation{id: "seekPartition", also: map[int]any{404: adminapi.NoPartitionToSeek{}}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/skip": {
		level: "RW", scope: refusesOther, doc: operation{id: "skipMessage"},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/pause": {
		level: "RW", scope: refusesOther, doc: operation{id: "pauseGroup"},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/resume": {
		level: "RW", scope: refusesOther, doc: operation{id: "resumeGroup"},
	},
	"PUT /api/v1/consumer-groups/:group/queues/:queue/flow": {
		level: "RW", scope: refusesOther, doc: operation{id: "setFlow"},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/flow": {
		level: "RO", scope: refusesOther, doc: operation{id: "getFlow"},
	},
	"GET /api/v1/resources/queues/:queue/flows": {
		level: "RO", scope: refusesOther, doc: operation{id: "listFlowGroups"},
	},
	"DELETE /api/v1/consumer-groups/:group/queues/:queue/flow": {
		level: "RW", scope: refusesOther, doc: operation{id: "deleteFlow"},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/filter": {
		level: "RO", scope: refusesOther, doc: operation{id: "getFilter"},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/flow/keys": {
		level: "RO", scope: refusesOther, doc: operation{id: "listFlowKeys"},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/flow/keys/:key": {
		level: "RO", scope: refusesOther, doc: operation{id: "getFlowKey"},
	},
	"PUT /api/v1/consumer-groups/:group/queues/:queue/flow/keys/:key": {
		level: "RW", scope: refusesOther, doc: operation{id: "overrideKey"},
	},
	"DELETE /api/v1/consumer-groups/:group/queues/:queue/flow/keys/:key": {
		level: "RW", scope: refusesOther, doc: operation{id: "removeOverride"},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/flow/keys/:key/pause": {
		level: "RW", scope: refusesOther, doc: operation{id: "pauseKey"},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/flow/keys/:key/resume": {
		level: "RW", scope: refusesOther, doc: operation{id: "resumeKey"},
	},
	"DELETE /api/v1/consumer-groups/:group": {
		level: "ADM", scope: sparesOther, doc: operation{id: "deleteGroup"},
	},
	"DELETE /api/v1/consumer-groups/:group/queues/:queue": {
		level: "ADM", scope: refusesOther, doc: operation{id: "deleteGroupOnQueue"},
	},
	"POST /api/v1/fetch": {
		level: "RO", scope: refusesOther, body: `{"entries":[{"queue":"mine.q"},{"queue":":queue"}]}`,
		unaudited: "only reads", doc: operation{id: "fetch", ok: wire.FetchAnswer{}},
	},
	"POST /api/v1/fetch/offsets": {
		level: "RO", scope: refusesOther, body: `{"entries":[{"queue":":queue","timestamp":0}]}`,
		unaudited: "only reads", doc: operation{id: "fetchOffsets", ok: wire.OffsetsAnswer{}},
	},
	"POST /api/v1/partitions/changed": {
		level: "RO", scope: refusesOther, body: `{"entries":[{"queue":":queue"}]}`, unaudited: "only reads",
		doc: operation{id: "partitionsChanged", ok: changedAnswer{}},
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
		level: "RO", scope: hidesOther, doc: operation{id: "kvNamespaces", ok: wire.KVNamespaces{}},
	},
	"POST /api/v1/resources/kv/list": {
		level: "RO", scope: refusesOther, body: `{"namespace":":queue"}`, unaudited: "only reads",
		doc: operation{id: "listKeys", body: wire.KVListing{}, ok: kvPage{}},
	},
	"POST /api/v1/locks": {
		level: "RW", scope: refusesOther, body: `[{"op":"acquire","name":":queue","ttlSeconds":9}]`,
		doc: operation{id: "locks", body: lockBatch{}, ok: lockAnswer{}},
	},
	"GET /api/v1/jobs/:queue/:txn": {level: "RO", scope: refusesOther, doc: operation{id: "job"}},
	"GET /api/v1/jobs/:queue": {
		level: "RO", scope: refusesOther, query: "state=waiting", doc: operation{id: "listJobs"},
	},
	"POST /api/v1/jobs/:queue": {
		level: "RO", scope: refusesOther, body: `{"ids":["leased"]}`, unaudited: "only reads",
		doc: operation{id: "jobs"},
	},
	"POST /api/v1/jobs/:queue/:txn/progress": {
		level: "RW", scope: refusesOther, body: `{"leaseId":":leaseId","progress":1}`, unaudited: "traffic",
		doc: operation{id: "jobProgress"},
	},
	"POST /api/v1/jobs/:queue/:txn/log": {
		level: "RW", scope: refusesOther, body: `{"leaseId":":leaseId","lines":["a"]}`, unaudited: "traffic",
		doc: operation{id: "jobLog"},
	},
	"POST /api/v1/jobs/:queue/:txn/steps": {
		level: "RW", scope: refusesOther, unaudited: "traffic", doc: operation{id: "jobStep"},
		body: `{"leaseId":":leaseId","sequence":1,"kind":"step","name":"a"}`,
	},
	"POST /api/v1/jobs/:queue/:txn/suspend": {
		level: "RW", scope: refusesOther, body: `{"leaseId":":leaseId"}`, unaudited: "traffic",
		doc: operation{id: "suspendJob"},
	},
	"POST /api/v1/jobs/:queue/:txn/restart": {
		level: "RW", scope: refusesOther, body: `{"leaseId":":leaseId","payload":1}`, unaudited: "traffic",
		doc: operation{id: "restartJob"},
	},
	"POST /api/v1/jobs/:queue/:txn/events": {
		level: "WO", scope: refusesOther, body: `{"name":"a"}`, unaudited: "traffic", doc: operation{id: "jobEvent"},
	},
	"GET /api/v1/jobs/:queue/:txn/journal":  {level: "RO", scope: refusesOther, doc: operation{id: "jobJournal"}},
	"GET /api/v1/jobs/:queue/:txn/children": {level: "RO", scope: refusesOther, doc: operation{id: "jobChildren"}},
	"GET /api/v1/jobs": {
		level: "RO", scope: hidesOther, query: "id=leased", doc: operation{id: "findJobs"},
	},
	"POST /api/v1/jobs/:queue/:txn/cancel": {level: "RW", scope: refusesOther, doc: operation{id: "cancelJob"}},
	"POST /api/v1/jobs/:queue/:txn/retry":  {level: "RW", scope: refusesOther, doc: operation{id: "retryJob"}},
	"DELETE /api/v1/jobs/:queue/:txn":      {level: "RW", scope: refusesOther, doc: operation{id: "deleteJob"}},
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
		level: "RO", scope: hidesOther, doc: operation{id: "timerQueues"},
	},
	"GET /api/v1/resources/timers/:queue": {
		level: "RO", scope: refusesOther, doc: operation{id: "searchTimers", ok: timerPage{}},
	},
	"POST /api/v1/resources/timers/:queue/cancel": {
		level: "ADM", scope: refusesOther, doc: operation{id: "cancelTimers"},
	},
	"POST /api/v1/resources/timers/:queue/fire": {
		level: "RW", scope: refusesOther, doc: operation{id: "fireTimer"},
	},
	"POST /streams/v1/queries": {
		level: "RW", scope: refusesOther, body: `{"name":":queue","source_queue":"mine.q","config_hash":"h"}`,
		unaudited: "traffic", doc: operation{id: "registerQuery", also: map[int]any{409: streamapi.QueryConflict{}}},
	},
	"POST /streams/v1/state/get": {
		level: "RO", scope: refusesOther, body: `{"query_id":":query","partition_id":":pid"}`, unaudited: "only reads",
		doc: operation{id: "streamState", ok: streamStateAnswer{}},
	},
	"POST /streams/v1/cycle": {
		level: "RW", scope: refusesOther, body: `{"query_id":":query","partition_id":":pid"}`, unaudited: "traffic",
		doc: operation{id: "streamCycle", body: cycleBody{}, ok: cycleAnswer{}},
	},
	"POST /api/v1/ephemeral/push": {
		level: "WO", scope: refusesOther, body: `{"queue":":queue","messages":[{"payload":1}]}`, unaudited: "traffic",
		doc: operation{id: "pushEphemeral", ok: ephemeralPushed{}, status: 201},
	},
	"GET /api/v1/ephemeral/pop": {
		level: "RW", scope: refusesOther, query: "queue=:queue", unaudited: "traffic",
		doc: operation{id: "popEphemeral", ok: wire.EphemeralPopped{}},
	},
	"POST /api/v1/ephemeral/ack": {
		level: "RW", scope: refusesOther, body: `{"queue":":queue","acks":[]}`, unaudited: "traffic",
		doc: operation{id: "ackEphemeral", ok: wire.EphemeralAcked{}},
	},
	"POST /api/v1/ephemeral/configure": {
		level: "RW", scope: refusesOther, body: `{"queue":":queue"}`, doc: operation{id: "configureEphemeral", status: 201},
	},
	"POST /api/v1/ephemeral/reset": {
		level: "RW", scope: refusesOther, body: `{"queue":":queue"}`, doc: operation{id: "resetEphemeral"},
	},
	"DELETE /api/v1/ephemeral/queue/:queue": {
		level: "RW", scope: refusesOther, doc: operation{id: "deleteEphemeral"},
	},
	"GET /api/v1/ephemeral/queues": {
		level: "RO", scope: hidesOther, doc: operation{id: "listEphemeral", ok: ephemeralapi.EphemeralQueues{}},
	},
	"GET /api/v1/ephemeral/queues/:queue/depth": {
		level: "RO", scope: refusesOther, doc: operation{id: "ephemeralDepth"},
	},
	"GET /api/v1/system/ephemeral": {
		level: "ADM", scope: refusesAll, doc: operation{id: "getEphemeralSwitch"},
	},
	"POST /api/v1/system/ephemeral": {
		level: "ADM", scope: refusesAll, body: `{"enabled":true}`, doc: operation{id: "setEphemeralSwitch"},
	},
	"GET /api/v1/resources/streams": {
		level: "RO", scope: hidesOther, doc: operation{id: "listQueries"},
	},
	"POST /api/v1/traces": {
		level: "RW", scope: refusesOther, body: `{"transactionId":"t","partitionId":":pid","data":1}`,
		unaudited: "traffic", doc: operation{id: "recordTrace", ok: traceRecorded{}, status: 201},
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
		level: "ANY", scope: allowsAll, doc: operation{id: "whoAmI"},
	},
	"GET /api/v1/mux": {
		level: "ANY", scope: allowsAll, doc: operation{id: "multiplex", status: 101},
	},
	"GET /api/v1/audit": {
		level: "RO", scope: hidesOther, doc: operation{id: "audit"},
	},
	"GET /api/v1/system/maintenance": {
		level: "ADM", scope: refusesAll, doc: operation{id: "maintenance"},
	},
	"POST /api/v1/system/maintenance": {
		level: "ADM", scope: refusesAll, body: `{"enabled":true}`, doc: operation{id: "setMaintenance"},
	},
	"GET /api/v1/system/maintenance/pop": {
		level: "ADM", scope: refusesAll, doc: operation{id: "popMaintenance"},
	},
	"POST /api/v1/system/maintenance/pop": {
		level: "ADM", scope: refusesAll, body: `{"enabled":true}`, doc: operation{id: "setPopMaintenance"},
	},
	"POST /api/v1/system/maintenance/release": {
		level: "ADM", scope: refusesAll, doc: operation{id: "releaseHold"},
	},
	"GET /api/v1/system/bucket": {
		level: "ADM", scope: refusesAll, doc: operation{id: "bucketStatus"},
	},
	"POST /api/v1/system/bucket/new-timeline": {
		level: "ADM", scope: refusesAll, doc: operation{id: "newTimeline"},
	},
	"GET /api/v1/system/spool/failed": {
		level: "ADM", scope: refusesAll, doc: operation{id: "listSetAside"},
	},
	"DELETE /api/v1/system/spool/failed": {
		level: "ADM", scope: refusesAll, query: "through=1-8", doc: operation{id: "clearSetAside"},
	},
	"GET /api/v1/system/kv-timers": {
		level: "ADM", scope: refusesAll, doc: operation{id: "getSwitches"},
	},
	"POST /api/v1/system/kv-timers": {
		level: "ADM", scope: refusesAll, body: `{"kv":false}`, doc: operation{id: "setSwitches"},
	},
	"GET /api/v1/system/shared-state": {
		level: "ADM", scope: refusesAll, doc: operation{id: "sharedState"},
	},
	"GET /api/v1/system/settings": {
		level: "ADM", scope: refusesAll, doc: operation{id: "settings"},
	},
	"POST /api/v1/test/clock": {
		level: "ADM", scope: refusesAll, body: `{"advanceMs":1}`, unaudited: "its data is temporary",
		doc: operation{id: "advanceClock"},
	},
	"POST /api/v1/test/drain": {
		level: "ADM", scope: refusesAll, body: `{"queues":[{"queue":"mine.q"}]}`, unaudited: "it only waits",
		doc: operation{id: "drain"},
	},
	"GET /internal/debug": {
		level: "ADM", scope: refusesAll, doc: operation{id: "debug", ok: "", media: "application/gzip"},
	},
	"POST /internal/backup": {
		level: "ADM", scope: refusesAll,
		doc: operation{id: "backup", body: adminapi.BackupRequest{}, loose: true, ok: "", media: "application/x-tar"},
	},
	"POST /internal/import": {
		level: "ADM", scope: refusesOther, body: `{"queue":":queue"}`, doc: operation{id: "importState"},
	},
	"POST /internal/import/restore": {
		level: "ADM", scope: refusesOther, body: `{"queue":":queue","entry":1}`, doc: operation{id: "recordRestore"},
	},
	"POST /internal/import/messages": {
		level: "ADM", scope: refusesOther, body: `{"items":[{"queue":":queue","payload":1}]}`,
		unaudited: "traffic", doc: operation{id: "importMessages"},
	},
	"POST /internal/export/done": {
		level: "RO", scope: refusesOther, body: `{"queue":":queue"}`, unaudited: "only reads",
		doc: operation{id: "listCompletions"},
	},
	"POST /internal/export/runs": {
		level: "RO", scope: refusesOther, body: `{"queue":":queue"}`, unaudited: "only reads",
		doc: operation{id: "exportRuns"},
	},
	"POST /internal/import/runs": {
		level: "ADM", scope: refusesOther, body: `{"queue":":queue"}`, unaudited: "traffic",
		doc: operation{id: "importRuns"},
	},
	"POST /internal/export/jobs": {
		level: "RO", scope: refusesOther, body: `{"queue":":queue"}`, unaudited: "only reads",
		doc: operation{id: "exportJobs"},
	},
	"POST /internal/import/jobs": {
		level: "ADM", scope: refusesOther, body: `{"queue":":queue"}`, unaudited: "traffic",
		doc: operation{id: "importJobs"},
	},
	"GET /api/v1/raft/status": {
		level: "RO", scope: allowsAll, doc: operation{id: "raftStatus"},
	},
	"GET /api/v1/raft/members": {
		level: "RO", scope: allowsAll, doc: operation{id: "raftMembers"},
	},
	"GET /api/v1/raft/liveness": {
		level: "RO", scope: allowsAll, doc: operation{id: "raftLiveness"},
	},
	"GET /api/v1/raft/digest": {
		level: "ADM", scope: refusesAll, doc: operation{id: "raftDigest"},
	},
	"GET /api/v1/system/raft/membership": {
		level: "ADM", scope: refusesAll, doc: operation{id: "membership", failed: membershipRefusal{}},
	},
	"POST /api/v1/system/raft/membership/learners": {
		level: "ADM", scope: refusesAll, doc: operation{id: "addLearner", failed: membershipRefusal{}},
	},
	"POST /api/v1/system/raft/membership/promote": {
		level: "ADM", scope: refusesAll, doc: operation{id: "promoteLearners", failed: membershipRefusal{}},
	},
	"PUT /api/v1/system/raft/membership/voters": {
		level: "ADM", scope: refusesAll, doc: operation{id: "setVoters", failed: membershipRefusal{}},
	},
	"DELETE /api/v1/system/raft/membership/members/:id": {
		level: "ADM", scope: refusesAll, doc: operation{id: "removeMember", failed: membershipRefusal{}},
	},
	"POST /api/v1/system/raft/membership/transfer": {
		level: "ADM", scope: refusesAll, doc: operation{id: "transferLead", failed: membershipRefusal{}},
	},
	"POST /api/v1/system/raft/membership/upgrade": {
		level: "ADM", scope: refusesAll, doc: operation{id: "upgradeCluster", failed: membershipRefusal{}},
	},
	"GET /status": {
		level: "RO", scope: allowsAll, doc: operation{id: "liveness", ok: livenessAnswer{}},
	},
	"GET /api/v1/status": {
		level: "RO", scope: hidesOther, doc: operation{id: "status"},
	},
	"GET /api/v1/status/queues": {
		level: "RO", scope: hidesOther, doc: operation{id: "statusQueues"},
	},
	"GET /api/v1/status/queues/:queue": {
		level: "RO", scope: refusesOther, doc: operation{id: "statusQueue", ok: statusQueuePage{}},
	},
	"GET /api/v1/status/analytics": {
		level: "RO", scope: hidesOther, doc: operation{id: "statusAnalytics"},
	},
	"GET /api/v1/status/buffers": {
		level: "RO", scope: refusesAll, doc: operation{id: "statusBuffers"},
	},
	"GET /api/v1/analytics/queue-lag": {
		level: "RO", scope: hidesOther, doc: operation{id: "queueLag", ok: []adminapi.QueueLagRow{}},
	},
	"GET /api/v1/analytics/queue-ops": {
		level: "RO", scope: hidesOther, doc: operation{id: "queueOps", ok: queueOpsPage{}},
	},
	"GET /api/v1/analytics/queue-parked-replicas": {
		level: "RO", scope: hidesOther, doc: operation{id: "parkedReplicas"},
	},
	"GET /api/v1/analytics/retention": {
		level: "RO", scope: hidesOther, doc: operation{id: "retention"},
	},
	"GET /api/v1/analytics/workload": {
		level: "RO", scope: hidesOther, doc: operation{id: "workload"},
	},
	"GET /api/v1/analytics/partition-liveness": {
		level: "RO", scope: hidesOther, doc: operation{id: "partitionLiveness"},
	},
	"GET /api/v1/analytics/dlq-signatures": {
		level: "RO", scope: refusesOther, query: "queue=:queue", doc: operation{id: "deadSignatures"},
	},
	"GET /api/v1/analytics/system-metrics": {
		level: "RO", scope: refusesAll, doc: operation{id: "systemMetrics"},
	},
	"GET /api/v1/analytics/worker-metrics": {
		level: "RO", scope: hidesOther, doc: operation{id: "workerMetrics"},
	},
	"POST /api/v1/stats/refresh": {
		level: "ADM", scope: refusesAll, unaudited: "does nothing", doc: operation{id: "refreshStats"},
	},
}
