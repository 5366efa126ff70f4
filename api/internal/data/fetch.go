package data

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
	"queend/segment"
)

// Limits of the routes that read by offset (docs/rules/rules.md, S11).
const (
	maxFetchEntries = 1024
	maxFetchBytes   = 8 << 20
	fetchBytes      = 1 << 20 // default of maxBytes
	maxFetchWaitMS  = 30000
	maxChanged      = 1000
)

var errTooManyEntries = fmt.Errorf("entries has more than %d elements", maxFetchEntries)

// readEntries calls entry for each element of the body's array "entries", and other for each
// remaining member.
func readEntries(r *httpx.Request, entry func(v jsonscan.Value, at httpx.Place) error, other func(key string, v jsonscan.Value) error) error {
	found := false
	err := r.ReadBody(false, func(key string, v jsonscan.Value) error {
		if key != "entries" {
			return other(key, v)
		}
		found = true
		return httpx.ReadObjects(key, v, maxFetchEntries, errTooManyEntries, func(v jsonscan.Value) error {
			return entry(v, r.Top().In("entries"))
		})
	})
	if err == nil && !found {
		err = errors.New("entries must be an array")
	}
	return err
}

func ignoreMember(string, jsonscan.Value) error { return httpx.ErrUnknown }

// readQueueOrPartition reads the queue or the partition of an entry; a partition may be
// a number.
func readQueueOrPartition(key string, v jsonscan.Value, queue **string, partition *string) error {
	if key == "queue" {
		*queue = new(string)
		return httpx.ReadText(key, v, *queue)
	}
	if v.Kind == jsonscan.Number {
		*partition = string(v.Raw)
		return nil
	}
	return httpx.ReadText(key, v, partition)
}

var _ = Routes.Add("POST /api/v1/fetch", httpx.ReadOnly, httpx.ByHandler, httpx.Plain(fetch),
	httpx.TraitsFunc(fetchTraits))

func fetch(r *httpx.Request) {
	q := broker.FetchRequest{Tenant: r.Tenant, MinBytes: 1}
	err := readEntries(r, func(v jsonscan.Value, at httpx.Place) error {
		e, err := readFetchEntry(v, at)
		q.Entries = append(q.Entries, e)
		return err
	}, func(key string, v jsonscan.Value) error {
		switch key {
		case "maxWaitMs":
			return httpx.ReadInt(key, v, &q.MaxWaitMS)
		case "minBytes":
			return httpx.ReadInt(key, v, &q.MinBytes)
		case "maxBytes":
			err := httpx.ReadInt(key, v, &q.MaxBytes)
			q.MaxBytes = max(q.MaxBytes, 1)
			return err
		}
		return httpx.ErrUnknown
	})
	if err == nil && (q.MaxWaitMS < 0 || q.MinBytes < 0) {
		err = errors.New("maxWaitMs and minBytes must not be negative")
	}
	if err != nil {
		r.BadBody(err)
		return
	}
	if !mayUseAll(r, q.Entries, func(e *broker.FetchEntry) string { return e.Queue }) {
		return
	}
	q.MaxWaitMS = min(q.MaxWaitMS, maxFetchWaitMS)
	r.RequestedWait = q.MaxWaitMS * broker.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), r.TimeLeft(r.Server.StatementTimeout+time.Duration(q.MaxWaitMS)*time.Millisecond))
	defer cancel()
	q.MaxWaitMS = min(q.MaxWaitMS, r.WaitLeft(q.MaxWaitMS))
	out, err := r.Broker.Fetch(ctx, q)
	if err != nil {
		r.Refuse(err, "fetch")
		return
	}
	r.Stream(fasthttp.StatusOK, "fetch", func(_ context.Context, o *httpx.Output) error {
		o.Text(`{"entries":[`)
		for i := range out {
			if err := writeFetched(o, &out[i]); err != nil {
				return err
			}
		}
		o.Text("]}")
		return nil
	})
}

