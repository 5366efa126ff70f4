package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

// Default and maximum size of a page of dead letters.
const (
	deadLetterLimit = 100
	maxDeadLetters  = 10000
)

// The filters of dead letters, as the parameters of a route and as the details of an audit entry.
const (
	deadLetterParams  httpx.Params = "queue consumerGroup partition errorContains from:time to:time"
	deadLetterDetails              = "queue consumerGroup partition errorContains from to dryRun"
)

// readDeadLetterFilters reads the filters of a listing or a purge (docs/rules/rules.md, S6, A4).
func readDeadLetterFilters(r *httpx.Request) broker.DeadLetterQuery {
	q := &r.Query
	return broker.DeadLetterQuery{
		Tenant: r.Tenant, Queue: q.Optional("queue"), Group: q.Text("consumerGroup", ""),
		Partition: q.Text("partition", ""), ErrorContains: string(q.Args.Peek("errorContains")),
		From: q.Time("from", 0), To: q.Time("to", 0),
	}
}

var _ = Routes.Add("GET /api/v1/dlq", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listDeadLetters),
	deadLetterParams+httpx.PageParams)

func listDeadLetters(r *httpx.Request) {
	filter := readDeadLetterFilters(r)
	filter.Limit, filter.Offset = r.Query.Page(deadLetterLimit, maxDeadLetters)
	if r.BadQuery() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	page, err := r.Broker.DeadLetters(ctx, filter)
	if err != nil {
		r.Refuse(err, "dlq")
		return
	}
	clock := r.Clock()
	r.Stream(fasthttp.StatusOK, "dlq", func(_ context.Context, o *httpx.Output) error {
		o.Text(`{"messages":[`)
		err := httpx.AppendEach(o, page.Letters, httpx.WithClock(clock, appendDeadLetter))
		o.Buf = fmt.Appendf(o.Buf, `],"pagination":{"limit":%d,"offset":%d},"total":%d,"totalCount":%d}`,
			filter.Limit, filter.Offset, len(page.Letters), page.Total)
		return err
	})
}

func appendDeadLetter(dst []byte, clock broker.Clock, l *broker.DeadLetter) []byte {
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
	dst = httpx.AppendTime(dst, "createdAt", clock.Wall(l.FailedAt), httpx.LayoutMillis)
	dst = httpx.AppendTime(dst, "failedAt", clock.Wall(l.FailedAt), httpx.LayoutMillis)
	dst = httpx.AppendInt(dst, "offset", int64(l.Offset))
	dst = httpx.AppendTime(dst, "enqueuedAt", clock.CreatedAt(l.PartitionUUID, l.EnqueuedAt), httpx.LayoutMillis)
	dst = httpx.AppendInt(dst, "attempts", l.Attempts)
	dst = httpx.AppendTextIf(dst, "originalProducerSub", l.HasProducer, l.Producer)
	if l.LastError != "" {
		dst = httpx.AppendText(dst, "lastError", l.LastError)
	}
	if l.Headers != nil {
		dst = httpx.AppendRaw(dst, "headers", l.Headers)
	}
	if l.Encrypted {
		dst = httpx.AppendBool(dst, "isEncrypted", true)
	}
	return append(dst, '}')
}

var replayAudit = httpx.Audit{
	Action: "dlq.replay", Effect: "dlqRowRemoved",
	Details: "dlqId originalTransactionId consumerGroup queue partition payload onlyGroup",
}

var _ = Routes.Add("POST /api/v1/messages/:pid/:txn/retry", httpx.ReadWrite, httpx.ByPath, httpx.Plain(retryMessage),
	replayAudit)

