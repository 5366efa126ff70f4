package timerapi

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"strings"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/timer"
)

var _ = Routes.Add("GET /api/v1/timers/:queue/*timerKey", httpx.ReadOnly, httpx.ByPath, httpx.Answer("timers", peek),
	httpx.FamilyTimers, httpx.Params("decrypt:boolean"))

func peek(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	queue, key := r.Param("queue"), r.Rest()
	t, err := r.Broker.Timers.Peek(ctx, r.Tenant, queue, key)
	if err != nil {
		return nil, err
	}
	if t != nil && string(r.Query.Args.Peek("decrypt")) == "true" {
		r.Broker.Timers.Decrypt(t)
	}
	return func(dst []byte) []byte {
		if t == nil {
			dst = httpx.AppendText(append(dst, `{"found":false`...), "queue", queue)
			return append(httpx.AppendText(dst, "timerKey", key), '}')
		}
		dst = appendTimer(append(dst, `{"found":true,`...), t)
		return append(base64.StdEncoding.AppendEncode(append(dst, `,"payload":"`...), t.Payload), `"}`...)
	}, nil
}

// appendTimer appends the members that peek and list share, without a leading comma.
func appendTimer(dst []byte, t *timer.Info) []byte {
	dst = httpx.AppendString(append(dst, `"queue":`...), t.Queue)
	dst = httpx.AppendText(dst, "timerKey", t.Key)
	dst = httpx.AppendText(dst, "partition", t.Partition)
	dst = httpx.AppendTime(dst, "deliverAt", t.DeliverAt, wire.LayoutMicros)
	dst = httpx.AppendText(dst, "txn", t.TxnID)
	dst = httpx.AppendID(dst, "messageId", t.MessageID)
	dst = httpx.AppendBool(dst, "payloadZstd", false)
	dst = httpx.AppendBool(dst, "encrypted", t.Encrypted)
	dst = httpx.AppendTextOrNull(dst, "producerSub", t.Producer)
	dst = httpx.AppendInt(dst, "attempts", t.Attempts)
	dst = httpx.AppendTextIf(dst, "lastError", t.LastError != "", t.LastError)
	dst = httpx.AppendBool(dst, "claimed", false)
	dst = httpx.AppendTime(dst, "createdAt", t.CreatedAt, wire.LayoutMicros)
	dst = httpx.AppendTime(dst, "updatedAt", t.UpdatedAt, wire.LayoutMicros)
	if t.Headers != nil {
		dst = httpx.AppendRaw(dst, "headers", t.Headers)
	}
	dst = httpx.AppendPriority(dst, uint8(t.Options.Priority))
	if t.Options.TTLSeconds != 0 {
		dst = httpx.AppendInt(dst, "ttlSeconds", int64(t.Options.TTLSeconds))
	}
	if t.Wakes {
		dst = httpx.AppendBool(dst, "wakes", true)
	}
	if t.Follow {
		dst = httpx.AppendBool(dst, "follow", true)
	}
	if t.Cron != "" {
		dst = httpx.AppendText(httpx.AppendText(dst, "cron", t.Cron), "timeZone", cmp.Or(t.TimeZone, "UTC"))
	}
	return dst
}

const defaultPageTimers = 100

var _ = Routes.Add("GET /api/v1/timers/:queue", httpx.ReadOnly, httpx.ByPath, httpx.Answer("timers", listOrCount),
	httpx.Bulky, httpx.FamilyTimers, httpx.Params("after limit:integer mode prefix"))

// listOrCount lists or counts the timers of a queue (T14).
func listOrCount(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	switch mode := string(r.Query.Args.Peek("mode")); mode {
	case "count":
		return count(ctx, r)
	case "", "list":
		return list(ctx, r)
	default:
		return nil, reject("timers_read_mode_unknown", "mode must be count or absent, got %.100q", mode)
	}
}

func list(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	if len(r.Query.Args.Peek("prefix")) > 0 {
		return nil, httpx.Invalid("prefix needs mode=count; GET /api/v1/resources/timers/{queue} lists by prefix")
	}
	limit, ok := httpx.ParseInteger(string(r.Query.Args.Peek("limit")))
	if !ok {
		limit = defaultPageTimers
	}
	return pageOf(ctx, r, timer.Query{
		Tenant: r.Tenant, Queue: r.Param("queue"), After: string(r.Query.Args.Peek("after")),
		Limit: int(min(max(limit, 1), timer.MaxPageTimers)),
	})
}

func pageOf(ctx context.Context, r *httpx.Request, q timer.Query) (httpx.Appended, error) {
	page, err := r.Broker.Timers.Search(ctx, q)
	if err != nil {
		return nil, err
	}
	return func(dst []byte) []byte {
		dst = httpx.AppendList(append(dst, `{"rows":`...), len(page.Timers), func(dst []byte, i int) []byte {
			return append(appendTimer(append(dst, '{'), &page.Timers[i]), '}')
		})
		dst = httpx.AppendBool(dst, "truncated", page.Truncated)
		if page.Truncated {
			return append(httpx.AppendText(dst, "nextAfter", page.NextAfter), '}')
		}
		return append(httpx.AppendNull(dst, "nextAfter"), '}')
	}, nil
}

const maxPrefixBytes = 128

func count(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	prefix := string(r.Query.Args.Peek("prefix"))
	if err := checkCount(&r.Query, prefix); err != nil {
		return nil, err
	}
	n, err := r.Broker.Timers.Count(ctx, r.Tenant, r.Param("queue"), prefix)
	if err != nil {
		return nil, err
	}
	return func(dst []byte) []byte { return fmt.Appendf(dst, `{"count":%d}`, n) }, nil
}

func checkCount(q *httpx.Query, prefix string) error {
	switch {
	case q.Has("after") || q.Has("limit"):
		return reject("timers_count_page_parameters", "after and limit cannot be combined with mode=count")
	case prefix == "":
		return reject("timers_count_prefix_required", "mode=count needs a prefix")
	case strings.Contains(prefix, "\x00"):
		return reject("timers_count_prefix_invalid", "prefix has a zero byte")
	case len(prefix) > maxPrefixBytes:
		return reject("timers_count_prefix_too_long", "prefix may have at most %d bytes", maxPrefixBytes)
	}
	return nil
}

var _ = Routes.Add("GET /api/v1/resources/timers", httpx.ReadOnly, httpx.Filtered, httpx.Answer("timers", listQueues),
	httpx.FamilyTimers, httpx.Strict)

func listQueues(ctx context.Context, r *httpx.Request) (*wire.TimerQueues, error) {
	queues, err := r.Broker.Timers.Queues(ctx, r.Tenant)
	if err != nil {
		return nil, err
	}
	out := wire.TimerQueues{Queues: make([]wire.TimerQueue, len(queues))}
	for i, q := range queues {
		out.Queues[i] = wire.TimerQueue{
			Queue: q.Queue, Timers: int64(q.Timers), NextDeliverAt: wire.Instant(q.NextDeliverAt),
			EncryptionEnabled: q.Encrypts,
		}
	}
	return &out, nil
}
