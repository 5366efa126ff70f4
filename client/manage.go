package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"queend/api/wire"
)

// QueueConfig is a request to set the options of a queue.
type QueueConfig struct {
	Queue   string
	Options map[string]any // by the broker's names, such as "retryLimit"
	Merge   bool           // keep the options that are left out, instead of resetting them
	DryRun  bool           // only report what would change
	// Preset "jobs" sets the options for background jobs, and Options overrule them.
	Preset string
}

// Configure sets the options of a queue, and creates the queue if it does not exist. It fails for
// encryptionEnabled if the broker has no key.
func (c *Client) Configure(ctx context.Context, config QueueConfig) (Configured, error) {
	if err := c.checkQueue(config.Queue); err != nil {
		return Configured{}, err
	}
	body := wire.ConfigureRequest{
		Queue: config.Queue, Mode: "replace", Preset: config.Preset, Options: config.Options, DryRun: config.DryRun,
		RequireKey: true,
	}
	if config.Merge {
		body.Mode = "merge"
	}
	return post[Configured](ctx, c, true, api("configure"), body)
}

// Seek is a request to move the cursors of a group. It needs exactly one of Time, ToEnd,
// ToBeginning and Offset.
type Seek struct {
	Queue       string
	Partition   string    // empty means all partitions
	Group       string    // empty means the default group
	Time        time.Time // continue with the first message pushed at or after this time
	ToEnd       bool      // skip all stored messages
	ToBeginning bool      // continue with the oldest stored message
	Offset      *int64    // continue with this message of Partition
	OnlyBack    bool      // leave the partitions in which the group has not passed the target
	DryRun      bool      // only report the effect
}

// Seek moves the cursors of a group and ends its leases on the partitions that it moves.
func (c *Client) Seek(ctx context.Context, s Seek) (Moved, error) {
	body := map[string]any{}
	if !s.Time.IsZero() {
		body["timestamp"] = timeText(s.Time)
	}
	if s.ToEnd {
		body["toEnd"] = true
	}
	if s.ToBeginning {
		body["toBeginning"] = true
	}
	if s.Offset != nil {
		body["offset"] = *s.Offset
	}
	// The broker would take an empty request for one partition as a seek to the end.
	if len(body) != 1 {
		return Moved{}, fmt.Errorf("%w: a seek needs exactly one of Time, ToEnd, ToBeginning and Offset", ErrBadRequest)
	}
	if s.DryRun {
		body["dryRun"] = true
	}
	if s.OnlyBack {
		body["onlyBack"] = true
	}
	route := []string{"seek"}
	if s.Partition != "" {
		route = []string{"partitions", s.Partition, "seek"}
	}
	var out Moved
	err := c.exchange(ctx, s.DryRun, http.MethodPost, Subscription{s.Queue, s.Group}.path(route...), body, &out)
	if err == nil && s.Partition != "" {
		out.PartitionsUpdated = 1 // that route does not count
	}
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
	return c.ReplayOne(ctx, SingleReplay{ID: id, Destination: to})
}

// SingleReplay is a request to replay one dead letter.
type SingleReplay struct {
	ID string `json:"-"`
	Destination
	Payload   json.RawMessage `json:"payload,omitempty"`   // replaces the payload if it is set
	OnlyGroup bool            `json:"onlyGroup,omitempty"` // deliver it only to the group that gave up
}

// ReplayOne is ReplayDeadLetter that can correct the payload and spare the other groups.
func (c *Client) ReplayOne(ctx context.Context, r SingleReplay) (Pushed, error) {
	var out wire.ReplayAnswer
	err := c.Post(ctx, api("dlq", r.ID, "replay"), r, &out)
	return out.ReplayedAs, err
}

// DeleteDeadLetter deletes one dead letter. An unknown id gives [ErrNotFound].
func (c *Client) DeleteDeadLetter(ctx context.Context, id string) error {
	_, err := c.call(ctx, http.MethodDelete, api("dlq", id), nil, nil)
	return err
}
