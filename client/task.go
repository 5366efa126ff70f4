package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Task is a kind of background job whose payload is a T. Producers and workers share it, usually as a variable of
// a package. Whichever of them comes first creates its queue with the preset for jobs.
type Task[T any] struct {
	Queue string
	Name  string // tells the tasks of one queue apart; empty means the jobs without a name

	Retries *int          // replaces the queue's retryLimit
	Timeout time.Duration // after this, the handler's context ends with ErrJobTimedOut; 0 means never
}

const (
	presetJobs = "jobs"
	maxRetries = 10_000 // the broker refuses an ack with a higher limit
)

// Item returns a job for [Client.Enqueue], a push, a [Transaction] or [Item.Timer]. Set its other fields as needed.
// If payload cannot be encoded, the call that gets the item fails.
func (t Task[T]) Item(payload T) Item {
	text, err := encode(payload)
	if err != nil {
		err = fmt.Errorf("%w: the payload is not JSON: %w", ErrBadRequest, err)
	}
	return Item{Queue: t.Queue, Payload: bytes.TrimSpace(text), Name: t.Name, Preset: presetJobs, err: err}
}

// Enqueue pushes one item, and returns the reference with which to follow it. A duplicate is no error, and
// the reference, which says so, is that of the earlier job.
func (c *Client) Enqueue(ctx context.Context, item Item) (JobRef, error) {
	results, err := c.Push(ctx, []Item{item})
	if err != nil {
		return JobRef{}, err
	}
	pushed := results[0]
	if pushed.Status == "failed" {
		return JobRef{}, fmt.Errorf("the job was not stored: %s", pushed.Error)
	}
	return JobRef{
		Queue: item.Queue, ID: pushed.TransactionID, Partition: cmp.Or(pushed.Partition, item.Partition),
		Duplicate: pushed.Status == "duplicate" && item.TransactionID != "", // a random id can only meet itself
	}, nil
}

// FailureNotice is the payload of the job that a queue with the option onFailure sends for each one that fails for
// good or expires. A Task[FailureNotice] handles it.
type FailureNotice struct {
	Queue     string   `json:"queue"`
	ID        string   `json:"id"`
	Partition string   `json:"partition"`
	Group     string   `json:"group,omitempty"`
	State     JobState `json:"state"` // JobFailed or JobExpired
	Attempts  int64    `json:"attempts"`
	Error     string   `json:"error,omitempty"` // its first KiB
}

// TaskHandler is a task with its handler, for [Client.Work].
type TaskHandler struct {
	taskID
	handle   Handler
	retries  *int
	timeout  time.Duration
	recovers bool // a panic fails the job
}

type taskID struct{ queue, name string }

// Handle gives the task a [Handler] that also gets the payload. One that does not fit a T fails its job, as does an
// unknown field, or null unless the zero T encodes as that. A number in an interface value is an exact [json.Number].
func (t Task[T]) Handle(handle func(ctx context.Context, m Message, payload T) error) TaskHandler {
	decoding := func(ctx context.Context, m Message) error {
		payload, err := decodePayload[T](m.Data)
		if err != nil {
			return fmt.Errorf("decoding the payload: %w", err)
		}
		return handle(ctx, m, payload)
	}
	return TaskHandler{taskID{t.Queue, t.Name}, decoding, t.Retries, t.Timeout, true}
}

func decodePayload[T any](data []byte) (payload T, err error) {
	if string(data) == "null" { // which package json takes for any type
		if zero, err := json.Marshal(&payload); err != nil || string(zero) != "null" {
			return payload, fmt.Errorf("null is no %T", payload)
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	decoder.DisallowUnknownFields()
	err = decoder.Decode(&payload)
	return payload, err
}

// ErrUnknownJob fails a job whose name has no handler. Its retries can reach a worker that has one.
var ErrUnknownJob = errors.New("UnknownJob")

func failUnknown(_ context.Context, m Message) error {
	return fmt.Errorf("%w: this worker has no handler for the name %q", ErrUnknownJob, m.Name())
}

// Work runs the jobs of some tasks until ctx ends. It is [Client.Consume] on their queues, which o must not name,
// except that a new group begins with the oldest job, Concurrency is at least 1, and a panic only fails its job.
func (c *Client) Work(ctx context.Context, o ConsumeOptions, handlers ...TaskHandler) error {
	if o.Queue != "" || len(o.Queues) > 0 {
		return errors.New("a worker takes its queues from its tasks, so its options must name none")
	}
	byID := map[taskID]TaskHandler{}
	for _, h := range handlers {
		if _, twice := byID[h.taskID]; twice {
			return fmt.Errorf("task %q of queue %q has two handlers", h.name, h.queue)
		}
		if retries := *cmp.Or(h.retries, new(0)); retries < 0 || retries > maxRetries || h.timeout < 0 {
			return fmt.Errorf("task %q needs 0 to %d retries, and no negative timeout", h.name, maxRetries)
		}
		byID[h.taskID], o.Queues = h, append(o.Queues, h.queue)
	}
	o.Mode = cmp.Or(o.Mode, "all")
	s := &session{client: c, options: o, preset: presetJobs, handlerOf: func(m Message) TaskHandler {
		if h, known := byID[taskID{m.Queue, m.Name()}]; known {
			return h
		}
		return TaskHandler{handle: failUnknown}
	}}
	return s.consume(ctx)
}