func readFetchEntry(v jsonscan.Value, at httpx.Place) (e broker.FetchEntry, err error) {
	var queue *string
	offset := int64(0)
	e.MaxBytes = fetchBytes
	err = at.ReadMembers(v, func(key string, v jsonscan.Value) error {
		switch key {
		case "queue", "partition":
			return readQueueOrPartition(key, v, &queue, &e.Partition)
		case "offset":
			return httpx.ReadInt(key, v, &offset)
		case "maxBytes":
			return httpx.ReadInt(key, v, &e.MaxBytes)
		}
		return httpx.ErrUnknown
	})
	switch {
	case err != nil:
		return e, err
	case queue == nil:
		return e, httpx.ErrNoQueue
	case offset < 0:
		return e, errors.New("offset must not be negative")
	}
	e.Queue, e.Offset = *queue, queend.Offset(offset)
	e.MaxBytes = min(max(e.MaxBytes, 1), maxFetchBytes)
	return e, nil
}

// openEntry starts the JSON object of an entry.
func openEntry(dst []byte, queue, partition string) []byte {
	dst = httpx.AppendString(append(dst, `{"queue":`...), queue)
	return httpx.AppendText(dst, "partition", partition)
}

func writeFetched(o *httpx.Output, f *broker.Fetched) error {
	if err := o.Next(); err != nil {
		return err
	}
	o.Buf = append(openEntry(o.Buf, f.Queue, f.Partition), `,"records":[`...)
	err := httpx.AppendEach(o, f.Records, appendRecord)
	o.Buf = append(appendWatermarks(append(o.Buf, ']'), f.HighWatermark, f.LogStart, f.Error), '}')
	return err
}

func appendWatermarks(dst []byte, end, start queend.Offset, problem broker.FetchError) []byte {
	dst = httpx.AppendInt(dst, "highWatermark", int64(end))
	dst = httpx.AppendInt(dst, "logStartOffset", int64(start))
	if problem != "" {
		dst = httpx.AppendText(dst, "error", string(problem))
	}
	return dst
}

func appendRecord(dst []byte, m *segment.Message) []byte {
	dst = strconv.AppendInt(append(dst, `{"offset":`...), int64(m.Offset), 10)
	dst = httpx.AppendText(dst, "transactionId", string(m.TxnID))
	dst = httpx.AppendRaw(dst, "payload", m.Payload)
	dst = httpx.AppendTime(dst, "ts", m.Time, httpx.LayoutMicros)
	if m.Headers != nil {
		dst = httpx.AppendRaw(dst, "headers", m.Headers)
	}
	return append(dst, '}')
}

var _ = Routes.Add("POST /api/v1/fetch/offsets", httpx.ReadOnly, httpx.ByHandler, httpx.Plain(fetchOffsets))

