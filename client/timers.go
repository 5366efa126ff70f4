package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"slices"
	"time"

	"queend/api/wire"
)

// TimerOp schedules or cancels the timer that Queue and Key identify. Scheduling replaces a
// pending timer. A cancel needs no other field.
type TimerOp struct {
	Cancel bool
	Queue  string
	Key    string

	Delay         time.Duration // with Cron, it postpones the start
	At            time.Time     // replaces Delay with an instant on the broker's clock
	TransactionID string        // of the message; required
	Payload       []byte        // normally JSON
	Partition     string
	Headers       map[string]string
	Encrypted     bool   // the caller has encrypted Payload
	Cron          string // fire at every time that this matches
	TimeZone      string // of Cron; the default is UTC

	// Follow makes the firing a job of its own, although its TransactionID was used before. It then waits for an
	// unfinished job with that id, instead of being dropped as a duplicate.
	Follow bool

	// These are as on an [Item].
	Priority   int
	TTLSeconds int
	Name       string
	Preset     string
	err        error
}

// Timer returns the operation that schedules item, with all its options, as the timer key. Each firing is a job of
// its own. An item without a TransactionID gets a random one.
func (item Item) Timer(key string) TimerOp {
	if item.Replace {
		item.err = fmt.Errorf("%w: a timer replaces the one with its key, and takes no Replace", ErrBadRequest)
	}
	return TimerOp{
		Queue: item.Queue, Key: key, Delay: time.Duration(item.DelayMs) * time.Millisecond, At: item.DeliverAt,
		TransactionID: cmp.Or(item.TransactionID, rand.Text()), Payload: item.Payload, Partition: item.Partition,
		Headers: item.Headers, Priority: item.Priority, TTLSeconds: item.TTLSeconds,
		Follow: item.TransactionID != "", Name: item.Name, Preset: item.Preset, err: item.err,
	}
}

func (c *Client) timerRequests(ops []TimerOp) ([]wire.TimerOperation, error) {
	requests := make([]wire.TimerOperation, len(ops))
	for i, op := range ops {
		var err error
		op.Headers, err = c.headersOf(op.Name, op.Headers)
		if err = cmp.Or(op.err, err, checkUTF8(op.Queue, op.Key, op.Partition, op.TransactionID)); err != nil {
			return nil, err
		}
		requests[i] = wire.TimerOperation{
			Op: "schedule", Queue: op.Queue, Key: op.Key, TransactionID: op.TransactionID,
			DelayMs: new(float64(op.Delay.Microseconds()) / 1000), DueInstant: op.At.UTC(), Payload: op.Payload,
			Partition: op.Partition, Encrypted: op.Encrypted, Headers: op.Headers, Priority: op.Priority,
			TTLSeconds: op.TTLSeconds, Cron: op.Cron, TimeZone: op.TimeZone, Preset: op.Preset, Follow: op.Follow,
		}
		if op.Cancel {
			requests[i].Op = "cancel"
		}
	}
	return requests, nil
}

// TimerResult is the result of one [TimerOp], or of [Client.FireTimer], whose Status is "fired" or "duplicate".
type TimerResult struct {
	Status        string `json:"status"` // "scheduled", "rescheduled", "cancelled", or "absent" if there was none to cancel
	Queue         string `json:"queue"`
	Key           string `json:"timerKey"`
	TransactionID string `json:"txn,omitempty"`
	MessageID     string `json:"messageId,omitempty"`
	DeliverAt     string `json:"deliverAt,omitempty"`
}

// ApplyTimers carries out operations atomically and returns one result for each.
//
// A call that only schedules is repeated like a push: if the timer has fired in between, the
// queue's deduplication window drops its second message, unless it has Follow. A call that
// cancels is not repeated, because it would report the timer as absent.
func (c *Client) ApplyTimers(ctx context.Context, ops ...TimerOp) ([]TimerResult, error) {
	requests, err := c.timerRequests(ops)
	if err != nil {
		return nil, err
	}
	cancels := slices.ContainsFunc(ops, func(op TimerOp) bool { return op.Cancel })
	return operate[TimerResult](ctx, c, !cancels, "timers", requests)
}

