package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/jsonscan"
	"queend/broker"
)

// Bounds of a page of dead letters.
const (
	deadLetterLimit = 100
	maxDeadLetters  = 10000
)

// readDeadLetterFilters reads what chooses dead letters, in a listing and in a
// purge alike (docs/rules.md, S6, A4).
func readDeadLetterFilters(r *request) broker.DeadLetterQuery {
	q := &r.query
	return broker.DeadLetterQuery{
		Tenant: r.tenant, Queue: q.optional("queue"), Group: q.text("consumerGroup", ""),
		Partition: q.text("partition", ""), ErrorContains: string(q.args.Peek("errorContains")),
		From: q.time("from", 0), To: q.time("to", 0),
	}
}

// listDeadLetters answers GET /api/v1/dlq.
func listDeadLetters(r *request) {
	filter := readDeadLetterFilters(r)
	filter.Limit, filter.Offset = r.query.page(deadLetterLimit, maxDeadLetters)
	if r.badQuery() {
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	page, err := r.broker.DeadLetters(ctx, filter)
	if err != nil {
		r.refuse(err, "dlq")
		return
	}
	r.stream(fasthttp.StatusOK, "dlq", func(_ context.Context, o *output) error {
		o.text(`{"messages":[`)
		err := appendEach(o, page.Letters, appendDeadLetter)
		o.buf = fmt.Appendf(o.buf, `],"pagination":{"limit":%d,"offset":%d},"total":%d,"totalCount":%d}`,
			filter.Limit, filter.Offset, len(page.Letters), page.Total)
		return err
	})
}

func appendDeadLetter(dst []byte, l *broker.DeadLetter) []byte {
	dst = append(dst, `{"id":"`...)
	dst = append(l.ID.Append(dst), '"')
	dst = appendText(dst, "transactionId", string(l.TxnID))
	dst = appendID(dst, "partitionId", l.PartitionUUID)
	dst = appendText(dst, "queue", l.Queue)
	dst = appendText(dst, "partition", l.Partition)
	dst = appendText(dst, "consumerGroup", l.Group)
	dst = appendText(dst, "errorMessage", l.Error)
	dst = appendInt(dst, "retryCount", l.RetryCount)
	dst = appendRaw(dst, "data", l.Payload)
	dst = appendNull(dst, "producerSub")
	// Clients read the time of the failure as the row's creation.
	dst = appendTime(dst, "createdAt", l.FailedAt, layoutMillis)
	dst = appendTime(dst, "failedAt", l.FailedAt, layoutMillis)
	dst = appendInt(dst, "offset", int64(l.Offset))
	dst = appendTime(dst, "enqueuedAt", l.EnqueuedAt, layoutMillis)
	dst = appendInt(dst, "attempts", l.Attempts)
	if l.HasProducer {
		dst = appendText(dst, "originalProducerSub", string(l.Producer))
	} else {
		dst = appendNull(dst, "originalProducerSub")
	}
	if l.Headers != nil {
		dst = appendRaw(dst, "headers", l.Headers)
	}
	if l.Encrypted {
		dst = appendBool(dst, "isEncrypted", true)
	}
	return append(dst, '}')
}

// retryMessage answers POST /api/v1/messages/:pid/:txn/retry.
func retryMessage(r *request) {
	if !r.takesOnly() {
		return
	}
	pid, txn := r.param("pid"), r.param("txn")
	id, err := queend.ParseID(pid)
	if err != nil {
		noDeadLetterAt(r, pid, txn, onlyDeadLetters)
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	out, err := r.broker.ReplayByAddress(ctx, r.tenant, id, []byte(txn), r.producer)
	switch {
	case isNotFound(err):
		noDeadLetterAt(r, pid, txn, onlyDeadLetters)
	case err != nil:
		replayRefused(r, err)
	default:
		respondReplayed(r, &out)
	}
}

// addressDeleted says that the dead letters of an address are gone.
type addressDeleted struct {
	Success       bool   `json:"success"`
	PartitionID   string `json:"partitionId"`
	TransactionID string `json:"transactionId"`
	Message       string `json:"message"`
}

// deleteMessage answers DELETE /api/v1/messages/:pid/:txn: the dead letters
// of the address go, those of all groups.
func deleteMessage(r *request) {
	if !r.takesOnly() {
		return
	}
	pid, txn := r.param("pid"), r.param("txn")
	removed := 0
	if id, err := queend.ParseID(pid); err == nil {
		ctx, cancel := r.statementContext()
		defer cancel()
		if removed, err = r.broker.DeleteAddress(ctx, r.tenant, id, []byte(txn)); err != nil {
			r.refuse(err, "delete")
			return
		}
	}
	if removed == 0 {
		noDeadLetterAt(r, pid, txn, liveMessagesStay)
		return
	}
	r.respond(fasthttp.StatusOK, addressDeleted{true, pid, txn, "Message deleted successfully"})
}

// What is said when there is no dead letter.
const (
	onlyDeadLetters  = "No dead-letter row for this address. Only dead-lettered messages can be replayed"
	liveMessagesStay = "No dead-letter row for this address. Live messages live in immutable segments and cannot be deleted"
	noSuchDeadLetter = "No dead-letter row with this id"
	messageNotFound  = "Message not found"
)

// noDeadLetter says that an address has no dead letter.
type noDeadLetter struct {
	Success       bool   `json:"success"`
	PartitionID   string `json:"partitionId"`
	TransactionID string `json:"transactionId"`
	Error         string `json:"error"`
	Message       string `json:"message"`
}

func noDeadLetterAt(r *request, pid, txn, message string) {
	r.respond(fasthttp.StatusNotFound, noDeadLetter{false, pid, txn, messageNotFound, message})
}

func isNotFound(err error) bool {
	var refused *broker.Refusal
	return errors.As(err, &refused) && refused.Code == broker.CodeNotFound
}

// noDeadLetterToDelete says that no dead letter has the id.
type noDeadLetterToDelete struct {
	Success bool   `json:"success"`
	ID      string `json:"dlqId"`
	Error   string `json:"error"`
	Message string `json:"message"`
}

// deadLetterDeleted says that a dead letter is gone.
type deadLetterDeleted struct {
	Success bool   `json:"success"`
	Deleted int    `json:"deleted"`
	ID      string `json:"dlqId"`
}

// deleteDeadLetter answers DELETE /api/v1/dlq/:id.
func deleteDeadLetter(r *request) {
	if !r.takesOnly() {
		return
	}
	text := r.param("id")
	found := false
	if id, err := queend.ParseID(text); err == nil {
		ctx, cancel := r.statementContext()
		defer cancel()
		if found, err = r.broker.DeleteDeadLetter(ctx, r.tenant, id); err != nil {
			r.refuse(err, "delete")
			return
		}
	}
	if !found {
		r.respond(fasthttp.StatusNotFound, noDeadLetterToDelete{false, text, messageNotFound, noSuchDeadLetter})
		return
	}
	r.respond(fasthttp.StatusOK, deadLetterDeleted{true, 1, text})
}

// deadLettersPurged is the answer of DELETE /api/v1/dlq.
type deadLettersPurged struct {
	Success bool    `json:"success"`
	Deleted int     `json:"deleted"`
	Queue   string  `json:"queue"`
	Group   *string `json:"consumerGroup"`
	DryRun  bool    `json:"dryRun,omitempty"`
	Matched *int    `json:"matched,omitempty"` // what a dry run would delete
}

// deadLetterFilters are the optional filters of a purge and of a bulk replay.
var deadLetterFilters = []string{"consumerGroup", "partition", "errorContains", "from", "to"}

// purgeDeadLetters answers DELETE /api/v1/dlq.
func purgeDeadLetters(r *request) {
	filter, dryRun := readDeadLetterFilters(r), r.query.flag("dryRun", false)
	r.query.requireValues(deadLetterFilters...)
	if !r.takesOnly(append([]string{"queue", "dryRun"}, deadLetterFilters...)...) {
		return
	}
	if filter.Queue == nil {
		r.badRequest("queue is required")
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	out := deadLettersPurged{Success: true, Queue: *filter.Queue, DryRun: dryRun}
	var err error
	if dryRun {
		var page broker.DeadLetterPage
		page, err = r.broker.DeadLetters(ctx, filter)
		out.Matched = &page.Total
	} else {
		out.Deleted, err = r.broker.DeleteDeadLetters(ctx, filter)
	}
	if err != nil {
		r.refuse(err, "delete")
		return
	}
	if filter.Group != "" {
		out.Group = &filter.Group
	}
	r.respond(fasthttp.StatusOK, out)
}

// deadLettersReplayed is the answer of POST /api/v1/dlq/replay.
type deadLettersReplayed struct {
	Success    bool `json:"success"`
	Matched    int  `json:"matched"`
	Replayed   int  `json:"replayed"`
	Duplicates int  `json:"duplicates"`
	Failed     int  `json:"failed"`
	Remaining  int  `json:"remaining"`
}

// replayDeadLetters answers POST /api/v1/dlq/replay (A4).
func replayDeadLetters(r *request) {
	filter := broker.DeadLetterQuery{Tenant: r.tenant}
	limit, dryRun := int64(0), false
	members := append([]string{"queue", "limit", "dryRun"}, deadLetterFilters...)
	ok := r.readExactBody(false, members, func(key string, v jsonscan.Value) error {
		if v.Kind == jsonscan.Null {
			return nil
		}
		if slices.Contains(deadLetterFilters, key) && scalarText(v) == "" {
			return errors.New(key + " is " + emptyFilter)
		}
		switch key {
		case "queue":
			filter.Queue = new(string)
			return readText(key, v, filter.Queue)
		case "consumerGroup":
			return readText(key, v, &filter.Group)
		case "partition":
			return readText(key, v, &filter.Partition)
		case "errorContains":
			return readPlainText(key, v, &filter.ErrorContains)
		case "from":
			return readTime(key, v, &filter.From)
		case "to":
			err := readTime(key, v, &filter.To)
			filter.To = timeBound(filter.To)
			return err
		case "limit":
			return readInt(key, v, &limit)
		case "dryRun":
			return readBool(key, v, &dryRun)
		}
		return nil
	})
	switch {
	case !ok:
		return
	case filter.Queue == nil:
		r.badRequest("queue is required")
		return
	case limit < 0:
		r.badRequest("limit must not be negative")
		return
	}
	filter.Limit = int(min(limit, 1<<31-1))
	ctx, cancel := r.statementContext()
	defer cancel()
	sum, err := r.broker.ReplayDeadLetters(ctx, filter, dryRun, r.producer)
	if err != nil {
		replayRefused(r, err)
		return
	}
	r.respond(fasthttp.StatusOK, deadLettersReplayed{true, sum.Matched, sum.Replayed, sum.Duplicates, sum.Failed, sum.Remaining})
}

// replayDeadLetter answers POST /api/v1/dlq/:id/replay.
func replayDeadLetter(r *request) {
	text := r.param("id")
	to, ok := readReplayTarget(r)
	if !ok {
		return
	}
	id, err := queend.ParseID(text)
	if err != nil {
		deadLetterGone(r, text)
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	out, err := r.broker.ReplayByID(ctx, r.tenant, id, to, r.producer)
	switch {
	case isNotFound(err):
		deadLetterGone(r, text)
	case err != nil:
		replayRefused(r, err)
	default:
		respondReplayed(r, &out)
	}
}

// readReplayTarget reads where a dead letter shall go. Blanks around names
// are cut off, and nothing may be left of a name that is blank. It returns false when it
// has answered with a refusal.
func readReplayTarget(r *request) (to broker.ReplayTarget, ok bool) {
	ok = r.readExactBody(true, []string{"queue", "partition"}, func(key string, v jsonscan.Value) error {
		if v.Kind == jsonscan.Null {
			return nil
		}
		name := ""
		if err := readText(key, v, &name); err != nil {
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

// goneDeadLetter says that there is no dead letter to replay.
type goneDeadLetter struct {
	Success bool   `json:"success"`
	Result  string `json:"result"`
	ID      string `json:"dlqId"`
	Error   string `json:"error"`
	Message string `json:"message"`
}

func deadLetterGone(r *request, id string) {
	r.respond(fasthttp.StatusNotFound, goneDeadLetter{false, "gone", id, messageNotFound, noSuchDeadLetter})
}

// replayRefused answers for a replay that the broker refused: the row stays.
func replayRefused(r *request, err error) {
	status, code, text := r.classify(err, "replay")
	r.code = code
	r.writeJSON(status, func(dst []byte) []byte {
		dst = append(dst, `{"success":false`...)
		if code == string(broker.CodeMaintenance) {
			dst = appendText(dst, "result", "maintenance")
		}
		dst = appendText(dst, "error", text)
		dst = appendText(dst, "code", code)
		return append(appendBool(dst, "dlqRowRemoved", false), '}')
	})
}

func respondReplayed(r *request, out *broker.Replayed) {
	r.writeJSON(fasthttp.StatusOK, func(dst []byte) []byte {
		dst = append(dst, `{"success":true`...)
		dst = appendText(dst, "queue", out.Push.Queue)
		dst = appendText(dst, "partition", out.Partition)
		dst = appendPushResult(appendKey(dst, "replayedAs"), 0, &out.Push)
		dst = appendBool(dst, "dlqRowRemoved", !out.Duplicate)
		if out.Duplicate {
			dst = appendText(dst, "result", "duplicate")
		} else {
			dst = appendText(dst, "result", "moved")
		}
		dst = appendText(dst, "consumerGroup", out.Group)
		dst = appendID(dst, "dlqId", out.LetterID)
		return append(appendText(dst, "originalTransactionId", string(out.OriginalTxn)), '}')
	})
}
