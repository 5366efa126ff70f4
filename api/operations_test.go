package api

import (
	"encoding/json"

	"queend"
	"queend/api/internal/admin"
	"queend/api/internal/httpx"
	"queend/api/internal/reports"
)

// operation has the details of a route that are neither in the route table nor in docs/api.md. The
// types below describe the responses that handlers write without encoding/json; the conformance
// suite validates real responses against them. Type names become the names of schemas in
// openapi.json, so renaming one needs an entry in publishedNames.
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

type pushedItem struct {
	Queue       string      `json:"queue"`
	Payload     anything    `json:"payload"`
	Partition   *string     `json:"partition,omitempty"`
	Transaction *string     `json:"transactionId,omitempty"`
	Trace       anything    `json:"traceId,omitempty"`
	Headers     *object     `json:"headers,omitempty"`
	DelayMS     *float64    `json:"delayMs,omitempty"`
	DeliverAt   *momentSent `json:"deliverAt,omitempty"`
}

// txnItem is a message in a transaction. Without a payload it is {}.
type txnItem struct {
	Queue       string      `json:"queue"`
	Payload     anything    `json:"payload,omitempty"`
	Data        anything    `json:"data,omitempty"`
	Partition   *string     `json:"partition,omitempty"`
	Transaction *string     `json:"transactionId,omitempty"`
	Trace       anything    `json:"traceId,omitempty"`
	Headers     *object     `json:"headers,omitempty"`
	DelayMS     *float64    `json:"delayMs,omitempty"`
	DeliverAt   *momentSent `json:"deliverAt,omitempty"`
}

type pushBody struct {
	Items []pushedItem `json:"items"`
}

type pushResult struct {
	Index       int       `json:"index"`
	ID          queend.ID `json:"message_id"`
	Transaction string    `json:"transaction_id"`
	Queue       string    `json:"queueName"`
	Status      string    `json:"status" enum:"queued duplicate buffered failed scheduled"`
	TimerKey    string    `json:"timerKey,omitempty"`
	DeliverAt   moment    `json:"deliverAt,omitzero"`
	Offset      int64     `json:"offset,omitempty"`
	Error       string    `json:"error,omitempty"`
}

type poppedMessage struct {
	ID          queend.ID  `json:"id"`
	Transaction string     `json:"transactionId"`
	Trace       *queend.ID `json:"traceId"`
	Data        anything   `json:"data"`
	Producer    *string    `json:"producerSub"`
	Created     moment     `json:"createdAt"`
	Queue       string     `json:"queue"`
	PartitionID queend.ID  `json:"partitionId"`
	Partition   string     `json:"partition"`
	Offset      int64      `json:"offset"`
	Lease       string     `json:"leaseId"`
	Group       string     `json:"consumerGroup"`
	Attempt     int        `json:"deliveryAttempt"`
	Headers     object     `json:"headers,omitempty"`
}

type popKnobs struct {
	Partitions int   `json:"partitions"`
	Batch      int   `json:"batch"`
	WaitMS     int64 `json:"waitMs"`
}

// popAnswer has only messages and what conflation asks for while pops are
// paused.
type popAnswer struct {
	Success     bool            `json:"success,omitempty"`
	Queue       string          `json:"queue,omitempty"`
	Partition   *string         `json:"partition,omitempty"`
	PartitionID *queend.ID      `json:"partitionId,omitempty"`
	Lease       string          `json:"leaseId,omitempty"`
	Group       string          `json:"consumerGroup,omitempty"`
	Messages    []poppedMessage `json:"messages"`
	Claimed     int             `json:"partitionsClaimed,omitempty"`
	Conflation  bool            `json:"conflation,omitempty"`
	Conflict    bool            `json:"conflationConflict,omitempty"`
	Paused      bool            `json:"paused,omitempty"`
	Autopilot   popKnobs        `json:"autopilot,omitzero"`
}

type popRefusal struct {
	Success  bool            `json:"success,omitempty"`
	Error    string          `json:"error"`
	Code     string          `json:"code,omitempty"`
	Messages []poppedMessage `json:"messages,omitempty"`
}