// Timer is a pending timer.
type Timer struct {
	Queue         string            `json:"queue"`
	Key           string            `json:"timerKey"`
	Partition     string            `json:"partition"`
	DeliverAt     string            `json:"deliverAt"`
	TransactionID string            `json:"txn"`
	MessageID     string            `json:"messageId"`
	Payload       []byte            `json:"payload,omitempty"` // not in a TimerPage
	Encrypted     bool              `json:"encrypted"`         // Payload is ciphertext
	Headers       map[string]string `json:"headers,omitempty"`
	Cron          string            `json:"cron,omitempty"`
	TimeZone      string            `json:"timeZone,omitempty"`
	Follow        bool              `json:"follow,omitempty"`
	Wakes         bool              `json:"wakes,omitempty"` // it is a suspended job
	Attempts      int64             `json:"attempts"`        // failed attempts to fire
	LastError     string            `json:"lastError,omitempty"`
	CreatedAt     string            `json:"createdAt"`
	UpdatedAt     string            `json:"updatedAt"`
	Priority      int               `json:"priority,omitempty"`
	TTLSeconds    int               `json:"ttlSeconds,omitempty"`
}

// Timer reads a timer with its payload. If it is not pending, the error matches [ErrNotFound].
func (c *Client) Timer(ctx context.Context, queue, key string) (Timer, error) {
	var out struct {
		Found bool
		Timer
	}
	if queue != "" && key != "" { // an empty name would select another route
		if err := c.Get(ctx, api("timers", queue, key), url.Values{"decrypt": {"true"}}, &out); err != nil {
			return Timer{}, err
		}
	}
	if !out.Found {
		return Timer{}, fmt.Errorf("timer %q of queue %q: %w", key, queue, ErrNotFound)
	}
	return out.Timer, nil
}

// TimerQuery selects a page of the pending timers of a queue.
type TimerQuery struct {
	Queue string
	After string // the NextAfter of the previous page
	Limit int    // the default is 100, and the maximum 1,000

	Prefix, Contains string // only timers whose keys begin with, or contain, this text
	ByDue            bool   // in the order in which they will fire, instead of that of their keys
}

// TimerPage holds some of the timers of a queue.
type TimerPage struct {
	Timers    []Timer `json:"rows"`
	NextAfter string  // empty on the last page
}

// Timers lists pending timers without their payloads.
func (c *Client) Timers(ctx context.Context, q TimerQuery) (TimerPage, error) {
	path := api("timers", q.Queue) // which has no filters
	params := map[string]string{"after": q.After, "limit": numberText(q.Limit), "prefix": q.Prefix, "contains": q.Contains}
	if q.ByDue {
		params["sort"] = "due"
	}
	if q.ByDue || q.Prefix != "" || q.Contains != "" {
		path = api("resources", "timers", q.Queue)
	}
	return get[TimerPage](ctx, c, path, queryOf(params))
}

// TimerQueues lists the queues that have pending timers.
func (c *Client) TimerQueues(ctx context.Context) ([]TimerQueue, error) {
	out, err := get[wire.TimerQueues](ctx, c, api("resources", "timers"), nil)
	return out.Queues, err
}

// TimerSelection chooses timers and delayed messages of a queue, which need not exist.
type TimerSelection struct {
	Queue  string
	Prefix string    // of the key; empty means all
	Before time.Time // only timers created before this time; zero means all
	DryRun bool      // only count them
}

// CancelTimers cancels many timers. After an error some may be left, and the call can be made again. It
// needs the role admin.
func (c *Client) CancelTimers(ctx context.Context, s TimerSelection) (TimersCancelled, error) {
	if err := checkUTF8(s.Prefix); err != nil {
		return TimersCancelled{}, err
	}
	body := wire.TimerSelection{Prefix: s.Prefix, Before: instantOf(s.Before), DryRun: s.DryRun}
	return post[TimersCancelled](ctx, c, s.DryRun, api("resources", "timers", s.Queue, "cancel"), body)
}

// FireTimer pushes the message of a timer now. A recurring timer keeps its schedule, and any other ends.
// If the timer is not pending, the error matches [ErrNotFound]. The call is not repeated, because a
// recurring timer would send a second message.
func (c *Client) FireTimer(ctx context.Context, queue, key string) (TimerResult, error) {
	if err := checkUTF8(key); err != nil {
		return TimerResult{}, err
	}
	return post[TimerResult](ctx, c, false, api("resources", "timers", queue, "fire"), wire.TimerToFire{Key: key})
}
