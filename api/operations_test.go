package api

import (
	"encoding/json"

	"queend/api/internal/admin"
	"queend/api/internal/reports"
)

// operation has the details of a route that are neither in the route table nor in docs/reference/api.md. The
// types in the files operations*_test.go describe the responses that handlers write without
// encoding/json; the conformance suite validates real responses against them. Type names become the
// names of schemas in openapi.json, so renaming one needs an entry in publishedNames.
type operation struct {
	id     string      // operationId, which generated clients use as a method name
	query  string      // parameters as name:type, separated by blanks
	body   any         // value of the type of the body; nil: none is read
	loose  bool        // the body may be left out
	ok     any         // value of the type of the response with the first status
	status int         // status of ok; 0 means 200
	also   map[int]any // other responses by status; a nil one has no body
	failed any         // shape of error responses; nil means refusal
	media  mediaOf     // of the response
}

// mediaOf is a media type; "" is JSON.
type mediaOf string

// moment is a time as text.
type moment struct{}

// momentSent is a time in a request, where a date alone is valid too.
type momentSent = string

// anything is any JSON value.
type anything = json.RawMessage

type refusal struct {
	Error string `json:"error"`
	Code  string `json:"code,omitempty"`
}

type object map[string]string

// Parameters that several routes share.
const (
	popQuery = "batch:integer partitions:integer wait:boolean timeout:integer autoAck:boolean commitOnDelivery:boolean leaseSeconds:integer " +
		"consumerGroup:string subscriptionMode:string subscriptionFrom:string conflation:boolean autopilot:boolean worker:string"
	pageQuery        = " limit:integer offset:integer"
	windowQuery      = "from:time to:time queue:string namespace:string task:string"
	deadLettersQuery = "queue:string consumerGroup:string partition:string errorContains:string from:time to:time"
)

// pops describes a pop route; the three differ only in their parameters.
func pops(id, query string) operation {
	return operation{id: id, query: query, ok: popAnswer{}, also: map[int]any{204: nil}, failed: popRefusal{}}
}

func shows(id string, ok any, query string) operation { return operation{id: id, query: query, ok: ok} }

