package adminapi

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/job"
)

// messageStatuses are the values of the status filter. No message is "failed", since a failed one
// is pending again or a dead letter, but dashboards offer that choice.
var messageStatuses = []string{"pending", "processing", "completed", "dead_letter", "failed"}

var _ = Routes.Add("GET /api/v1/messages", httpx.ReadOnly, httpx.Filtered, httpx.Answer("messages", listMessages),
	httpx.Params("queue partition namespace ns task status from:time to:time transactionId header contains "+
		"where consumerGroup scanLimit:integer after")+httpx.PageParams)

// listMessages follows docs/rules/rules.md, S6.
func listMessages(ctx context.Context, r *httpx.Request) (httpx.Streamed, error) {
	q := &r.Query
	filter := inspect.MessagesQuery{
		Tenant: r.Tenant, Queue: q.Optional("queue"), Partition: q.Text("partition", ""),
		Namespace: q.Text("namespace", q.Text("ns", "")), Task: q.Text("task", ""),
		Status: inspect.MessageStatus(q.OneOf("status", "", messageStatuses...)), From: q.Time("from", 0), To: q.Time("to", 0),
	}
	filter.Limit, filter.Offset = q.Page(200, 1000)
	if slices.ContainsFunc(searchParameters, q.Has) {
		return searchMessages(ctx, r, filter)
	}
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	page, err := r.Broker.Query.Messages(ctx, filter)
	if err != nil {
		return nil, err
	}
	clock := r.Clock()
	return func(_ context.Context, o *httpx.Output) error {
		err := openMessages(o, clock, page)
		o.Text("}")
		return err
	}, nil
}

// openMessages writes the members that a listing and a search share, and leaves the object open.
func openMessages(o *httpx.Output, clock broker.Clock, page *inspect.MessagesPage) error {
	o.Text(`{"messages":[`)
	err := httpx.AppendEach(o, page.Messages, httpx.WithClock(clock, appendListed))
	o.Text(`],"mode":`)
	o.Buf = httpx.AppendInt(appendMode(o.Buf, &page.Mode), "total", int64(len(page.Messages)))
	return err
}

func appendMode(dst []byte, m *inspect.MessageMode) []byte {
	dst = strconv.AppendBool(append(dst, `{"hasQueueMode":`...), m.HasQueueMode)
	dst = httpx.AppendInt(dst, "busGroupsCount", int64(m.Groups))
	return append(httpx.AppendText(dst, "type", m.Type), '}')
}

// appendMessage writes the members that the listing and the detail of a message share, and leaves
// the object open.
func appendMessage(dst []byte, clock broker.Clock, m *inspect.Message) []byte {
	dst = append(dst, `{"id":"`...)
	dst = append(m.ID.Append(dst), '"')
	dst = httpx.AppendText(dst, "transactionId", string(m.TxnID))
	dst = httpx.AppendID(dst, "partitionId", m.PartitionUUID)
	dst = httpx.AppendText(dst, "queuePath", m.Queue+"/"+m.Partition)
	dst = httpx.AppendText(dst, "queue", m.Queue)
	dst = httpx.AppendText(dst, "partition", m.Partition)
	dst = httpx.AppendText(dst, "status", string(m.Status))
	dst = httpx.AppendIDOrNull(dst, "traceId", m.TraceID)
	dst = httpx.AppendTextIf(dst, "producerSub", m.HasProducer, m.Producer)
	dst = httpx.AppendTime(dst, "createdAt", clock.CreatedAt(m.PartitionUUID, m.Time), wire.LayoutMillis)
	dst = httpx.AppendTimeOrNull(dst, "leaseExpiresAt", httpx.WallOrNil(clock, m.LeaseExpires), wire.LayoutMicros)
	dst = httpx.AppendInt(dst, "offset", int64(m.Offset))
	dst = httpx.AppendRaw(dst, "data", m.Payload)
	dst = httpx.AppendRaw(dst, "payload", m.Payload)
	dst = httpx.AppendHeaders(appendReplay(dst, m.ReplayedAs), m.Headers)
	return httpx.AppendOptions(dst, &m.Message, clock.CreatedAt(m.PartitionUUID, m.Time))
}

func appendReplay(dst []byte, txn string) []byte {
	if txn == "" {
		return dst
	}
	return httpx.AppendText(dst, "replayedAs", txn)
}

