package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"queend/api/wire"
)

// ephemeralNames returns the members of a body that name a queue, and a partition or group unless that is "".
func ephemeralNames(queue, member, name string) (map[string]any, error) {
	if !utf8.ValidString(queue) || !utf8.ValidString(name) { // JSON encoding would change them
		return nil, fmt.Errorf("%w: names must be UTF-8", ErrBadRequest)
	}
	body := map[string]any{"queue": queue}
	if name != "" {
		body[member] = name
	}
	return body, nil
}

// PushEphemeral adds all payloads or none to an ephemeral queue, which keeps them only in memory. partition may
// be "". Ephemeral queues detect no duplicates, so a push that may have been carried out is not repeated.
func (c *Client) PushEphemeral(ctx context.Context, queue, partition string, payloads ...json.RawMessage) error {
	body, err := ephemeralNames(queue, "partition", partition)
	if err != nil {
		return err
	}
	messages := make([]struct {
		Payload json.RawMessage `json:"payload"`
	}, len(payloads))
	for i := range payloads {
		messages[i].Payload = payloads[i]
	}
	body["messages"] = messages
	_, err = c.Call(ctx, http.MethodPost, api("ephemeral", "push"), nil, body)
	return err
}

// EphemeralPop holds the parameters of a pop from an ephemeral queue. Only Queue is required.
type EphemeralPop struct {
	Queue, Partition, Group string
	Batch                   int           // 0 means 1
	Wait                    time.Duration // the broker waits for at most 5 minutes
	AutoAck                 bool          // deliver at most once, without a lease
}

// PopEphemeral takes messages from an ephemeral queue.
func (c *Client) PopEphemeral(ctx context.Context, p EphemeralPop) ([]EphemeralMessage, error) {
	q := queryOf(map[string]string{"queue": p.Queue, "partition": p.Partition, "group": p.Group, "batch": numberText(p.Batch)})
	if p.Wait > 0 {
		q.Set("wait", "true")
		q.Set("timeout", strconv.FormatInt(p.Wait.Milliseconds(), 10))
	}
	if p.AutoAck {
		q.Set("autoAck", "true")
	}
	out, err := get[wire.EphemeralPopped](ctx, c, api("ephemeral", "pop"), q)
	return out.Messages, err
}

// EphemeralAck ends the lease of one message.
type EphemeralAck struct {
	ID     string `json:"id"`
	Status string `json:"status,omitempty"` // "completed", the default, or "failed"
}

// AckEphemeral returns one outcome for each ack. group is that of the pop.
func (c *Client) AckEphemeral(ctx context.Context, queue, group string, acks ...EphemeralAck) ([]EphemeralOutcome, error) {
	body, err := ephemeralNames(queue, "group", group)
	if err != nil {
		return nil, err
	}
	body["acks"] = append([]EphemeralAck{}, acks...) // never null
	out, err := post[wire.EphemeralAcked](ctx, c, false, api("ephemeral", "ack"), body)
	return out.Results, err
}

// EphemeralOptions are the options of an ephemeral queue. Zero means the default.
type EphemeralOptions struct {
	MaxBytes     int    `json:"maxBytes,omitzero"`
	MaxLength    int    `json:"maxLength,omitzero"`
	Policy       string `json:"policy,omitzero"` // "reject" or "dropOldest"
	TTLSeconds   int    `json:"ttlSeconds,omitzero"`
	LeaseSeconds int    `json:"leaseSeconds,omitzero"`
	RetryLimit   int    `json:"retryLimit,omitzero"` // deliveries, including the first
	WindowBuffer struct {
		MS    int `json:"ms,omitzero"`
		Count int `json:"count,omitzero"`
	} `json:"windowBuffer,omitzero"`
}

// ConfigureEphemeral declares an ephemeral queue, or replaces all its options. Unlike the messages, a declaration
// survives a restart.
func (c *Client) ConfigureEphemeral(ctx context.Context, queue string, options EphemeralOptions) error {
	body, err := ephemeralNames(queue, "", "")
	if err != nil {
		return err
	}
	body["options"] = options
	_, err = post[struct{}](ctx, c, true, api("ephemeral", "configure"), body)
	return err
}

// ResetEphemeral drops the messages and leases of an ephemeral queue.
func (c *Client) ResetEphemeral(ctx context.Context, queue string) (dropped int64, err error) {
	body, err := ephemeralNames(queue, "", "")
	if err != nil {
		return 0, err
	}
	out, err := post[wire.EphemeralReset](ctx, c, false, api("ephemeral", "reset"), body)
	return out.Dropped, err
}

// DeleteEphemeral removes an ephemeral queue with its declaration, and reports whether there was one.
func (c *Client) DeleteEphemeral(ctx context.Context, queue string) (deleted bool, err error) {
	var out wire.EphemeralDeleted
	err = c.decode(ctx, http.MethodDelete, api("ephemeral", "queue", queue), nil, nil, &out)
	return out.Deleted, err
}

// EphemeralQueue is an entry in the list of ephemeral queues.
type EphemeralQueue struct {
	Queue      string              `json:"queue"`
	Tier       string              `json:"tier"` // "declared" or "implicit"
	Depth      int64               `json:"depth"`
	Bytes      int64               `json:"bytes"`
	Partitions int64               `json:"partitions"`
	Groups     int64               `json:"groups"`
	Drops      wire.EphemeralDrops `json:"drops"`
	Options    EphemeralOptions    `json:"options"` // in force
}

// EphemeralQueues lists up to limit ephemeral queues by name, or with 0 all. after is "" or the next of the
// previous call, which is "" at the end.
func (c *Client) EphemeralQueues(ctx context.Context, after string, limit int) (page []EphemeralQueue, next string, err error) {
	out, err := get[struct {
		Queues    []EphemeralQueue
		Truncated bool
	}](ctx, c, api("ephemeral", "queues"), queryOf(map[string]string{"after": after, "limit": numberText(limit)}))
	if out.Truncated && len(out.Queues) > 0 {
		next = out.Queues[len(out.Queues)-1].Queue
	}
	return out.Queues, next, err
}

// EphemeralDepth counts the pending messages of an ephemeral queue.
type EphemeralDepth struct {
	Queue      string                    `json:"queue"`
	Tier       string                    `json:"tier"`
	Pending    int64                     `json:"pending"`
	Bytes      int64                     `json:"bytes"`
	Partitions []wire.EphemeralPartition `json:"partitions"`
	Groups     []wire.EphemeralGroup     `json:"groups"`
	Truncated  bool                      `json:"truncated"` // there are more groups
	Options    EphemeralOptions          `json:"options"`   // in force
}

// EphemeralDepth counts the messages that a group has not finished, or with "" all. The error for an unknown
// queue matches [ErrNotFound].
func (c *Client) EphemeralDepth(ctx context.Context, queue, group string) (EphemeralDepth, error) {
	return get[EphemeralDepth](ctx, c, api("ephemeral", "queues", queue, "depth"), queryOf(map[string]string{"group": group}))
}

// EphemeralEnabled reports whether ephemeral queues are switched on. It needs the role admin.
func (c *Client) EphemeralEnabled(ctx context.Context) (bool, error) {
	out, err := get[wire.EphemeralSwitch](ctx, c, api("system", "ephemeral"), nil)
	return out.Enabled, err
}

// SetEphemeralEnabled switches the ephemeral queues of all tenants on or off. It needs the role admin.
func (c *Client) SetEphemeralEnabled(ctx context.Context, enabled bool) error {
	_, err := post[struct{}](ctx, c, true, api("system", "ephemeral"), wire.EphemeralSwitchBody{Enabled: enabled})
	return err
}
