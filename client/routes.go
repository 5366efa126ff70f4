package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"queend/api/jsonscan"
	"queend/api/wire"
)

// api builds a path below /api/v1.
func api(segments ...string) string { return "/api/v1" + Path(segments...) }

// Queues lists all queues.
func (c *Client) Queues(ctx context.Context) ([]Queue, error) {
	out, err := get[wire.QueuesPage](ctx, c, api("resources", "queues"), nil)
	return out.Queues, err
}

// Queue reads one queue.
func (c *Client) Queue(ctx context.Context, name string) (QueueDetail, error) {
	return get[QueueDetail](ctx, c, api("resources", "queues", name), nil)
}

// Groups lists all groups.
func (c *Client) Groups(ctx context.Context) ([]Group, error) {
	return get[[]Group](ctx, c, api("consumer-groups"), nil)
}

// DeadLetter is a message that a group has given up on, with the details of the
// failure.
type DeadLetter struct {
	ID            string          `json:"id"`
	TransactionID string          `json:"transactionId"`
	Queue         string          `json:"queue"`
	Partition     string          `json:"partition"`
	ConsumerGroup string          `json:"consumerGroup"`
	ErrorMessage  string          `json:"errorMessage"`
	RetryCount    int64           `json:"retryCount"`
	Data          json.RawMessage `json:"data"`
	FailedAt      string          `json:"failedAt"`
	Headers       json.RawMessage `json:"headers,omitempty"`
	LastError     string          `json:"lastError,omitempty"` // the worker's, if ErrorMessage is the broker's
	Priority      int             `json:"priority,omitempty"`

	// Not every server returns these fields.
	Offset     *int64  `json:"offset,omitempty"`
	EnqueuedAt string  `json:"enqueuedAt,omitempty"`
	Attempts   int64   `json:"attempts,omitempty"`
	Producer   *string `json:"originalProducerSub,omitempty"`
	OriginalID string  `json:"originalId,omitempty"`

	OriginalTransactionID string `json:"originalTransactionId,omitempty"` // as in [Message]
}

// JobID returns the id of the job that has failed, like [Message.JobID].
func (d DeadLetter) JobID() string { return cmp.Or(d.OriginalTransactionID, d.TransactionID) }

// DeadLetters is one page of dead letters.
type DeadLetters struct {
	Messages   []DeadLetter
	TotalCount int64
}

// Filter selects dead letters. Queue always applies, because a queue may have the
// empty name. Any other empty field matches everything.
type Filter struct {
	Queue         string `json:"queue"`
	ConsumerGroup string `json:"consumerGroup,omitempty"`
	Partition     string `json:"partition,omitempty"`
	ErrorContains string `json:"errorContains,omitempty"`
	From          string `json:"from,omitempty"`
	To            string `json:"to,omitempty"`
}

func (f *Filter) query() url.Values {
	q := queryOf(map[string]string{
		"consumerGroup": f.ConsumerGroup, "partition": f.Partition,
		"errorContains": f.ErrorContains, "from": f.From, "to": f.To,
	})
	q.Set("queue", f.Queue)
	return q
}

// DeadLetters lists dead letters, newest failure first.
func (c *Client) DeadLetters(ctx context.Context, f Filter, limit, offset int) (DeadLetters, error) {
	q := f.query()
	q.Set("limit", strconv.Itoa(limit))
	q.Set("offset", strconv.Itoa(offset))
	return get[DeadLetters](ctx, c, api("dlq"), q)
}

// Replay moves up to limit dead letters back, oldest first.
func (c *Client) Replay(ctx context.Context, f Filter, limit int, dryRun bool) (Replay, error) {
	return c.ReplayMany(ctx, BulkReplay{Filter: f, Limit: limit, DryRun: dryRun})
}

// BulkReplay is a request to replay the dead letters that match a filter.
type BulkReplay struct {
	Filter
	Limit     int  `json:"limit"` // 0 means 1,000
	DryRun    bool `json:"dryRun"`
	OnlyGroup bool `json:"onlyGroup,omitempty"` // deliver each only to the group that gave up
}

// ReplayMany is Replay that can spare the other groups.
func (c *Client) ReplayMany(ctx context.Context, r BulkReplay) (Replay, error) {
	var out Replay
	err := c.Post(ctx, api("dlq", "replay"), r, &out)
	return out, err
}

// Purge deletes dead letters and returns how many.
func (c *Client) Purge(ctx context.Context, f Filter) (int64, error) {
	var out wire.DeadLettersPurged
	err := c.decode(ctx, http.MethodDelete, api("dlq"), f.query(), nil, &out)
	return int64(out.Deleted), err
}

