package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// QueueConfig is a request to set the options of a queue.
type QueueConfig struct {
	Queue   string
	Options map[string]any // by the broker's names, such as "retryLimit"
	Merge   bool           // keep the options that are left out, instead of resetting them
}

// Configured is the state of a queue after Configure.
type Configured struct {
	Options  json.RawMessage
	Changed  []string
	Warnings []string // for example about a misspelled option, which the broker ignores
}

// Configure sets the options of a queue, and creates the queue if it does not exist.
func (c *Client) Configure(ctx context.Context, config QueueConfig) (Configured, error) {
	if err := c.checkQueue(config.Queue); err != nil {
		return Configured{}, err
	}
	body := map[string]any{"queue": config.Queue, "options": config.Options}
	if config.Merge {
		body["mode"] = "merge"
	}
	var out Configured
	err := c.exchange(ctx, true, http.MethodPost, api("configure"), body, &out)
	return out, err
}

// Seek is a request to move the cursors of a group. It needs either Time or ToEnd.
type Seek struct {
	Queue     string
	Partition string    // empty means all partitions
	Group     string    // empty means the default group
	Time      time.Time // continue with the first message pushed at or after this time
	ToEnd     bool      // skip all stored messages
}

// Moved is the result of a Seek.
type Moved struct {
	PartitionsUpdated int
	GroupCreated      bool // the group did not exist, so its name may be misspelled
}

// Seek moves the cursors of a group and ends its leases on the partitions that it moves.
func (c *Client) Seek(ctx context.Context, s Seek) (Moved, error) {
	// The broker would take an empty request for one partition as a seek to the end.
	if s.ToEnd != s.Time.IsZero() {
		return Moved{}, fmt.Errorf("%w: a seek needs either Time or ToEnd", ErrBadRequest)
	}
	path := []string{"consumer-groups", cmp.Or(s.Group, "__QUEUE_MODE__"), "queues", s.Queue}
	if s.Partition != "" {
		path = append(path, "partitions", s.Partition)
	}
	body := map[string]any{"toEnd": true}
	if !s.ToEnd {
		body = map[string]any{"timestamp": s.Time.UTC().Format(time.RFC3339Nano)}
	}
	var out Moved
	err := c.Post(ctx, api(append(path, "seek")...), body, &out)
	return out, err
}

// Destination is where a dead letter is replayed. The zero value is its own partition.
type Destination struct {
	Queue     string `json:"queue,omitempty"`
	Partition string `json:"partition,omitempty"`
}

// ReplayDeadLetter moves one dead letter to the end of a partition, where every group
// receives it. If the result has the status "duplicate", the dead letter stays. An
// unknown id gives [ErrNotFound].
func (c *Client) ReplayDeadLetter(ctx context.Context, id string, to Destination) (Pushed, error) {
	var out struct{ ReplayedAs Pushed }
	err := c.Post(ctx, api("dlq", id, "replay"), to, &out)
	return out.ReplayedAs, err
}

// DeleteDeadLetter deletes one dead letter. An unknown id gives [ErrNotFound].
func (c *Client) DeleteDeadLetter(ctx context.Context, id string) error {
	_, err := c.call(ctx, http.MethodDelete, api("dlq", id), nil, nil)
	return err
}