// operations has one entry for each row of the route table.
var operations = map[string]operation{
	"POST /api/v1/push":                                 {id: "push", body: pushBody{}, ok: []pushResult{}, status: 201},
	"GET /api/v1/pop/queue/:queue":                      pops("popQueue", popQuery),
	"GET /api/v1/pop/queue/:queue/partition/:partition": pops("popPartition", popQuery),
	"GET /api/v1/pop":                                   pops("popDiscover", popQuery+" namespace:string task:string"),
	"POST /api/v1/ack":                                  {id: "ack", body: ackBody{}, ok: []ackAnswer{}},
	"POST /api/v1/ack/batch":                            {id: "ackBatch", body: ackBatchBody{}, ok: []ackAnswer{}},
	"POST /api/v1/lease/:leaseId/extend":                {id: "extendLease", body: extendBody{}, loose: true, ok: extendAnswer{}},
	"DELETE /api/v1/lease/:leaseId":                     {id: "releaseLease", ok: releaseAnswer{}},
	"POST /api/v1/transaction":                          {id: "transaction", body: txnBody{}, ok: txnAnswer{}, failed: txnRefusal{}},
	"POST /api/v1/configure":                            {id: "configure", body: configureRequest{}, ok: configureAnswer{}},
	"GET /health":                                       {id: "health", ok: healthAnswer{}, also: map[int]any{503: healthAnswer{}}},
	"GET /metrics":                                      {id: "metrics", ok: reports.MetricsPage{}},
	"GET /metrics/prometheus":                           {id: "prometheus", ok: "", media: "text/plain"},
	"GET /openapi.json":                                 {id: "openAPI", ok: map[string]any{}},
	"GET /api/v1/resources/overview":                    {id: "overview", ok: admin.OverviewPage{}},
	"GET /api/v1/resources/queues":                      shows("queues", admin.QueuesPage{}, "queue:string namespace:string task:string"+pageQuery),
	"GET /api/v1/resources/namespaces":                  shows("namespaces", namespacesAnswer{}, pageQuery),
	"GET /api/v1/resources/tasks":                       shows("tasks", tasksAnswer{}, pageQuery),
	"GET /api/v1/resources/partitions":                  shows("busyPartitions", admin.BusyPartitionsPage{}, "queue:string"+pageQuery),
	"GET /api/v1/resources/queues/:queue":               shows("queueDetail", queueDetailPage{}, pageQuery),
	"GET /api/v1/resources/queues/:queue/depth":         shows("queueDepth", depthAnswer{}, "group:string"+pageQuery),
	"DELETE /api/v1/resources/queues/:queue":            {id: "deleteQueue", query: "timers:boolean", ok: admin.QueueDeleted{}},
	"GET /api/v1/messages": shows("messages", messagesAnswer{}, "queue:string partition:string namespace:string ns:string task:string status:string from:time to:time "+
		"transactionId:string header:string contains:string consumerGroup:string scanLimit:integer after:string"+pageQuery),
	"GET /api/v1/messages/:pid/:txn":                   {id: "message", query: "offset:integer", ok: messageAnswer{}},
	"DELETE /api/v1/messages/:pid/:txn":                {id: "deleteMessage", ok: admin.AddressDeleted{}, also: map[int]any{404: admin.NoDeadLetter{}}},
	"POST /api/v1/messages/:pid/:txn/retry":            {id: "retryMessage", body: retryBody{}, loose: true, ok: replayAnswer{}, also: map[int]any{404: admin.NoDeadLetter{}}, failed: replayRefusal{}},
	"GET /api/v1/dlq":                                  shows("deadLetters", deadLettersAnswer{}, deadLettersQuery+pageQuery),
	"DELETE /api/v1/dlq":                               shows("purgeDeadLetters", admin.DeadLettersPurged{}, deadLettersQuery+" dryRun:boolean"),
	"DELETE /api/v1/dlq/:id":                           {id: "deleteDeadLetter", ok: admin.DeadLetterDeleted{}, also: map[int]any{404: admin.NoDeadLetterToDelete{}}},
	"POST /api/v1/dlq/replay":                          {id: "replayLetters", body: bulkReplayBody{}, ok: admin.DeadLettersReplayed{}, failed: replayRefusal{}},
	"POST /api/v1/dlq/:id/replay":                      {id: "replayLetter", body: replayBody{}, loose: true, ok: replayAnswer{}, also: map[int]any{404: admin.GoneDeadLetter{}}, failed: replayRefusal{}},
	"GET /api/v1/consumer-groups":                      shows("consumerGroups", []admin.GroupRow{}, pageQuery),
	"GET /api/v1/consumer-groups/lagging":              shows("lagging", []lagRow{}, "minLagSeconds:integer"+pageQuery),
	"GET /api/v1/consumer-groups/:group":               shows("consumerGroup", map[string]groupQueue{}, pageQuery),
	"POST /api/v1/consumer-groups/:group/subscription": {id: "setSubscription", body: subscriptionBody{}, ok: admin.SubscriptionSet{}},
	"GET /api/v1/backlog":                              shows("backlog", reports.BacklogPage{}, "queue:string contains:string sort:string"+pageQuery),
	"GET /api/v1/backlog/history":                      shows("backlogHistory", reports.BacklogHistoryPage{}, "queue:string from:time to:time"),
	"GET /api/v1/resources/queues/:queue/partitions":   shows("queuePartitions", reports.QueuePartitionsPage{}, "prefix:string sort:string after:string limit:integer"),
	"GET /api/v1/leases":                               shows("leases", reports.LeasesPage{}, "queue:string consumerGroup:string after:string limit:integer"),
	"GET /api/v1/workers":                              shows("workers", reports.WorkersPage{}, "queue:string consumerGroup:string after:string limit:integer"),
	"GET /api/v1/consumer-groups/:group/queues/:queue/partitions": {
		id: "groupPartitions", query: "state:string prefix:string sort:string after:string limit:integer", ok: reports.GroupPartitionsPage{},
	},
	"GET /api/v1/consumer-groups/:group/queues/:queue/diagnosis": {
		id: "diagnosis", ok: reports.DiagnosisPage{},
	},
	"POST /api/v1/resources/queues/:queue/purge":                                   {id: "purgeQueue", body: purgeRequest{}, loose: true, ok: admin.QueuePurged{}},
	"POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/skip": {id: "skipMessage", body: skipRequest{}, loose: true, ok: admin.MessageSkipped{}},
	"POST /api/v1/consumer-groups/:group/queues/:queue/pause":                      {id: "pauseGroup", body: pauseRequest{}, loose: true, ok: admin.GroupPaused{}},
	"POST /api/v1/consumer-groups/:group/queues/:queue/resume":                     {id: "resumeGroup", ok: admin.GroupPaused{}},
	"POST /api/v1/consumer-groups/:group/queues/:queue/seek": {
		id: "seekQueue", body: seekRequest{}, ok: admin.QueueSought{}, also: map[int]any{404: admin.NoQueueToSeek{}},
	},
	"POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek": {
		id: "seekPartition", body: partitionSeekRequest{}, loose: true, ok: admin.PartitionSought{}, also: map[int]any{404: admin.NoPartitionToSeek{}},
	},
	"DELETE /api/v1/consumer-groups/:group":               shows("deleteGroup", admin.GroupDeleted{}, "deleteMetadata:boolean"),
	"DELETE /api/v1/consumer-groups/:group/queues/:queue": shows("deleteGroupOnQueue", admin.GroupDeleted{}, "deleteMetadata:boolean"),
	"POST /api/v1/fetch":                                  {id: "fetch", body: fetchBody{}, ok: fetchAnswer{}},
	"POST /api/v1/fetch/offsets":                          {id: "fetchOffsets", body: offsetsBody{}, ok: offsetsAnswer{}},
	"POST /api/v1/partitions/changed":                     {id: "partitionsChanged", body: changedBody{}, ok: changedAnswer{}},
	"POST /api/v1/traces":                                 {id: "recordTrace", body: traceBody{}, ok: traceRecorded{}, status: 201},
	"GET /api/v1/traces/names":                            shows("traceNames", traceNamesAnswer{}, pageQuery),
	"GET /api/v1/traces/by-name/:name":                    shows("tracesByName", namedTracesAnswer{}, pageQuery),
	"GET /api/v1/traces/:pid/:txn":                        shows("traces", tracesAnswer{}, pageQuery),
	"GET /api/v1/whoami":                                  {id: "whoAmI", ok: admin.Identity{}},
	"GET /api/v1/audit":                                   shows("audit", admin.AuditPage{}, "action:string subject:string queue:string consumerGroup:string from:time to:time limit:integer after:string"),
	"GET /api/v1/system/maintenance":                      {id: "maintenance", ok: admin.MaintenancePage{}},
	"POST /api/v1/system/maintenance":                     {id: "setMaintenance", body: switchBody{}, ok: admin.MaintenanceSet{}},
	"GET /api/v1/system/maintenance/pop":                  {id: "popMaintenance", ok: admin.PopMaintenancePage{}},
	"POST /api/v1/system/maintenance/pop":                 {id: "setPopMaintenance", body: switchBody{}, ok: admin.PopMaintenancePage{}},
	"GET /api/v1/system/spool/failed":                     {id: "listSetAside", query: "after:string limit:integer payloads:boolean", ok: admin.SetAsidePage{}},
	"DELETE /api/v1/system/spool/failed":                  {id: "clearSetAside", query: "through:string", ok: admin.SetAsideCleared{}},
	"GET /api/v1/system/shared-state":                     {id: "sharedState", ok: admin.SharedStatePage{}},
	"GET /api/v1/system/settings":                         {id: "settings", ok: admin.SettingsPage{}},
	"GET /api/v1/raft/status":                             {id: "raftStatus", ok: reports.RaftStatusPage{}},
	"GET /api/v1/raft/members":                            {id: "raftMembers", ok: reports.RaftMembersPage{}},
	"GET /api/v1/raft/liveness":                           {id: "raftLiveness", ok: reports.RaftLivenessPage{}},
	"GET /api/v1/raft/digest":                             {id: "raftDigest", ok: reports.RaftDigestPage{}},
	"GET /api/v1/system/raft/membership":                  {id: "membership", ok: admin.MembershipPage{}, failed: membershipRefusal{}},
	"POST /api/v1/system/raft/membership/learners":        {id: "addLearner", query: "timeoutMs:integer", body: learnerBody{}, ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	"POST /api/v1/system/raft/membership/promote":         {id: "promoteLearners", query: "timeoutMs:integer", body: promoteBody{}, ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	"PUT /api/v1/system/raft/membership/voters":           {id: "setVoters", query: "timeoutMs:integer", body: votersBody{}, ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	"DELETE /api/v1/system/raft/membership/members/:id":   {id: "removeMember", query: "timeoutMs:integer", ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	"POST /api/v1/system/raft/membership/transfer":        {id: "transferLead", query: "timeoutMs:integer", body: transferBody{}, loose: true, ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	"POST /api/v1/system/raft/membership/upgrade":         {id: "upgradeCluster", query: "timeoutMs:integer", ok: admin.MembershipChanged{}, failed: membershipRefusal{}},
	"POST /internal/backup":                               {id: "backup", body: admin.BackupRequest{}, loose: true, ok: "", media: "application/x-tar"},
	"POST /internal/import":                               {id: "importState", body: importBody{}, ok: admin.Imported{}},
	"GET /status":                                         {id: "liveness", ok: livenessAnswer{}},
	"GET /api/v1/status":                                  shows("status", reports.StatusPage{}, windowQuery),
	"GET /api/v1/status/queues":                           shows("statusQueues", reports.StatusQueuesPage{}, windowQuery+pageQuery),
	"GET /api/v1/status/queues/:queue":                    shows("statusQueue", statusQueuePage{}, "includePartitions:boolean"+pageQuery),
	"GET /api/v1/status/analytics":                        shows("statusAnalytics", reports.AnalyticsPage{}, windowQuery+" interval:string"),
	"GET /api/v1/status/buffers":                          {id: "statusBuffers", ok: reports.BuffersPage{}},
	"GET /api/v1/analytics/queue-lag":                     shows("queueLag", []reports.QueueLagRow{}, windowQuery),
	"GET /api/v1/analytics/queue-ops":                     shows("queueOps", queueOpsPage{}, windowQuery),
	"GET /api/v1/analytics/queue-parked-replicas":         shows("parkedReplicas", reports.ParkedPage{}, windowQuery),
	"GET /api/v1/analytics/retention":                     shows("retention", reports.RetentionPage{}, windowQuery+" groupBy:string"),
	"GET /api/v1/analytics/workload":                      shows("workload", reports.WorkloadPage{}, windowQuery),
	"GET /api/v1/analytics/partition-liveness":            shows("partitionLiveness", reports.LivenessPage{}, windowQuery),
	"GET /api/v1/analytics/dlq-signatures":                shows("deadSignatures", reports.SignaturesPage{}, "queue:string"),
	"GET /api/v1/analytics/system-metrics":                shows("systemMetrics", reports.SystemPage{}, "from:time to:time"),
	"GET /api/v1/analytics/worker-metrics":                shows("workerMetrics", reports.WorkerPage{}, windowQuery),
	"POST /api/v1/stats/refresh":                          {id: "refreshStats", ok: reports.StatsRefreshed{}},
}