type ackItem struct {
	Transaction string  `json:"transactionId"`
	PartitionID string  `json:"partitionId"`
	Lease       *string `json:"leaseId,omitempty"`
	Status      *string `json:"status,omitempty"`
	Error       *string `json:"error,omitempty"`
	DelayMS     *int64  `json:"delayMs,omitempty"`
}

type ackBody struct {
	ackItem
	Group *string `json:"consumerGroup,omitempty"`
}

type ackBatchBody struct {
	Group *string   `json:"consumerGroup,omitempty"`
	Acks  []ackItem `json:"acknowledgments"`
}

type ackAnswer struct {
	Index       int     `json:"index"`
	Transaction string  `json:"transactionId"`
	Success     bool    `json:"success"`
	Error       *string `json:"error"`
	Released    bool    `json:"leaseReleased"`
	DLQ         bool    `json:"dlq"`
	Noop        bool    `json:"noop"`
	Dropped     bool    `json:"dropped,omitempty"`
	Conflated   int64   `json:"conflated,omitempty"`
}

type extendBody struct {
	Seconds *int64 `json:"seconds,omitempty"`
}

type extendAnswer struct {
	Lease    string  `json:"leaseId"`
	Success  bool    `json:"success"`
	Renewed  int     `json:"renewed"`
	New      *moment `json:"newExpiresAt"`
	Expires  *moment `json:"expiresAt"`
	Expires2 *moment `json:"lease_expires_at"`
}

type releaseAnswer struct {
	Lease    string `json:"leaseId"`
	Success  bool   `json:"success"`
	Released int    `json:"released"`
}

// txnOperation is an ack, or a push of items or of one item inline.
type txnOperation struct {
	Type        string    `json:"type" enum:"push ack"`
	Items       []txnItem `json:"items,omitempty"`
	Queue       *string   `json:"queue,omitempty"`
	Partition   *string   `json:"partition,omitempty"`
	Payload     anything  `json:"payload,omitempty"`
	Data        anything  `json:"data,omitempty"`
	Headers     *object   `json:"headers,omitempty"`
	Trace       anything  `json:"traceId,omitempty"`
	Transaction *string   `json:"transactionId,omitempty"`
	PartitionID *string   `json:"partitionId,omitempty"`
	Group       *string   `json:"consumerGroup,omitempty"`
	Lease       *string   `json:"leaseId,omitempty"`
	Status      *string   `json:"status,omitempty"`
	Error       *string   `json:"error,omitempty"`
	DelayMS     *int64    `json:"delayMs,omitempty"`
}

type txnBody struct {
	Operations []txnOperation       `json:"operations,omitempty"`
	Required   *[]string            `json:"requiredLeases,omitempty"`
	KV         *[]kvOperation       `json:"kv,omitempty"`
	Timers     *[]timerOperation    `json:"timers,omitempty"`
	Positions  *[]positionOperation `json:"positions,omitempty"`
}

type txnResult struct {
	Index       int       `json:"index"`
	Type        string    `json:"type" enum:"push ack kv timer position"`
	Success     bool      `json:"success,omitempty"`
	Transaction string    `json:"transactionId,omitempty"`
	MessageID   queend.ID `json:"messageId,omitzero"`
	Queue       string    `json:"queueName,omitempty"`
	Duplicate   bool      `json:"duplicate,omitempty"`
	Error       *string   `json:"error,omitempty"`
	DLQ         bool      `json:"dlq,omitempty"`
	riderFindings
}

type txnAnswer struct {
	ID      queend.ID   `json:"transactionId"`
	Success bool        `json:"success"`
	Reason  string      `json:"reason,omitempty"`
	Error   string      `json:"error,omitempty"`
	Code    string      `json:"code,omitempty"`
	Results []txnResult `json:"results"`
	Version int64       `json:"version,omitempty"`
	Value   anything    `json:"value,omitempty"`
	kvLost
}

