package adminapi

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/header"
)

// The filters of dead letters, as the parameters of a route and as the details of an audit entry.
const (
	deadLetterParams  = httpx.Params("queue consumerGroup partition errorContains signature dlqId from:time to:time")
	deadLetterDetails = "queue consumerGroup partition errorContains signature dlqId from to dryRun"
)

// readDeadLetterFilters reads the filters of a listing or a purge (docs/rules/rules.md, S6, A4).
func readDeadLetterFilters(r *httpx.Request) deadletter.DeadLetterQuery {
	q := &r.Query
	filter := deadletter.DeadLetterQuery{
		Tenant: r.Tenant, Queue: q.Optional("queue"), Group: q.Text("consumerGroup", ""),
		Partition: q.Text("partition", ""), ErrorContains: string(q.Args.Peek("errorContains")),
		From: q.Time("from", 0), To: q.Time("to", 0),
	}
	if name, reason := narrow(&filter, q.Text("signature", ""), q.Text("dlqId", "")); name != "" {
		q.Reject(name, reason)
	}
	return filter
}

// narrow sets the filters that have a syntax, or says which of them is invalid. An empty text sets none.
func narrow(filter *deadletter.DeadLetterQuery, signature, id string) (name, reason string) {
	var err error
	if signature != "" {
		filter.Signature, err = strconv.ParseUint(signature, 16, 64)
		if err != nil || filter.Signature == 0 || len(signature) != 16 {
			return "signature", "must be 16 hexadecimal digits, as dlq-signatures lists them"
		}
	}
	if id != "" {
		filter.ID, err = queend.ParseID(id)
		if err != nil || filter.ID.IsZero() {
			return "dlqId", "must be the id of a dead letter"
		}
	}
	return "", ""
}

var _ = Routes.Add("GET /api/v1/dlq", httpx.ReadOnly, httpx.Filtered, httpx.Answer("dlq", listDeadLetters),
	deadLetterParams+" originalIds:boolean"+httpx.PageParams)

func listDeadLetters(ctx context.Context, r *httpx.Request) (httpx.Streamed, error) {
	filter := readDeadLetterFilters(r)
	filter.Limit, filter.Offset = r.Query.Page(100, 10000)
	originalIDs := r.Query.Bool("originalIds", false)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	page, err := r.Broker.DeadLetters.DeadLetters(ctx, filter)
	if err != nil {
		return nil, err
	}
	clock := r.Clock()
	return func(_ context.Context, o *httpx.Output) error {
		o.Text(`{"messages":[`)
		err := httpx.AppendEach(o, page.Letters, func(dst []byte, l *deadletter.DeadLetter) []byte {
			shown := *l
			if originalIDs {
				shown.Headers = header.AddOriginalID(l.Headers, l.MessageID)
			}
			return appendDeadLetter(dst, clock, &shown)
		})
		o.Buf = fmt.Appendf(o.Buf, `],"pagination":{"limit":%d,"offset":%d},"total":%d,"totalCount":%d}`,
			filter.Limit, filter.Offset, len(page.Letters), page.Total)
		return err
	}, nil
}

func appendDeadLetter(dst []byte, clock broker.Clock, l *deadletter.DeadLetter) []byte {
	dst = append(dst, `{"id":"`...)
	dst = append(l.ID.Append(dst), '"')
	dst = httpx.AppendText(dst, "transactionId", string(l.TxnID))
	dst = httpx.AppendID(dst, "partitionId", l.PartitionUUID)
	dst = httpx.AppendText(dst, "queue", l.Queue)
	dst = httpx.AppendText(dst, "partition", l.Partition)
	dst = httpx.AppendText(dst, "consumerGroup", l.Group)
	dst = httpx.AppendText(dst, "errorMessage", l.Error)
	dst = httpx.AppendInt(dst, "retryCount", l.RetryCount)
	dst = httpx.AppendRaw(dst, "data", l.Payload)
	dst = httpx.AppendNull(dst, "producerSub")
	// Clients expect createdAt to be the time of the failure.
	dst = httpx.AppendTime(dst, "createdAt", clock.Wall(l.FailedAt), wire.LayoutMillis)
	dst = httpx.AppendTime(dst, "failedAt", clock.Wall(l.FailedAt), wire.LayoutMillis)
	dst = httpx.AppendInt(dst, "offset", int64(l.Offset))
	dst = httpx.AppendTime(dst, "enqueuedAt", clock.CreatedAt(l.PartitionUUID, l.EnqueuedAt), wire.LayoutMillis)
	dst = httpx.AppendInt(dst, "attempts", l.Attempts)
	dst = httpx.AppendTextIf(dst, "originalProducerSub", l.HasProducer, l.Producer)
	if l.LastError != "" {
		dst = httpx.AppendText(dst, "lastError", l.LastError)
	}
	dst = httpx.AppendHeaders(dst, l.Headers)
	dst = httpx.AppendPriority(dst, l.Priority)
	if l.Encrypted {
		dst = httpx.AppendBool(dst, "isEncrypted", true)
	}
	return append(dst, '}')
}

