package api

import "queend/api/internal/httpx"

// auditedRoutes marks the routes that make administrative changes. A test requires every route
// that can change something to be here, or to be exempt for a reason. docs/operate/audit.md lists the
// actions.
var auditedRoutes = map[string]httpx.Audit{
	"POST /api/v1/configure":                     {Action: "queue.configure", Details: "queue dryRun"},
	"DELETE /api/v1/resources/queues/:queue":     {Action: "queue.delete", Details: "timersCancelled", Effect: "existed timersCancelled"},
	"POST /api/v1/resources/queues/:queue/purge": {Action: "queue.purge", Details: "partition before messages partitions timersCancelled dryRun", Effect: "messages timersCancelled"},
	"POST /internal/import":                      {Action: "queue.import", Details: "queue groups cursors deadLetters"},

	"POST /api/v1/consumer-groups/:group/subscription":                             {Action: "group.subscription", Details: "subscriptionTimestamp rowsUpdated", Effect: "rowsUpdated"},
	"POST /api/v1/consumer-groups/:group/queues/:queue/seek":                       seekAudit,
	"POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/seek": seekAudit,
	"POST /api/v1/consumer-groups/:group/queues/:queue/partitions/:partition/skip": {Action: "group.skip", Details: "offset transactionId deadLetterId dryRun"},
	"POST /api/v1/consumer-groups/:group/queues/:queue/pause":                      {Action: "group.pause", Details: "seconds until"},
	"POST /api/v1/consumer-groups/:group/queues/:queue/resume":                     {Action: "group.resume"},
	"DELETE /api/v1/consumer-groups/:group":                                        deleteGroupAudit,
	"DELETE /api/v1/consumer-groups/:group/queues/:queue":                          deleteGroupAudit,

	"POST /api/v1/dlq/replay":               {Action: "dlq.replay", Details: deadLetterFilters + " onlyGroup replayed", Effect: "replayed"},
	"POST /api/v1/dlq/:id/replay":           replayAudit,
	"POST /api/v1/messages/:pid/:txn/retry": replayAudit,
	"DELETE /api/v1/dlq":                    {Action: "dlq.delete", Details: deadLetterFilters + " deleted", Effect: "deleted"},
	"DELETE /api/v1/dlq/:id":                {Action: "dlq.delete", Details: "dlqId"},
	"DELETE /api/v1/messages/:pid/:txn":     {Action: "dlq.delete", Details: "transactionId"},

	"POST /api/v1/resources/timers/:queue/cancel": {Action: "timer.purge", Details: "prefix before cancelled dryRun", Effect: "cancelled"},
	"POST /api/v1/resources/timers/:queue/fire":   {Action: "timer.fire", Details: "timerKey status messageId"},

	"POST /api/v1/system/maintenance":     {Action: "maintenance.push", Details: "enabled"},
	"POST /api/v1/system/maintenance/pop": {Action: "maintenance.pop", Details: "enabled"},
	"POST /api/v1/system/kv-timers":       {Action: "maintenance.switches", Details: "kvEnabled timersScheduleEnabled timersFireEnabled"},
	"DELETE /api/v1/system/spool/failed":  {Action: "spool.clear", Details: "through deleted", Effect: "deleted"},
	"POST /internal/backup":               {Action: "backup"},

	// Applications use these too. Their handlers pick the administrative changes for Request.AuditChanges.
	"POST /api/v1/kv":                        {Actions: "kv.put kv.incr kv.delete lock.release"},
	"PUT /api/v1/kv/:ns/*key":                {Actions: "kv.put"},
	"DELETE /api/v1/kv/:ns/*key":             {Actions: "kv.delete lock.release"},
	"POST /api/v1/locks":                     {Actions: "lock.acquire lock.renew lock.release"},
	"POST /api/v1/timers":                    {Actions: "timer.schedule timer.cancel"},
	"DELETE /api/v1/timers/:queue/*timerKey": {Actions: "timer.cancel"},
	"POST /api/v1/transaction":               {Actions: "kv.put kv.incr kv.delete lock.release timer.schedule timer.cancel"},

	// The handlers of these make the entry, with Request.AuditSteering.
	"POST /api/v1/system/raft/membership/learners":      {Action: "cluster.add"},
	"POST /api/v1/system/raft/membership/promote":       {Action: "cluster.promote"},
	"PUT /api/v1/system/raft/membership/voters":         {Action: "cluster.voters"},
	"DELETE /api/v1/system/raft/membership/members/:id": {Action: "cluster.remove"},
	"POST /api/v1/system/raft/membership/transfer":      {Action: "cluster.transfer"},
	"POST /api/v1/system/raft/membership/upgrade":       {Action: "cluster.upgrade"},
}

const deadLetterFilters = "queue consumerGroup partition errorContains from to dryRun"

// The marks that several routes share.
var (
	seekAudit        = httpx.Audit{Action: "group.seek", Details: "seekToEnd toBeginning timestamp offset partitionsUpdated repeated skipped groupCreated dryRun"}
	deleteGroupAudit = httpx.Audit{Action: "group.delete", Details: "deletedPartitions metadataDeleted"}
	replayAudit      = httpx.Audit{Action: "dlq.replay", Details: "dlqId originalTransactionId consumerGroup queue partition payload onlyGroup", Effect: "dlqRowRemoved"}
)