type txnRefusal struct {
	ID      queend.ID   `json:"transactionId,omitzero"`
	Success bool        `json:"success,omitempty"`
	Reason  string      `json:"reason,omitempty"`
	Error   string      `json:"error"`
	Code    string      `json:"code,omitempty"`
	Detail  string      `json:"detail,omitempty"`
	Results []txnResult `json:"results,omitempty"`
}

type configureRequest struct {
	Queue     string       `json:"queue"`
	Namespace *string      `json:"namespace,omitempty"`
	Task      *string      `json:"task,omitempty"`
	Mode      *string      `json:"mode,omitempty"`
	Options   *someOptions `json:"options,omitzero"`
	DryRun    *bool        `json:"dryRun,omitempty"`
}

// someOptions are options of a queue, each of which may be left out or null.
type someOptions struct{}

type configureAnswer struct {
	Configured bool          `json:"configured"`
	DryRun     bool          `json:"dryRun,omitempty"`
	QueueID    *queend.ID    `json:"queueId"`
	Partition  *string       `json:"partitionId"`
	Queue      string        `json:"queue"`
	Namespace  string        `json:"namespace"`
	Task       string        `json:"task"`
	Storage    string        `json:"storage"`
	Options    admin.Options `json:"options"`
	Changed    []string      `json:"changed"`
	Warnings   []string      `json:"warnings"`
}

type queueDeleted struct {
	Deleted bool   `json:"deleted"`
	Queue   string `json:"queue"`
	Existed bool   `json:"existed"`
	Message string `json:"message,omitempty"`
}

type depthCounts struct {
	Pending    int64 `json:"pending"`
	Processing int64 `json:"processing"`
	Ready      int64 `json:"ready"`
	Delayed    int64 `json:"delayed,omitempty"`
}

// The types of responses that are streamed part by part.

type queueDetailPage struct {
	admin.QueueDetailHead
	Partitions []queuePartition `json:"partitions"`
	admin.QueueDetailTotals
}

type statusQueuePage struct {
	Queue      reports.StatusQueueHead `json:"queue"`
	Partitions []statusPartition       `json:"partitions"`
	Totals     reports.StatusTotals    `json:"totals"`
}

type groupQueue struct {
	Conflation bool             `json:"conflation"`
	Partitions []groupPartition `json:"partitions"`
}

type queueOpsPage struct {
	reports.WindowHead
	Series []reports.QueueOps `json:"series"`
	Queues []string           `json:"queues"`
}

type depthRow struct {
	Partition string `json:"partition"`
	depthCounts
}

type depthAnswer struct {
	Queue string  `json:"queue"`
	Group *string `json:"group"`
	depthCounts
	PartitionsPending int        `json:"partitionsPending"`
	PartitionsReady   int        `json:"partitionsReady"`
	Conflation        bool       `json:"conflation"`
	EffectivePending  int64      `json:"effectivePending"`
	EffectiveReady    int64      `json:"effectiveReady"`
	Partitions        []depthRow `json:"partitions"`
}

type labelCounts struct {
	Queues     int `json:"queues"`
	Partitions int `json:"partitions"`
	Messages   struct {
		Total   int64 `json:"total"`
		Pending int64 `json:"pending"`
	} `json:"messages"`
}

type namespaceRow struct {
	Namespace string `json:"namespace"`
	labelCounts
}

type namespacesAnswer struct {
	Namespaces []namespaceRow `json:"namespaces"`
}

type taskRow struct {
	Task string `json:"task"`
	labelCounts
}

type tasksAnswer struct {
	Tasks []taskRow `json:"tasks"`
}

type storedMessage struct {
	ID          queend.ID  `json:"id"`
	Transaction string     `json:"transactionId"`
	PartitionID queend.ID  `json:"partitionId"`
	Path        string     `json:"queuePath"`
	Queue       string     `json:"queue"`
	Partition   string     `json:"partition"`
	Status      string     `json:"status" enum:"pending processing completed dead_letter"`
	Trace       *queend.ID `json:"traceId"`
	Producer    *string    `json:"producerSub"`
	Created     moment     `json:"createdAt"`
	Lease       *moment    `json:"leaseExpiresAt"`
	Offset      int64      `json:"offset"`
	Data        anything   `json:"data"`
	Payload     anything   `json:"payload"`
	Headers     object     `json:"headers,omitempty"`
	Namespace   string     `json:"namespace"`
	Task        string     `json:"task"`
}

