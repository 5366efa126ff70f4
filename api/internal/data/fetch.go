package data

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/inspect"
	"queend/internal/queue/header"
	"queend/internal/state"
	"queend/segment"
)

// Limits of the routes that read by offset (docs/rules/rules.md, S11).
const (
	maxFetchBytes  = 8 << 20
	fetchBytes     = 1 << 20 // default of maxBytes
	maxFetchWaitMS = 30000
	maxChanged     = 1000
)

var errNoEntries = errors.New("entries must be an array")

// partitionName is the partition of an entry, which may be sent as a number.
type partitionName string

func (p *partitionName) Decode(f httpx.Field) error {
	if f.Value.Kind == jsonscan.Number {
		*p = partitionName(f.Value.Raw)
		return nil
	}
	return httpx.ReadText(f.Key, f.Value, (*string)(p))
}

// address has the members by which an entry names a partition.
type address struct {
	Queue     string        `json:"queue" body:"required"`
	Partition partitionName `json:"partition,omitempty" schema:"any"`
}

type fetchBody struct {
	Entries   httpx.List[fetchEntry, checkedEntry] `json:"entries" max:"1024"`
	MaxWaitMS int64                                `json:"maxWaitMs,omitempty"`
	MinBytes  int64                                `json:"minBytes,omitempty"`
	MaxBytes  *int64                               `json:"maxBytes,omitempty"`
}

type fetchEntry struct {
	address
	Offset      int64      `json:"offset,omitempty"`
	MaxBytes    *int64     `json:"maxBytes,omitempty"`
	OriginalIDs bool       `json:"originalIds,omitempty"`
	Previous    httpx.Time `json:"previousTs,omitempty" schema:"string"`
}

type checkedEntry struct {
	inspect.FetchEntry
	originalIDs bool
}

func (e fetchEntry) Check() (checkedEntry, error) {
	if e.Offset < 0 {
		return checkedEntry{}, errors.New("offset must not be negative")
	}
	return checkedEntry{inspect.FetchEntry{
		Queue: e.Queue, Partition: string(e.Partition), Offset: queend.Offset(e.Offset),
		MaxBytes: limitOr(e.MaxBytes, fetchBytes, maxFetchBytes), Previous: int64(e.Previous),
	}, e.OriginalIDs}, nil
}

// limitOr clamps a limit that was sent to the range from 1 to most, and returns absent if none was.
func limitOr(sent *int64, absent, most int64) int64 {
	if sent == nil {
		return absent
	}
	return min(max(*sent, 1), most)
}

var _ = Routes.Add("POST /api/v1/fetch", httpx.ReadOnly, httpx.ByHandler, httpx.AnswerBody("fetch", fetch),
	httpx.TraitsFunc(fetchTraits))

// fetch makes its own context, because its wait does not count against StatementTimeout.
func fetch(_ context.Context, r *httpx.Request, body *fetchBody) (httpx.Streamed, error) {
	switch {
	case body.Entries == nil:
		return nil, r.InvalidBody(errNoEntries)
	case body.MaxWaitMS < 0 || body.MinBytes < 0:
		return nil, r.InvalidBody(errors.New("maxWaitMs and minBytes must not be negative"))
	case !mayUseAll(r, body.Entries, func(e *checkedEntry) string { return e.Queue }):
		return nil, httpx.ErrResponded
	}
	q := inspect.FetchRequest{
		Tenant: r.Tenant, MaxWaitMS: min(body.MaxWaitMS, maxFetchWaitMS),
		MinBytes: body.MinBytes, MaxBytes: limitOr(body.MaxBytes, 0, math.MaxInt64),
	}
	withIDs := make([]bool, len(body.Entries))
	for i, e := range body.Entries {
		q.Entries, withIDs[i] = append(q.Entries, e.FetchEntry), e.originalIDs
	}
	r.RequestedWait = q.MaxWaitMS * state.Millisecond
	timeout := r.Server.StatementTimeout + time.Duration(q.MaxWaitMS)*time.Millisecond
	ctx, cancel := context.WithTimeout(r.Metered(context.Background()), r.TimeLeft(timeout))
	defer cancel()
	q.MaxWaitMS = min(q.MaxWaitMS, r.WaitLeft(q.MaxWaitMS))
	out, err := r.Broker.Query.Fetch(ctx, q)
	if err != nil {
		return nil, err
	}
	return func(_ context.Context, o *httpx.Output) error {
		o.Text(`{"entries":[`)
		for i := range out {
			if err := writeFetched(o, &out[i], withIDs[i]); err != nil {
				return err
			}
		}
		o.Text("]}")
		return nil
	}, nil
}