var replayAudit = httpx.Audit{
	Action: "dlq.replay", Effect: "dlqRowRemoved",
	Details: "dlqId originalTransactionId consumerGroup queue partition payload onlyGroup",
}

type retryBody struct {
	Payload   newPayload `json:"payload,omitempty" body:"null" schema:"any"`
	OnlyGroup bool       `json:"onlyGroup,omitempty"`
}

// newPayload is the JSON that replaces the payload of a dead letter.
type newPayload string

func (p *newPayload) Decode(f httpx.Field) error {
	if f.Value.Kind == jsonscan.Null {
		return errors.New("payload is null; leave it out to keep the original")
	}
	*p = newPayload(f.Value.Raw)
	return nil
}

var _ = Routes.Add("POST /api/v1/messages/:pid/:txn/retry", httpx.ReadWrite, httpx.ByPath,
	httpx.AnswerBody("replay", retryMessage), httpx.Strict|httpx.OptionalBody|httpx.NullBody, replayAudit)

func retryMessage(ctx context.Context, r *httpx.Request, body *retryBody) (httpx.Appended, error) {
	pid, txn := r.Param("pid"), r.Param("txn")
	id, err := queend.ParseID(pid)
	if err != nil {
		return nil, noDeadLetterAt(r, pid, txn, OnlyDeadLetters)
	}
	to := deadletter.ReplayTarget{Payload: string(body.Payload), OnlyGroup: body.OnlyGroup}
	out, err := r.Broker.DeadLetters.ReplayByAddress(ctx, r.Tenant, id, []byte(txn), to, r.Producer)
	switch {
	case isNotFound(err):
		return nil, noDeadLetterAt(r, pid, txn, OnlyDeadLetters)
	case err != nil:
		return nil, replayRefused(r, err)
	}
	return replayed(&out), nil
}

// addressDeleted confirms that the dead letters of one message were deleted.
type addressDeleted struct {
	Success       bool   `json:"success"`
	PartitionID   string `json:"partitionId"`
	TransactionID string `json:"transactionId"`
	Message       string `json:"message"`
}

var _ = Routes.Add("DELETE /api/v1/messages/:pid/:txn", httpx.ReadWrite, httpx.ByPath,
	httpx.Answer("delete", deleteMessage), httpx.Strict, httpx.Audit{Action: "dlq.delete", Details: "transactionId"})

// deleteMessage deletes the message's dead letters in all groups.
func deleteMessage(ctx context.Context, r *httpx.Request) (*addressDeleted, error) {
	pid, txn := r.Param("pid"), r.Param("txn")
	removed := 0
	if id, err := queend.ParseID(pid); err == nil {
		if removed, err = r.Broker.DeadLetters.DeleteAddress(ctx, r.Tenant, id, []byte(txn)); err != nil {
			return nil, err
		}
	}
	if removed == 0 {
		return nil, noDeadLetterAt(r, pid, txn, LiveMessagesStay)
	}
	return &addressDeleted{true, pid, txn, "Message deleted successfully"}, nil
}

// Messages of the 404 responses.
const (
	OnlyDeadLetters  = "No dead-letter row for this address. Only dead-lettered messages can be replayed"
	LiveMessagesStay = "No dead-letter row for this address. Live messages live in immutable segments and cannot be deleted"
	noSuchDeadLetter = "No dead-letter row with this id"
	messageNotFound  = "Message not found"
)

// NoDeadLetter is the 404 for a message that has no dead letter.
type NoDeadLetter struct {
	Success       bool   `json:"success"`
	PartitionID   string `json:"partitionId"`
	TransactionID string `json:"transactionId"`
	Error         string `json:"error"`
	Message       string `json:"message"`
}

func noDeadLetterAt(r *httpx.Request, pid, txn, message string) error {
	return r.Fail(fasthttp.StatusNotFound, NoDeadLetter{false, pid, txn, messageNotFound, message})
}

func isNotFound(err error) bool {
	var refused *engine.Refusal
	return errors.As(err, &refused) && refused.Code == engine.CodeNotFound
}