type listedMessage struct {
	storedMessage
	Hash        string  `json:"txnHash"`
	QueueStatus *string `json:"queueStatus"`
	Bus         struct {
		Consumed int `json:"consumedBy"`
		Groups   int `json:"totalGroups"`
	} `json:"busStatus"`
	Available bool `json:"payloadAvailable"`
	Segment   struct {
		Seq   uint64 `json:"seq"`
		Frame int64  `json:"frameIdx"`
	} `json:"segment"`
}

type messageMode struct {
	HasQueueMode bool   `json:"hasQueueMode"`
	Groups       int    `json:"busGroupsCount"`
	Type         string `json:"type" enum:"queue bus hybrid none"`
}

type messagesAnswer struct {
	Messages []listedMessage `json:"messages"`
	Mode     messageMode     `json:"mode"`
	Total    int             `json:"total"`
	Scanned  int             `json:"scanned,omitempty"` // only in a search, like Next
	Next     *string         `json:"nextAfter,omitempty"`
}

type messageGroup struct {
	Name     string    `json:"name"`
	Group    string    `json:"group"`
	Consumed bool      `json:"consumed"`
	Status   string    `json:"status" enum:"pending processing completed dead_letter not_for_group"`
	Letter   queend.ID `json:"deadLetterId,omitzero"`
	Lease    *moment   `json:"leaseExpiresAt"`
}

type messageAnswer struct {
	storedMessage
	Encrypted bool           `json:"isEncrypted"`
	Error     *string        `json:"errorMessage"`
	Retries   int64          `json:"retryCount"`
	Groups    []messageGroup `json:"consumerGroups"`
	Mode      messageMode    `json:"mode"`
	Config    struct {
		LeaseTime  int64 `json:"leaseTime"`
		RetryLimit int64 `json:"retryLimit"`
		RetryDelay int64 `json:"retryDelay"`
		TTL        int64 `json:"ttl"`
		Priority   int64 `json:"priority"`
	} `json:"queueConfig"`
}

type deadLetterRow struct {
	ID          queend.ID `json:"id"`
	Transaction string    `json:"transactionId"`
	PartitionID queend.ID `json:"partitionId"`
	Queue       string    `json:"queue"`
	Partition   string    `json:"partition"`
	Group       string    `json:"consumerGroup"`
	Error       string    `json:"errorMessage"`
	Retries     int64     `json:"retryCount"`
	Data        anything  `json:"data"`
	Producer    *string   `json:"producerSub"`
	Created     moment    `json:"createdAt"`
	Failed      moment    `json:"failedAt"`
	Offset      int64     `json:"offset"`
	Enqueued    moment    `json:"enqueuedAt"`
	Attempts    int64     `json:"attempts"`
	Original    *string   `json:"originalProducerSub"`
	Headers     object    `json:"headers,omitempty"`
	Encrypted   bool      `json:"isEncrypted,omitempty"`
}

type deadLettersAnswer struct {
	Messages []deadLetterRow    `json:"messages"`
	Page     reports.Pagination `json:"pagination"`
	Total    int                `json:"total"`
	Count    int                `json:"totalCount"`
}

type retryBody struct {
	Payload   anything `json:"payload,omitempty"`
	OnlyGroup *bool    `json:"onlyGroup,omitempty"`
}

type replayBody struct {
	retryBody
	Queue     *string `json:"queue,omitempty"`
	Partition *string `json:"partition,omitempty"`
}

type replayAnswer struct {
	Success   bool       `json:"success"`
	Queue     string     `json:"queue"`
	Partition string     `json:"partition"`
	As        pushResult `json:"replayedAs"`
	Removed   bool       `json:"dlqRowRemoved"`
	Result    string     `json:"result" enum:"moved duplicate"`
	Group     string     `json:"consumerGroup"`
	ID        queend.ID  `json:"dlqId"`
	Original  string     `json:"originalTransactionId"`
}