func fetchOffsets(r *httpx.Request) {
	var entries []broker.OffsetEntry
	err := readEntries(r, func(v jsonscan.Value, at httpx.Place) error {
		e, err := readOffsetEntry(v, at)
		entries = append(entries, e)
		return err
	}, ignoreMember)
	if err != nil {
		r.BadBody(err)
		return
	}
	if !mayUseAll(r, entries, func(e *broker.OffsetEntry) string { return e.Queue }) {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	out, err := r.Broker.FetchOffsets(ctx, r.Tenant, entries)
	if err != nil {
		r.Refuse(err, "fetch offsets")
		return
	}
	r.WriteJSON(fasthttp.StatusOK, func(dst []byte) []byte {
		dst = append(dst, `{"entries":`...)
		dst = httpx.AppendList(dst, len(out), func(dst []byte, i int) []byte { return appendFoundOffset(dst, &out[i]) })
		return append(dst, '}')
	})
}

func readOffsetEntry(v jsonscan.Value, at httpx.Place) (e broker.OffsetEntry, err error) {
	var queue *string
	timed := false
	err = at.ReadMembers(v, func(key string, v jsonscan.Value) error {
		switch key {
		case "queue", "partition":
			return readQueueOrPartition(key, v, &queue, &e.Partition)
		case "timestamp":
			timed = true
			return readTimestamp(key, v, &e.Time)
		}
		return httpx.ErrUnknown
	})
	switch {
	case err != nil:
		return e, err
	case queue == nil:
		return e, httpx.ErrNoQueue
	case !timed:
		return e, errors.New("timestamp is required")
	}
	e.Queue = *queue
	return e, nil
}

// maxMillis is the largest number of milliseconds that fits in microseconds.
const maxMillis = (1<<63 - 1) / 1000

// readTimestamp reads a time, given as milliseconds since 1970 or as ISO 8601 text.
func readTimestamp(key string, v jsonscan.Value, into *int64) error {
	if v.Kind != jsonscan.Number {
		return httpx.ReadTime(key, v, into)
	}
	ms, ok := httpx.ParseInteger(string(v.Raw))
	if !ok || ms > maxMillis || ms < -maxMillis {
		return fmt.Errorf("%s is not a whole number of milliseconds", key)
	}
	*into = ms * broker.Millisecond
	return nil
}

func appendFoundOffset(dst []byte, f *broker.FoundOffset) []byte {
	dst = openEntry(dst, f.Queue, f.Partition)
	if f.Found {
		dst = httpx.AppendInt(dst, "offset", int64(f.Offset))
		dst = httpx.AppendTime(dst, "ts", f.Time, httpx.LayoutMicros)
	} else {
		dst = httpx.AppendNull(httpx.AppendNull(dst, "offset"), "ts")
	}
	return append(appendWatermarks(dst, f.HighWatermark, f.LogStart, f.Error), '}')
}

var _ = Routes.Add("POST /api/v1/partitions/changed", httpx.ReadOnly, httpx.ByHandler, httpx.Plain(partitionsChanged))

func partitionsChanged(r *httpx.Request) {
	var entries []broker.ChangedEntry
	err := readEntries(r, func(v jsonscan.Value, at httpx.Place) error {
		e, err := readChangedEntry(v, at)
		entries = append(entries, e)
		return err
	}, ignoreMember)
	if err != nil {
		r.BadBody(err)
		return
	}
	if !mayUseAll(r, entries, func(e *broker.ChangedEntry) string { return e.Queue }) {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	safe, out, err := r.Broker.PartitionsChanged(ctx, r.Tenant, entries)
	if err != nil {
		r.Refuse(err, "partitions changed")
		return
	}
	r.Stream(fasthttp.StatusOK, "partitions changed", func(_ context.Context, o *httpx.Output) error {
		o.Text(`{"safeTimeDegraded":false`)
		o.Buf = append(httpx.AppendTime(o.Buf, "safeTime", safe, httpx.LayoutMicros), `,"entries":[`...)
		err := httpx.AppendEach(o, out, appendChanged)
		o.Text("]}")
		return err
	})
}

func readChangedEntry(v jsonscan.Value, at httpx.Place) (e broker.ChangedEntry, err error) {
	limit := int64(maxChanged)
	err = at.ReadMembers(v, func(key string, v jsonscan.Value) error {
		switch key {
		case "queue":
			return httpx.ReadText(key, v, &e.Queue)
		case "since":
			e.Since = new(int64)
			return readTimestamp(key, v, e.Since)
		case "after":
			return httpx.ReadText(key, v, &e.After)
		case "limit":
			return httpx.ReadInt(key, v, &limit)
		}
		return httpx.ErrUnknown
	})
	if err == nil && strings.TrimSpace(e.Queue) == "" {
		err = httpx.ErrNoQueue
	}
	e.Limit = int(min(max(limit, 1), maxChanged))
	return e, err
}

func appendChanged(dst []byte, c *broker.Changed) []byte {
	dst = httpx.AppendString(append(dst, `{"queue":`...), c.Queue)
	dst = httpx.AppendKey(dst, "partitions")
	dst = httpx.AppendList(dst, len(c.Partitions), func(dst []byte, i int) []byte {
		p := &c.Partitions[i]
		dst = append(dst, `{"id":"`...)
		dst = append(p.ID.Append(dst), '"')
		dst = httpx.AppendText(dst, "name", p.Name)
		dst = httpx.AppendInt(dst, "lastOffset", int64(p.Last))
		dst = httpx.AppendInt(dst, "logStart", int64(p.LogStart))
		return append(httpx.AppendTimeOrNull(dst, "lastWriteAt", p.LastWrite, httpx.LayoutMicros), '}')
	})
	dst = httpx.AppendTextIf(dst, "next", c.Next != "", c.Next)
	if c.Error != "" {
		dst = httpx.AppendText(dst, "error", string(c.Error))
	}
	return append(dst, '}')
}