// NoDeadLetterToDelete is the 404 for deleting an unknown dead letter.
type NoDeadLetterToDelete struct {
	Success bool   `json:"success"`
	ID      string `json:"dlqId"`
	Error   string `json:"error"`
	Message string `json:"message"`
}

// deadLetterDeleted confirms that one dead letter was deleted.
type deadLetterDeleted struct {
	Success bool   `json:"success"`
	Deleted int    `json:"deleted"`
	ID      string `json:"dlqId"`
}

var _ = Routes.Add("DELETE /api/v1/dlq/:id", httpx.ReadWrite, httpx.ByPath, httpx.Answer("delete", deleteDeadLetter),
	httpx.Batches|httpx.Strict, httpx.Audit{Action: "dlq.delete", Details: "dlqId"})

func deleteDeadLetter(ctx context.Context, r *httpx.Request) (*deadLetterDeleted, error) {
	text := r.Param("id")
	found := false
	if id, err := queend.ParseID(text); err == nil {
		if found, err = r.Broker.DeadLetters.DeleteDeadLetter(ctx, r.Tenant, id); err != nil {
			return nil, err
		}
	}
	if !found {
		missing := NoDeadLetterToDelete{false, text, messageNotFound, noSuchDeadLetter}
		return nil, r.Fail(fasthttp.StatusNotFound, missing)
	}
	return &deadLetterDeleted{true, 1, text}, nil
}

var _ = Routes.Add("DELETE /api/v1/dlq", httpx.ReadWrite, httpx.Filtered, httpx.Answer("delete", purgeDeadLetters),
	deadLetterParams+" dryRun:boolean",
	httpx.Audit{Action: "dlq.delete", Details: deadLetterDetails + " deleted", Effect: "deleted"})

func purgeDeadLetters(ctx context.Context, r *httpx.Request) (*wire.DeadLettersPurged, error) {
	filter, dryRun := readDeadLetterFilters(r), r.Query.Flag("dryRun", false)
	r.Query.RequireValues("consumerGroup", "partition", "errorContains", "signature", "dlqId", "from", "to")
	if err := r.TakesOnly(); err != nil {
		return nil, err
	}
	if filter.Queue == nil {
		return nil, httpx.Invalid("queue is required")
	}
	out := wire.DeadLettersPurged{Success: true, Queue: *filter.Queue, DryRun: dryRun}
	var err error
	if dryRun {
		var page deadletter.DeadLetterPage
		page, err = r.Broker.DeadLetters.DeadLetters(ctx, filter)
		out.Matched = &page.Total
	} else {
		out.Deleted, err = r.Broker.DeadLetters.DeleteDeadLetters(ctx, filter)
	}
	if err != nil {
		return nil, err
	}
	if filter.Group != "" {
		out.Group = &filter.Group
	}
	return &out, nil
}

type bulkReplayBody struct {
	Queue     *string     `json:"queue"`
	Group     string      `json:"consumerGroup,omitempty" body:"filter"`
	Partition string      `json:"partition,omitempty" body:"filter"`
	Contains  httpx.Text  `json:"errorContains,omitempty" body:"filter"`
	Signature string      `json:"signature,omitempty" body:"filter"`
	ID        string      `json:"dlqId,omitempty" body:"filter"`
	From      httpx.Time  `json:"from,omitempty" body:"filter"`
	To        *httpx.Time `json:"to,omitempty" body:"filter"`
	Limit     int64       `json:"limit,omitempty"`
	OnlyGroup bool        `json:"onlyGroup,omitempty"`
	DryRun    bool        `json:"dryRun,omitempty"`
}

var _ = Routes.Add("POST /api/v1/dlq/replay", httpx.ReadWrite, httpx.ByHandler,
	httpx.AnswerBody("replay", replayDeadLetters), httpx.Strict,
	httpx.Audit{Action: "dlq.replay", Details: deadLetterDetails + " onlyGroup replayed", Effect: "replayed"})