type replayRefusal struct {
	Success bool   `json:"success,omitempty"`
	Result  string `json:"result,omitempty" enum:"maintenance"`
	Error   string `json:"error"`
	Code    string `json:"code,omitempty"`
	Removed bool   `json:"dlqRowRemoved,omitempty"`
}

type bulkReplayBody struct {
	Queue     string      `json:"queue"`
	Group     *string     `json:"consumerGroup,omitempty"`
	Partition *string     `json:"partition,omitempty"`
	Contains  *string     `json:"errorContains,omitempty"`
	From      *momentSent `json:"from,omitempty"`
	To        *momentSent `json:"to,omitempty"`
	Limit     *int64      `json:"limit,omitempty"`
	OnlyGroup *bool       `json:"onlyGroup,omitempty"`
	DryRun    *bool       `json:"dryRun,omitempty"`
}

type importedCursor struct {
	Partition *string `json:"partition,omitempty"`
	Next      int64   `json:"next"`
}

type importedGroup struct {
	Name       *string           `json:"name,omitempty"`
	Mode       *string           `json:"mode,omitempty"`
	Start      *momentSent       `json:"start,omitempty"`
	Conflation *bool             `json:"conflation,omitempty"`
	Cursors    *[]importedCursor `json:"cursors,omitempty"`
}

type importedLetter struct {
	ID          *string     `json:"id,omitempty"`
	Partition   *string     `json:"partition,omitempty"`
	Group       *string     `json:"consumerGroup,omitempty"`
	Offset      *int64      `json:"offset,omitempty"`
	Transaction string      `json:"transactionId"`
	Producer    *string     `json:"producerSub,omitempty"`
	Payload     anything    `json:"payload"`
	Headers     *object     `json:"headers,omitempty"`
	Error       *string     `json:"errorMessage,omitempty"`
	Retries     *int64      `json:"retryCount,omitempty"`
	Attempts    *int64      `json:"attempts,omitempty"`
	Enqueued    *momentSent `json:"enqueuedAt,omitempty"`
}

type importBody struct {
	Queue   string            `json:"queue"`
	Groups  *[]importedGroup  `json:"groups,omitempty"`
	Letters *[]importedLetter `json:"deadLetters,omitempty"`
}

type subscriptionBody struct {
	At momentSent `json:"subscriptionTimestamp"`
}

type seekRequest struct {
	ToEnd       *bool       `json:"toEnd,omitempty"`
	ToBeginning *bool       `json:"toBeginning,omitempty"`
	At          *momentSent `json:"timestamp,omitempty"`
	DryRun      *bool       `json:"dryRun,omitempty"`
}

type partitionSeekRequest struct {
	seekRequest
	Offset *int64 `json:"offset,omitempty"`
}

type pauseRequest struct {
	Seconds *int64 `json:"seconds,omitempty"`
}

type skipRequest struct {
	DeadLetter bool  `json:"deadLetter,omitempty"`
	Offset     int64 `json:"offset,omitempty"`
	DryRun     bool  `json:"dryRun,omitempty"`
}

type purgeRequest struct {
	Partition string     `json:"partition,omitempty"`
	Before    momentSent `json:"before,omitzero"`
	DryRun    bool       `json:"dryRun,omitempty"`
}

type fetchEntry struct {
	Queue     string   `json:"queue"`
	Partition anything `json:"partition,omitempty"`
	Offset    *int64   `json:"offset,omitempty"`
	MaxBytes  *int64   `json:"maxBytes,omitempty"`
}

type fetchBody struct {
	Entries  []fetchEntry `json:"entries"`
	MaxWait  *int64       `json:"maxWaitMs,omitempty"`
	MinBytes *int64       `json:"minBytes,omitempty"`
	MaxBytes *int64       `json:"maxBytes,omitempty"`
}