// fetchTraits describes a fetch. It leaves an invalid body to the handler.
func fetchTraits(r *httpx.Request) httpx.Traits {
	var body struct {
		MaxWaitMS int64 `json:"maxWaitMs"`
	}
	if err := (httpx.Place{}).Decode(r.JSONBody(), &body, false); err != nil {
		return httpx.Traits{}
	}
	wait := time.Duration(min(max(body.MaxWaitMS, 0), maxFetchWaitMS)) * time.Millisecond
	return httpx.Traits{Timeout: r.Server.StatementTimeout + wait, Wait: wait}
}

// openEntry starts the JSON object of an entry.
func openEntry(dst []byte, queue, partition string) []byte {
	dst = httpx.AppendString(append(dst, `{"queue":`...), queue)
	return httpx.AppendText(dst, "partition", partition)
}

func writeFetched(o *httpx.Output, f *inspect.Fetched, originalIDs bool) error {
	if err := o.Next(); err != nil {
		return err
	}
	o.Buf = append(openEntry(o.Buf, f.Queue, f.Partition), `,"records":[`...)
	err := httpx.AppendEach(o, f.Records, func(dst []byte, m *segment.Message) []byte {
		return appendRecord(dst, m, originalIDs)
	})
	o.Buf = append(appendWatermarks(append(o.Buf, ']'), f.HighWatermark, f.LogStart, f.Error), '}')
	return err
}

func appendWatermarks(dst []byte, end, start queend.Offset, problem inspect.FetchError) []byte {
	dst = httpx.AppendInt(dst, "highWatermark", int64(end))
	dst = httpx.AppendInt(dst, "logStartOffset", int64(start))
	if problem != "" {
		dst = httpx.AppendText(dst, "error", string(problem))
	}
	return dst
}

func appendRecord(dst []byte, m *segment.Message, originalID bool) []byte {
	headers := m.Headers
	if originalID {
		headers = header.AddOriginalID(headers, m.ID)
	}
	dst = strconv.AppendInt(append(dst, `{"offset":`...), int64(m.Offset), 10)
	dst = httpx.AppendText(dst, "transactionId", string(m.TxnID))
	dst = httpx.AppendRaw(dst, "payload", m.Payload)
	dst = httpx.AppendTime(dst, "ts", m.Time, wire.LayoutMicros)
	dst = httpx.AppendHeaders(dst, headers)
	return append(httpx.AppendOptions(dst, m, m.Time), '}')
}

type offsetsBody struct {
	Entries httpx.List[offsetEntry, inspect.OffsetEntry] `json:"entries" max:"1024"`
}

type offsetEntry struct {
	address
	At timestamp `json:"timestamp" body:"required" schema:"any"`
}

func (e offsetEntry) Check() (inspect.OffsetEntry, error) {
	return inspect.OffsetEntry{Queue: e.Queue, Partition: string(e.Partition), Time: int64(e.At)}, nil
}

var _ = Routes.Add("POST /api/v1/fetch/offsets", httpx.ReadOnly, httpx.ByHandler,
	httpx.AnswerBody("fetch offsets", fetchOffsets))

func fetchOffsets(ctx context.Context, r *httpx.Request, body *offsetsBody) (httpx.Appended, error) {
	if body.Entries == nil {
		return nil, r.InvalidBody(errNoEntries)
	}
	if !mayUseAll(r, body.Entries, func(e *inspect.OffsetEntry) string { return e.Queue }) {
		return nil, httpx.ErrResponded
	}
	out, err := r.Broker.Query.FetchOffsets(ctx, r.Tenant, body.Entries)
	if err != nil {
		return nil, err
	}
	return func(dst []byte) []byte {
		dst = append(dst, `{"entries":`...)
		dst = httpx.AppendList(dst, len(out), func(dst []byte, i int) []byte { return appendFoundOffset(dst, &out[i]) })
		return append(dst, '}')
	}, nil
}