// Import holds the groups and dead letters to create in a queue.
type Import struct {
	Queue   string           `json:"queue"`
	Groups  []ImportedGroup  `json:"groups,omitempty"`
	Letters []ImportedLetter `json:"deadLetters,omitempty"`

	FlowKeys []ImportedFlowKey `json:"flowKeys,omitempty"` // at most 1,000, of policies that exist

	Annotations map[string]string `json:"annotations,omitempty"` // replace those of the queue

	// ForWorkers declares one group, and nothing else. As the first named group of a job queue, it takes the place of
	// the default group, or is refused.
	ForWorkers bool `json:"forWorkers,omitempty"`
	DryRun     bool `json:"dryRun,omitempty"`
}

// ImportedGroup is a group with its cursors.
type ImportedGroup struct {
	Name       string   `json:"name"`
	Mode       string   `json:"mode,omitempty"`
	Start      string   `json:"start,omitempty"`
	Conflation bool     `json:"conflation,omitempty"`
	Cursors    []Cursor `json:"cursors,omitempty"`
	Where      string   `json:"where,omitempty"` // its filter
}

// Cursor is the offset of the first message in a partition that a group has not
// finished.
type Cursor struct {
	Partition string `json:"partition"`
	Next      int64  `json:"next"`
}

// ImportedLetter is a dead letter to create.
type ImportedLetter struct {
	ID            string          `json:"id,omitempty"`
	Partition     string          `json:"partition"`
	ConsumerGroup string          `json:"consumerGroup"`
	Offset        *int64          `json:"offset,omitempty"`
	TransactionID string          `json:"transactionId"`
	Producer      *string         `json:"producerSub,omitempty"`
	Payload       json.RawMessage `json:"payload"`
	Headers       json.RawMessage `json:"headers,omitempty"`
	ErrorMessage  string          `json:"errorMessage"`
	RetryCount    int64           `json:"retryCount"`
	Attempts      int64           `json:"attempts"`
	EnqueuedAt    string          `json:"enqueuedAt,omitempty"`
	LastError     string          `json:"lastError,omitempty"`
	Priority      int             `json:"priority,omitempty"`
	OriginalID    string          `json:"originalId,omitempty"`

	OriginalTransactionID string `json:"originalTransactionId,omitempty"`
}

// Import creates groups, cursors and dead letters in a queue.
func (c *Client) Import(ctx context.Context, in Import) (Imported, error) {
	var out Imported
	err := c.Post(ctx, Path("internal", "import"), in, &out)
	return out, err
}

// Message is a message as Pop and Messages return it.
type Message struct {
	ID            string          `json:"id"`
	TransactionID string          `json:"transactionId"`
	PartitionID   string          `json:"partitionId"`
	Partition     string          `json:"partition"`
	Queue         string          `json:"queue"`
	Offset        int64           `json:"offset"`
	CreatedAt     string          `json:"createdAt"`
	Status        string          `json:"status,omitempty"`
	LeaseID       string          `json:"leaseId,omitempty"`
	Group         string          `json:"consumerGroup,omitempty"` // of the pop that delivered it
	Attempt       int64           `json:"deliveryAttempt,omitempty"`
	Headers       json.RawMessage `json:"headers,omitempty"`
	Data          json.RawMessage `json:"data"`
	Priority      int             `json:"priority,omitempty"`
	ExpiresAt     string          `json:"expiresAt,omitempty"`
	OriginalID    string          `json:"originalId,omitempty"` // its ID before any replay or import

	// OriginalTransactionID is set after a replay into its own queue, which gives it a new TransactionID.
	OriginalTransactionID string `json:"originalTransactionId,omitempty"`

	HasJournal bool `json:"journal,omitempty"` // the job has steps or events from before this delivery
}

// JobID returns the id that the push of m returned. It stays the same when the job is retried, so it serves
// as an idempotency key.
func (m Message) JobID() string { return cmp.Or(m.OriginalTransactionID, m.TransactionID) }

// Name returns the name of the [Task] that m is a job of, or "" if it has none.
func (m Message) Name() (name string) {
	s, err := jsonscan.New(m.Headers)
	if err != nil || s.Kind() != jsonscan.Object {
		return ""
	}
	_ = s.Object(func(key []byte) error { //nolint:errcheck // the broker has checked the headers
		v, err := s.Value()
		if err == nil && string(key) == nameHeader {
			name, err = v.String()
		}
		return err
	})
	return name
}

// Messages lists the newest messages of a queue, newest first. partition and
// status may be empty.
func (c *Client) Messages(ctx context.Context, queue, partition, status string, limit int) ([]Message, error) {
	q := queryOf(map[string]string{"partition": partition, "status": status, "from": "1970-01-01"})
	q.Set("queue", queue)
	q.Set("limit", strconv.Itoa(limit))
	out, err := get[struct{ Messages []Message }](ctx, c, api("messages"), q)
	return out.Messages, err
}