// appendListed writes a message of the listing.
func appendListed(dst []byte, clock broker.Clock, m *inspect.Message) []byte {
	dst = appendMessage(dst, clock, m)
	// A string, because some JSON parsers lose digits of a 64-bit number.
	dst = httpx.AppendText(dst, "txnHash", strconv.FormatUint(m.TxnHash, 10))
	dst = httpx.AppendText(dst, "namespace", m.Namespace)
	dst = httpx.AppendText(dst, "task", m.Task)
	dst = httpx.AppendTextIf(dst, "queueStatus", m.QueueStatus != "", string(m.QueueStatus))
	dst = strconv.AppendInt(append(dst, `,"busStatus":{"consumedBy":`...), int64(m.ConsumedBy), 10)
	dst = append(httpx.AppendInt(dst, "totalGroups", int64(m.TotalGroups)), '}')
	dst = httpx.AppendBool(dst, "payloadAvailable", true)
	dst = strconv.AppendUint(append(dst, `,"segment":{"seq":`...), uint64(m.Segment), 10)
	return append(httpx.AppendInt(dst, "frameIdx", m.FrameIndex), "}}"...)
}

var _ = Routes.Add("GET /api/v1/messages/:pid/:txn", httpx.ReadOnly, httpx.ByPath, httpx.Answer("message", getMessage),
	httpx.Params("offset:integer"))

func getMessage(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	offset := queend.Offset(r.Query.Int("offset", int64(queend.NoOffset)))
	if offset < 0 && r.Query.Has("offset") {
		r.Query.Reject("offset", "less than 0")
	}
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	d, err := r.Broker.Query.MessageByAddress(ctx, r.Tenant, r.Param("pid"), []byte(r.Param("txn")), offset)
	if err != nil {
		return nil, err
	}
	return func(dst []byte) []byte { return appendMessageDetail(dst, r.Clock(), d) }, nil
}

func appendMessageDetail(dst []byte, clock broker.Clock, d *inspect.MessageDetail) []byte {
	dst = appendMessage(dst, clock, &d.Message)
	namespace, task := labelsOf(&d.Message)
	dst = httpx.AppendText(dst, "namespace", namespace)
	dst = httpx.AppendText(dst, "task", task)
	dst = httpx.AppendBool(dst, "isEncrypted", d.WasEncrypted)
	dst = httpx.AppendTextIf(dst, "errorMessage", d.Dead, d.Error)
	if d.LastError != "" {
		dst = httpx.AppendText(dst, "lastError", d.LastError)
	}
	dst = httpx.AppendInt(dst, "retryCount", d.Retries)
	dst = httpx.AppendKey(dst, "consumerGroups")
	dst = httpx.AppendList(dst, len(d.Groups), func(dst []byte, i int) []byte {
		g := &d.Groups[i]
		dst = httpx.AppendString(append(dst, `{"name":`...), g.Group)
		dst = httpx.AppendText(dst, "group", g.Group)
		dst = httpx.AppendBool(dst, "consumed", g.Consumed)
		dst = httpx.AppendText(dst, "status", string(g.Status))
		dst = appendReplay(appendJobOfGroup(dst, g.Job), d.ReplayIn(g.Job))
		if !g.DeadLetter.IsZero() {
			dst = httpx.AppendID(dst, "deadLetterId", g.DeadLetter)
		}
		return append(httpx.AppendTimeOrNull(dst, "leaseExpiresAt", httpx.WallOrNil(clock, g.LeaseExpires),
			wire.LayoutMicros), '}')
	})
	dst = appendMode(httpx.AppendKey(dst, "mode"), &d.Mode)
	dst = strconv.AppendInt(append(dst, `,"queueConfig":{"leaseTime":`...), d.Options.LeaseTime, 10)
	dst = httpx.AppendInt(dst, "retryLimit", d.Options.RetryLimit)
	dst = httpx.AppendInt(dst, "retryDelay", d.Options.RetryDelay)
	dst = httpx.AppendInt(dst, "ttl", d.Options.TTL)
	return append(httpx.AppendInt(dst, "priority", d.Options.Priority), "}}"...)
}

// appendJobOfGroup writes what a group knows of the job of a message (J1).
func appendJobOfGroup(dst []byte, j *job.Job) []byte {
	if j == nil {
		return dst
	}
	if j.State != "" {
		dst = httpx.AppendText(dst, "jobState", string(j.State))
	}
	if j.Attempts > 0 {
		dst = httpx.AppendInt(httpx.AppendInt(dst, "attempts", j.Attempts), "retryCount", j.Failures)
	}
	if j.Error != "" {
		dst = httpx.AppendText(dst, "lastError", j.Error)
	}
	return dst
}

// labelsOf returns the namespace and task of a message's queue. They default to the first two
// dot-separated parts of the queue's name.
func labelsOf(m *inspect.Message) (namespace, task string) {
	parts := strings.SplitN(m.Queue, ".", 3)
	namespace, task = cmp.Or(m.Namespace, parts[0]), m.Task
	if task == "" && len(parts) > 1 {
		task = parts[1]
	}
	return namespace, task
}