type fetchMarks struct {
	End   int64  `json:"highWatermark"`
	Start int64  `json:"logStartOffset"`
	Error string `json:"error,omitempty" enum:"UNKNOWN_TOPIC_OR_PARTITION OFFSET_OUT_OF_RANGE"`
}

type fetchRecord struct {
	Offset      int64    `json:"offset"`
	Transaction string   `json:"transactionId"`
	Payload     anything `json:"payload"`
	At          moment   `json:"ts"`
	Headers     object   `json:"headers,omitempty"`
}

type fetchedEntry struct {
	Queue     string        `json:"queue"`
	Partition string        `json:"partition"`
	Records   []fetchRecord `json:"records"`
	fetchMarks
}

type fetchAnswer struct {
	Entries []fetchedEntry `json:"entries"`
}

type offsetEntry struct {
	Queue     string   `json:"queue"`
	Partition anything `json:"partition,omitempty"`
	At        anything `json:"timestamp"`
}

type offsetsBody struct {
	Entries []offsetEntry `json:"entries"`
}

type foundEntry struct {
	Queue     string  `json:"queue"`
	Partition string  `json:"partition"`
	Offset    *int64  `json:"offset"`
	At        *moment `json:"ts"`
	fetchMarks
}

type offsetsAnswer struct {
	Entries []foundEntry `json:"entries"`
}

type changedRequest struct {
	Queue string   `json:"queue"`
	Since anything `json:"since,omitempty"`
	After *string  `json:"after,omitempty"`
	Limit *int64   `json:"limit,omitempty"`
}

type changedBody struct {
	Entries []changedRequest `json:"entries"`
}

type changedPartition struct {
	ID       queend.ID `json:"id"`
	Name     string    `json:"name"`
	Last     int64     `json:"lastOffset"`
	LogStart int64     `json:"logStart"`
	At       *moment   `json:"lastWriteAt"`
}

type changedEntry struct {
	Queue      string             `json:"queue"`
	Partitions []changedPartition `json:"partitions"`
	Next       *string            `json:"next"`
	Error      string             `json:"error,omitempty" enum:"UNKNOWN_TOPIC_OR_PARTITION BAD_CURSOR"`
}

type changedAnswer struct {
	Degraded bool           `json:"safeTimeDegraded"`
	Safe     moment         `json:"safeTime"`
	Entries  []changedEntry `json:"entries"`
}

type traceBody struct {
	Transaction string   `json:"transactionId"`
	PartitionID string   `json:"partitionId"`
	Data        anything `json:"data"`
	Group       *string  `json:"consumerGroup,omitempty"`
	Event       *string  `json:"eventType,omitempty"`
	Names       anything `json:"traceNames,omitempty"`
}

type traceRecorded struct {
	Success bool      `json:"success"`
	ID      queend.ID `json:"traceId"`
}

type traceRow struct {
	ID      queend.ID `json:"id"`
	Event   string    `json:"event_type"`
	Data    anything  `json:"data"`
	Group   string    `json:"consumer_group"`
	Worker  string    `json:"worker_id"`
	Created moment    `json:"created_at"`
	Names   []string  `json:"trace_names"`
}

type tracesAnswer struct {
	Traces []traceRow `json:"traces"`
}

type namedTraceRow struct {
	traceRow
	Transaction string  `json:"transaction_id"`
	PartitionID string  `json:"partition_id"`
	Queue       string  `json:"queue_name"`
	Partition   string  `json:"partition_name"`
	Payload     *string `json:"message_payload"`
}

type namedTracesAnswer struct {
	Traces []namedTraceRow    `json:"traces"`
	Total  int                `json:"total"`
	Page   reports.Pagination `json:"pagination"`
}

type traceNameRow struct {
	Name     string `json:"trace_name"`
	Traces   int    `json:"trace_count"`
	Messages int    `json:"message_count"`
	LastSeen moment `json:"last_seen"`
}

type traceNamesAnswer struct {
	Names []traceNameRow     `json:"trace_names"`
	Total int                `json:"total"`
	Page  reports.Pagination `json:"pagination"`
}