// replayDeadLetters follows rule A4.
func replayDeadLetters(ctx context.Context, r *httpx.Request, body *bulkReplayBody) (*wire.LettersReplayed, error) {
	switch {
	case body.Queue == nil:
		return nil, httpx.Invalid("queue is required")
	case body.Limit < 0:
		return nil, httpx.Invalid("limit must not be negative")
	case !r.MayUse(*body.Queue):
		return nil, httpx.ErrResponded
	}
	filter := deadletter.DeadLetterQuery{
		Tenant: r.Tenant, Queue: body.Queue, Group: body.Group, Partition: body.Partition,
		ErrorContains: string(body.Contains), From: int64(body.From), Limit: int(min(body.Limit, 1<<31-1)),
	}
	if name, reason := narrow(&filter, body.Signature, body.ID); name != "" {
		return nil, httpx.Invalid(name + " " + reason)
	}
	if body.To != nil {
		filter.To = httpx.TimeBound(int64(*body.To))
	}
	replay := deadletter.BulkReplay{Query: filter, OnlyGroup: body.OnlyGroup, DryRun: body.DryRun, Producer: r.Producer}
	sum, err := r.Broker.DeadLetters.ReplayMatches(ctx, replay)
	if err != nil {
		return nil, replayRefused(r, err)
	}
	return &wire.LettersReplayed{
		Success: true, Matched: int64(sum.Matched), Replayed: int64(sum.Replayed), Duplicates: int64(sum.Duplicates),
		Failed: int64(sum.Failed), Remaining: int64(sum.Remaining),
	}, nil
}

type replayBody struct {
	retryBody
	Queue     *targetName `json:"queue,omitempty"`
	Partition *targetName `json:"partition,omitempty"`
}

// targetName is a name that is trimmed and must not be blank.
type targetName string

func (n *targetName) Decode(f httpx.Field) error {
	err := httpx.ReadText(f.Key, f.Value, (*string)(n))
	*n = targetName(strings.TrimSpace(string(*n)))
	if err == nil && *n == "" {
		return errors.New(f.Key + " must not be blank")
	}
	return err
}

var _ = Routes.Add("POST /api/v1/dlq/:id/replay", httpx.ReadWrite, httpx.ByHandler,
	httpx.AnswerBody("replay", replayDeadLetter), httpx.Strict|httpx.OptionalBody|httpx.NullBody, replayAudit,
	httpx.Batches)

func replayDeadLetter(ctx context.Context, r *httpx.Request, body *replayBody) (httpx.Appended, error) {
	to := deadletter.ReplayTarget{
		Queue: (*string)(body.Queue), Partition: (*string)(body.Partition),
		Payload: string(body.Payload), OnlyGroup: body.OnlyGroup,
	}
	if to.Queue != nil && !r.MayUse(*to.Queue) {
		return nil, httpx.ErrResponded
	}
	id, err := queend.ParseID(r.Param("id"))
	if err != nil {
		return nil, deadLetterGone(r)
	}
	out, err := r.Broker.DeadLetters.ReplayByID(ctx, r.Tenant, id, to, r.Producer)
	switch {
	case isNotFound(err):
		return nil, deadLetterGone(r)
	case err != nil:
		return nil, replayRefused(r, err)
	}
	return replayed(&out), nil
}

// GoneDeadLetter is the 404 for replaying an unknown dead letter.
type GoneDeadLetter struct {
	Success bool   `json:"success"`
	Result  string `json:"result"`
	ID      string `json:"dlqId"`
	Error   string `json:"error"`
	Message string `json:"message"`
}

func deadLetterGone(r *httpx.Request) error {
	id := r.Param("id")
	return r.Fail(fasthttp.StatusNotFound, GoneDeadLetter{false, "gone", id, messageNotFound, noSuchDeadLetter})
}

// replayRefused writes the error response of a replay. The dead letter remains.
func replayRefused(r *httpx.Request, err error) error {
	status, code, text := r.Classify(err, "replay")
	r.Code = code
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = append(dst, `{"success":false`...)
		if code == string(engine.CodeMaintenance) {
			dst = httpx.AppendText(dst, "result", "maintenance")
		}
		dst = httpx.AppendText(dst, "error", text)
		dst = httpx.AppendText(dst, "code", code)
		return append(httpx.AppendBool(dst, "dlqRowRemoved", false), '}')
	})
	return httpx.ErrResponded
}

func replayed(out *deadletter.Replayed) httpx.Appended {
	return func(dst []byte) []byte {
		dst = append(dst, `{"success":true`...)
		dst = httpx.AppendText(dst, "queue", out.Push.Queue)
		dst = httpx.AppendText(dst, "partition", out.Partition)
		dst = data.AppendPushResult(httpx.AppendKey(dst, "replayedAs"), 0, &out.Push)
		dst = httpx.AppendBool(dst, "dlqRowRemoved", !out.Duplicate)
		if out.Duplicate {
			dst = httpx.AppendText(dst, "result", "duplicate")
		} else {
			dst = httpx.AppendText(dst, "result", "moved")
		}
		dst = httpx.AppendText(dst, "consumerGroup", out.Group)
		dst = httpx.AppendID(dst, "dlqId", out.LetterID)
		return append(httpx.AppendText(dst, "originalTransactionId", string(out.OriginalTxn)), '}')
	}
}