// maxMillis is the largest number of milliseconds that fits in microseconds.
const maxMillis = (1<<63 - 1) / 1000

// timestamp is a time in microseconds, which is sent as milliseconds since 1970 or as ISO 8601 text.
type timestamp httpx.Time

func (t *timestamp) Decode(f httpx.Field) error {
	if f.Value.Kind != jsonscan.Number {
		return (*httpx.Time)(t).Decode(f)
	}
	ms, ok := httpx.ParseInteger(string(f.Value.Raw))
	if !ok || ms > maxMillis || ms < -maxMillis {
		return fmt.Errorf("%s is not a whole number of milliseconds", f.Key)
	}
	*t = timestamp(ms * state.Millisecond)
	return nil
}

func appendFoundOffset(dst []byte, f *inspect.FoundOffset) []byte {
	dst = openEntry(dst, f.Queue, f.Partition)
	if f.Found {
		dst = httpx.AppendInt(dst, "offset", int64(f.Offset))
		dst = httpx.AppendTime(dst, "ts", f.Time, wire.LayoutMicros)
	} else {
		dst = httpx.AppendNull(httpx.AppendNull(dst, "offset"), "ts")
	}
	return append(appendWatermarks(dst, f.HighWatermark, f.LogStart, f.Error), '}')
}

type changedBody struct {
	Entries httpx.List[changedRequest, inspect.ChangedEntry] `json:"entries" max:"1024"`
}

type changedRequest struct {
	Queue string     `json:"queue"`
	Since *timestamp `json:"since,omitempty" schema:"any"`
	After string     `json:"after,omitempty"`
	Limit *int64     `json:"limit,omitempty"`
}

func (e changedRequest) Check() (inspect.ChangedEntry, error) {
	if strings.TrimSpace(e.Queue) == "" {
		return inspect.ChangedEntry{}, errors.New("queue is required")
	}
	limit := int(limitOr(e.Limit, maxChanged, maxChanged))
	return inspect.ChangedEntry{Queue: e.Queue, Since: (*int64)(e.Since), After: e.After, Limit: limit}, nil
}

var _ = Routes.Add("POST /api/v1/partitions/changed", httpx.ReadOnly, httpx.ByHandler,
	httpx.AnswerBody("partitions changed", partitionsChanged), httpx.Bulky)

func partitionsChanged(ctx context.Context, r *httpx.Request, body *changedBody) (httpx.Streamed, error) {
	if body.Entries == nil {
		return nil, r.InvalidBody(errNoEntries)
	}
	if !mayUseAll(r, body.Entries, func(e *inspect.ChangedEntry) string { return e.Queue }) {
		return nil, httpx.ErrResponded
	}
	safe, out, err := r.Broker.Query.PartitionsChanged(ctx, r.Tenant, body.Entries)
	if err != nil {
		return nil, err
	}
	return func(_ context.Context, o *httpx.Output) error {
		o.Text(`{"safeTimeDegraded":false`)
		o.Buf = append(httpx.AppendTime(o.Buf, "safeTime", safe, wire.LayoutMicros), `,"entries":[`...)
		err := httpx.AppendEach(o, out, appendChanged)
		o.Text("]}")
		return err
	}, nil
}

func appendChanged(dst []byte, c *inspect.Changed) []byte {
	dst = httpx.AppendString(append(dst, `{"queue":`...), c.Queue)
	dst = httpx.AppendKey(dst, "partitions")
	dst = httpx.AppendList(dst, len(c.Partitions), func(dst []byte, i int) []byte {
		p := &c.Partitions[i]
		dst = append(dst, `{"id":"`...)
		dst = append(p.ID.Append(dst), '"')
		dst = httpx.AppendText(dst, "name", p.Name)
		dst = httpx.AppendInt(dst, "lastOffset", int64(p.Last))
		dst = httpx.AppendInt(dst, "logStart", int64(p.LogStart))
		return append(httpx.AppendTimeOrNull(dst, "lastWriteAt", p.LastWrite, wire.LayoutMicros), '}')
	})
	dst = httpx.AppendTextIf(dst, "next", c.Next != "", c.Next)
	if c.Error != "" {
		dst = httpx.AppendText(dst, "error", string(c.Error))
	}
	return append(dst, '}')
}