type healthAnswer struct {
	Status     string `json:"status" enum:"healthy degraded unhealthy settling"`
	Database   string `json:"database" enum:"connected disconnected"`
	Engine     string `json:"engine"`
	Version    string `json:"version"`
	Progress   string `json:"progress,omitempty"`
	Fsync      string `json:"fsync,omitempty"`
	Writer     string `json:"walWriter,omitempty" enum:"tidwall direct"`
	Encryption string `json:"encryption,omitempty" enum:"off on plaintext wrong_key"`
	KeyError   string `json:"encryptionError,omitempty"`
	Disk       struct {
		Used float64 `json:"usedPct"`
		Full bool    `json:"full"`
	} `json:"disk,omitzero"`
	Damaged []string `json:"damaged,omitempty"`
	Failing []struct {
		Operation string `json:"operation"`
		Error     string `json:"error"`
	} `json:"failing,omitempty"`
	Reason string             `json:"reason,omitempty"`
	Raft   reports.RaftHealth `json:"raft,omitzero"`
}

type learnerBody struct {
	ID      uint64  `json:"id"`
	Address string  `json:"raft"`
	HTTP    *string `json:"http,omitempty"`
}

type promoteBody struct {
	IDs   []uint64 `json:"ids"`
	Force *bool    `json:"force,omitempty"`
}

type votersBody struct {
	Voters []uint64 `json:"voters"`
}

type transferBody struct {
	ID *uint64 `json:"id,omitempty"`
}

// membershipRefusal lacks ok if the token was refused.
type membershipRefusal struct {
	OK bool `json:"ok,omitempty"`
	refusal
}

type livenessAnswer struct {
	Status string `json:"status"`
	Engine string `json:"engine"`
}

type switchBody struct {
	Enabled bool `json:"enabled"`
}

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
	"DELETE /api/v1/resources/queues/:queue":            {id: "deleteQueue", ok: queueDeleted{}},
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

// lagRow is a group on one partition as GET /consumer-groups/lagging lists it.
type lagRow struct {
	Group       string         `json:"consumer_group"`
	Queue       string         `json:"queue_name"`
	Partition   string         `json:"partition_name"`
	PartitionID string         `json:"partition_id"`
	Worker      *string        `json:"worker_id"`
	Lag         int64          `json:"offset_lag"`
	Seconds     int64          `json:"time_lag_seconds"`
	Hours       float64        `json:"lag_hours"`
	Oldest      *httpx.Instant `json:"oldest_unconsumed_at"`
	Consumed    *httpx.Instant `json:"last_consumed_at"` // not kept: always null
}

// groupPartition is one partition in GET /consumer-groups/:group.
type groupPartition struct {
	Partition    string         `json:"partition"`
	Worker       *string        `json:"workerId"`
	LastConsumed *httpx.Instant `json:"lastConsumedAt"` // not kept: always null
	Consumed     int64          `json:"totalConsumed"`
	Lag          int64          `json:"offsetLag"`
	Seconds      int64          `json:"timeLagSeconds"`
	Leased       bool           `json:"leaseActive"`
}

// queuePartition is a partition in the detail of its queue.
type queuePartition struct {
	ID      string         `json:"id"`
	Name    string         `json:"name"`
	Created httpx.Instant  `json:"createdAt"`
	Stats   admin.Counts   `json:"stats"`
	Oldest  *httpx.Instant `json:"oldestMessage"`
	Newest  *httpx.Instant `json:"newestMessage"`
}

// statusPartition is a partition in the status of its queue.
type statusPartition struct {
	ID       string             `json:"id"`
	Name     string             `json:"name"`
	Created  httpx.Instant      `json:"createdAt"`
	Messages reports.FiveCounts `json:"messages"`
	Stats    admin.Counts       `json:"stats"`
	Cursor   struct {
		Consumed int64 `json:"totalConsumed"`
		Batches  int64 `json:"batchesConsumed"` // not kept: always 0
	} `json:"cursor"`
	Activity *httpx.Instant `json:"lastActivity"`
	Oldest   *httpx.Instant `json:"oldestMessage"`
	Newest   *httpx.Instant `json:"newestMessage"`
}