func retryMessage(r *httpx.Request) {
	to, ok := readReplayTarget(r, "payload", "onlyGroup")
	if !ok {
		return
	}
	pid, txn := r.Param("pid"), r.Param("txn")
	id, err := queend.ParseID(pid)
	if err != nil {
		noDeadLetterAt(r, pid, txn, OnlyDeadLetters)
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	out, err := r.Broker.ReplayByAddressTo(ctx, r.Tenant, id, []byte(txn), to, r.Producer)
	switch {
	case isNotFound(err):
		noDeadLetterAt(r, pid, txn, OnlyDeadLetters)
	case err != nil:
		replayRefused(r, err)
	default:
		respondReplayed(r, &out)
	}
}

// AddressDeleted confirms that the dead letters of one message were deleted.
type AddressDeleted struct {
	Success       bool   `json:"success"`
	PartitionID   string `json:"partitionId"`
	TransactionID string `json:"transactionId"`
	Message       string `json:"message"`
}

var _ = Routes.Add("DELETE /api/v1/messages/:pid/:txn", httpx.ReadWrite, httpx.ByPath, httpx.Plain(deleteMessage),
	httpx.Audit{Action: "dlq.delete", Details: "transactionId"})

// deleteMessage deletes the message's dead letters in all groups.
func deleteMessage(r *httpx.Request) {
	if !r.TakesOnly() {
		return
	}
	pid, txn := r.Param("pid"), r.Param("txn")
	removed := 0
	if id, err := queend.ParseID(pid); err == nil {
		ctx, cancel := r.StatementContext()
		defer cancel()
		if removed, err = r.Broker.DeleteAddress(ctx, r.Tenant, id, []byte(txn)); err != nil {
			r.Refuse(err, "delete")
			return
		}
	}
	if removed == 0 {
		noDeadLetterAt(r, pid, txn, LiveMessagesStay)
		return
	}
	r.Respond(fasthttp.StatusOK, AddressDeleted{true, pid, txn, "Message deleted successfully"})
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

func noDeadLetterAt(r *httpx.Request, pid, txn, message string) {
	r.Respond(fasthttp.StatusNotFound, NoDeadLetter{false, pid, txn, messageNotFound, message})
}

func isNotFound(err error) bool {
	var refused *broker.Refusal
	return errors.As(err, &refused) && refused.Code == broker.CodeNotFound
}

// NoDeadLetterToDelete is the 404 for deleting an unknown dead letter.
type NoDeadLetterToDelete struct {
	Success bool   `json:"success"`
	ID      string `json:"dlqId"`
	Error   string `json:"error"`
	Message string `json:"message"`
}

// DeadLetterDeleted confirms that one dead letter was deleted.
type DeadLetterDeleted struct {
	Success bool   `json:"success"`
	Deleted int    `json:"deleted"`
	ID      string `json:"dlqId"`
}

var _ = Routes.Add("DELETE /api/v1/dlq/:id", httpx.ReadWrite, httpx.ByPath, httpx.Plain(deleteDeadLetter),
	httpx.Audit{Action: "dlq.delete", Details: "dlqId"})

func deleteDeadLetter(r *httpx.Request) {
	if !r.TakesOnly() {
		return
	}
	text := r.Param("id")
	found := false
	if id, err := queend.ParseID(text); err == nil {
		ctx, cancel := r.StatementContext()
		defer cancel()
		if found, err = r.Broker.DeleteDeadLetter(ctx, r.Tenant, id); err != nil {
			r.Refuse(err, "delete")
			return
		}
	}
	if !found {
		r.Respond(fasthttp.StatusNotFound, NoDeadLetterToDelete{false, text, messageNotFound, noSuchDeadLetter})
		return
	}
	r.Respond(fasthttp.StatusOK, DeadLetterDeleted{true, 1, text})
}

// DeadLettersPurged is the response to DELETE /api/v1/dlq.
type DeadLettersPurged struct {
	Success bool    `json:"success"`
	Deleted int     `json:"deleted"`
	Queue   string  `json:"queue"`
	Group   *string `json:"consumerGroup"`
	DryRun  bool    `json:"dryRun,omitempty"`
	Matched *int    `json:"matched,omitempty"` // how many a dry run would delete
}

// deadLetterFilters are the optional filters of a purge and of a bulk replay.
var deadLetterFilters = []string{"consumerGroup", "partition", "errorContains", "from", "to"}

var _ = Routes.Add("DELETE /api/v1/dlq", httpx.ReadWrite, httpx.Filtered, httpx.Plain(purgeDeadLetters),
	deadLetterParams+" dryRun:boolean",
	httpx.Audit{Action: "dlq.delete", Details: deadLetterDetails + " deleted", Effect: "deleted"})

func purgeDeadLetters(r *httpx.Request) {
	filter, dryRun := readDeadLetterFilters(r), r.Query.Flag("dryRun", false)
	r.Query.RequireValues(deadLetterFilters...)
	if !r.TakesOnly() {
		return
	}
	if filter.Queue == nil {
		r.BadRequest("queue is required")
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	out := DeadLettersPurged{Success: true, Queue: *filter.Queue, DryRun: dryRun}
	var err error
	if dryRun {
		var page broker.DeadLetterPage
		page, err = r.Broker.DeadLetters(ctx, filter)
		out.Matched = &page.Total
	} else {
		out.Deleted, err = r.Broker.DeleteDeadLetters(ctx, filter)
	}
	if err != nil {
		r.Refuse(err, "delete")
		return
	}
	if filter.Group != "" {
		out.Group = &filter.Group
	}
	r.Respond(fasthttp.StatusOK, out)
}

// DeadLettersReplayed is the response to POST /api/v1/dlq/replay.
type DeadLettersReplayed struct {
	Success    bool `json:"success"`
	Matched    int  `json:"matched"`
	Replayed   int  `json:"replayed"`
	Duplicates int  `json:"duplicates"`
	Failed     int  `json:"failed"`
	Remaining  int  `json:"remaining"`
}

var _ = Routes.Add("POST /api/v1/dlq/replay", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(replayDeadLetters),
	httpx.Audit{Action: "dlq.replay", Details: deadLetterDetails + " onlyGroup replayed", Effect: "replayed"})

// replayDeadLetters follows rule A4.
func replayDeadLetters(r *httpx.Request) {
	filter := broker.DeadLetterQuery{Tenant: r.Tenant}
	limit, dryRun, onlyGroup := int64(0), false, false
	members := append([]string{"queue", "limit", "dryRun", "onlyGroup"}, deadLetterFilters...)
	ok := r.ReadExactBody(false, members, func(key string, v jsonscan.Value) error {
		if v.Kind == jsonscan.Null {
			return nil
		}
		if slices.Contains(deadLetterFilters, key) && httpx.ScalarText(v) == "" {
			return errors.New(key + " is " + httpx.EmptyFilter)
		}
		switch key {
		case "queue":
			filter.Queue = new(string)
			return httpx.ReadText(key, v, filter.Queue)
		case "consumerGroup":
			return httpx.ReadText(key, v, &filter.Group)
		case "partition":
			return httpx.ReadText(key, v, &filter.Partition)
		case "errorContains":
			return httpx.ReadPlainText(key, v, &filter.ErrorContains)
		case "from":
			return httpx.ReadTime(key, v, &filter.From)
		case "to":
			err := httpx.ReadTime(key, v, &filter.To)
			filter.To = httpx.TimeBound(filter.To)
			return err
		case "limit":
			return httpx.ReadInt(key, v, &limit)
		case "dryRun":
			return httpx.ReadBool(key, v, &dryRun)
		case "onlyGroup":
			return httpx.ReadBool(key, v, &onlyGroup)
		}
		return nil
	})
	switch {
	case !ok:
		return
	case filter.Queue == nil:
		r.BadRequest("queue is required")
		return
	case limit < 0:
		r.BadRequest("limit must not be negative")
		return
	case !r.MayUse(*filter.Queue):
		return
	}
	filter.Limit = int(min(limit, 1<<31-1))
	ctx, cancel := r.StatementContext()
	defer cancel()
	sum, err := r.Broker.ReplayMatches(ctx, broker.BulkReplay{Query: filter, OnlyGroup: onlyGroup, DryRun: dryRun, Producer: r.Producer})
	if err != nil {
		replayRefused(r, err)
		return
	}
	r.Respond(fasthttp.StatusOK, DeadLettersReplayed{true, sum.Matched, sum.Replayed, sum.Duplicates, sum.Failed, sum.Remaining})
}

var _ = Routes.Add("POST /api/v1/dlq/:id/replay", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(replayDeadLetter),
	replayAudit)

func replayDeadLetter(r *httpx.Request) {
	text := r.Param("id")
	to, ok := readReplayTarget(r, "queue", "partition", "payload", "onlyGroup")
	if !ok || to.Queue != nil && !r.MayUse(*to.Queue) {
		return
	}
	id, err := queend.ParseID(text)
	if err != nil {
		deadLetterGone(r, text)
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	out, err := r.Broker.ReplayByID(ctx, r.Tenant, id, to, r.Producer)
	switch {
	case isNotFound(err):
		deadLetterGone(r, text)
	case err != nil:
		replayRefused(r, err)
	default:
		respondReplayed(r, &out)
	}
}

// readReplayTarget reads the optional members of a replay. Names are trimmed and must not be
// blank. It returns false if it has written an error response.
func readReplayTarget(r *httpx.Request, members ...string) (to broker.ReplayTarget, ok bool) {
	if r.SaysNoBody() {
		return to, r.TakesOnly()
	}
	ok = r.ReadExactBody(true, members, func(key string, v jsonscan.Value) error {
		switch {
		case key == "payload" && v.Kind == jsonscan.Null:
			return errors.New("payload is null; leave it out to keep the original")
		case key == "payload":
			to.Payload = string(v.Raw)
			return nil
		case v.Kind == jsonscan.Null:
			return nil
		case key == "onlyGroup":
			return httpx.ReadBool(key, v, &to.OnlyGroup)
		}
		name := ""
		if err := httpx.ReadText(key, v, &name); err != nil {
			return err
		}
		if name = strings.TrimSpace(name); name == "" {
			return errors.New(key + " must not be blank")
		}
		if key == "queue" {
			to.Queue = &name
		} else {
			to.Partition = &name
		}
		return nil
	})
	return to, ok
}

// GoneDeadLetter is the 404 for replaying an unknown dead letter.
type GoneDeadLetter struct {
	Success bool   `json:"success"`
	Result  string `json:"result"`
	ID      string `json:"dlqId"`
	Error   string `json:"error"`
	Message string `json:"message"`
}

func deadLetterGone(r *httpx.Request, id string) {
	r.Respond(fasthttp.StatusNotFound, GoneDeadLetter{false, "gone", id, messageNotFound, noSuchDeadLetter})
}

// replayRefused writes the error response of a replay. The dead letter remains.
func replayRefused(r *httpx.Request, err error) {
	status, code, text := r.Classify(err, "replay")
	r.Code = code
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = append(dst, `{"success":false`...)
		if code == string(broker.CodeMaintenance) {
			dst = httpx.AppendText(dst, "result", "maintenance")
		}
		dst = httpx.AppendText(dst, "error", text)
		dst = httpx.AppendText(dst, "code", code)
		return append(httpx.AppendBool(dst, "dlqRowRemoved", false), '}')
	})
}

func respondReplayed(r *httpx.Request, out *broker.Replayed) {
	r.WriteJSON(fasthttp.StatusOK, func(dst []byte) []byte {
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
	})
}