// Position is an offset in a partition from which to read.
type Position struct {
	Queue     string `json:"queue"`
	Partition string `json:"partition"`
	Offset    int64  `json:"offset"`
	MaxBytes  int64  `json:"maxBytes,omitempty"`

	// PreviousTime is the Time of the last record that the reader has seen. If a newer message lies before Offset, as
	// after a restore or in a recreated queue, the result has the Error OFFSET_DIVERGED, and [Client.FindOffsets] tells
	// where to go on.
	PreviousTime string `json:"previousTs,omitempty"`

	OriginalIDs bool `json:"originalIds,omitempty"` // a record that has no OriginalID gets its own id as that
}

// Fetch reads by offset. If there are no messages, it waits for at most wait.
func (c *Client) Fetch(ctx context.Context, from []Position, wait time.Duration) ([]Fetched, error) {
	body := map[string]any{"entries": from}
	if wait > 0 {
		body["maxWaitMs"], body["minBytes"] = wait.Milliseconds(), 1
	}
	out, err := post[wire.FetchAnswer](ctx, c, true, api("fetch"), body)
	return out.Entries, err
}

// Moment is a query for the first retained message of a partition that was stored at
// or after Time, which is in RFC 3339 format.
type Moment struct {
	Queue     string `json:"queue"`
	Partition string `json:"partition,omitempty"`
	Time      string `json:"timestamp"`
}

// FindOffsets returns one result for each of the moments, in the same order.
func (c *Client) FindOffsets(ctx context.Context, moments []Moment) ([]FoundOffset, error) {
	var out wire.OffsetsAnswer
	err := c.exchange(ctx, true, http.MethodPost, api("fetch", "offsets"), map[string]any{"entries": moments}, &out)
	if err == nil && len(out.Entries) != len(moments) {
		err = fmt.Errorf("%d offsets were found for %d partitions", len(out.Entries), len(moments))
	}
	return out.Entries, err
}

// Maintenance reads the switches. It needs the role admin.
func (c *Client) Maintenance(ctx context.Context) (Maintenance, error) {
	return get[Maintenance](ctx, c.WithTenant(""), api("system", "maintenance"), nil)
}

// HasTenants reports whether the broker separates tenants by the header that
// WithTenant sends. No route reports this, but only such a broker rejects a tenant
// that is not a UUID. If the token may not read, the health route is probed instead.
func (c *Client) HasTenants(ctx context.Context) (bool, error) {
	for _, path := range []string{api("consumer-groups", "-"), Path("health")} {
		_, err := c.WithTenant("probe").Call(ctx, http.MethodGet, path, nil, nil)
		var refusal *Error
		if !errors.As(err, &refusal) {
			return false, err
		}
		switch refusal.Status {
		case http.StatusBadRequest, http.StatusNotFound:
			return refusal.Status == http.StatusBadRequest, nil
		case http.StatusForbidden:
		default:
			return false, err
		}
	}
	return false, nil
}

// Overview returns the totals of the broker.
func (c *Client) Overview(ctx context.Context) (Overview, error) {
	return get[Overview](ctx, c, api("resources", "overview"), nil)
}

// Workload returns the Work of each queue since a time, by queue name.
func (c *Client) Workload(ctx context.Context, since time.Time) (map[string]Work, error) {
	var out struct{ Queues []Work }
	q := url.Values{"from": {since.UTC().Format(time.RFC3339)}}
	err := c.Get(ctx, api("analytics", "workload"), q, &out)
	byName := map[string]Work{}
	for _, w := range out.Queues {
		byName[w.QueueName] = w
	}
	return byName, err
}

// Health is the response of the health route.
type Health struct {
	OK     bool           // the HTTP status is 200
	Report map[string]any // the body, with members such as "status" and "disk"
}

// Health asks once whether the broker is healthy. A broker that is starting or cannot
// write also sends a report, so that is not an error.
func (c *Client) Health(ctx context.Context) (Health, error) {
	req, err := c.request(ctx, c.urls.current(), http.MethodGet, Path("health"), nil)
	if err != nil {
		return Health{}, err
	}
	resp, err := c.do(req, false)
	if err != nil {
		return Health{}, err
	}
	defer resp.Body.Close() //nolint:errcheck // only read from
	health := Health{OK: resp.StatusCode == http.StatusOK}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return Health{}, err
	}
	if err := json.Unmarshal(body, &health.Report); err != nil || health.Report["status"] == nil {
		if text, ok := health.Report["error"].(string); ok && health.Report["code"] == "tls_required" {
			return Health{}, &Error{Status: resp.StatusCode, Code: "tls_required", Text: text}
		}
		return Health{}, fmt.Errorf("the answer (%s) is not that of a broker", resp.Status)
	}
	return health, nil
}
