package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"queend/api/wire"
)

// DefaultGroup is the name under which the broker lists the pops that name no group.
const DefaultGroup = "__QUEUE_MODE__"

// Subscription is a consumer group on one queue.
type Subscription struct {
	Queue string
	Group string // empty means the default group
}

// path returns the path of one of the subscription's routes.
func (s Subscription) path(rest ...string) string {
	return api("consumer-groups", cmp.Or(s.Group, DefaultGroup), "queues", s.Queue) + Path(rest...)
}

// Unsubscribe deletes a group's position on one queue, ends its leases there, and returns
// the number of cursors that it had. It needs the role admin.
func (c *Client) Unsubscribe(ctx context.Context, s Subscription) (cursors int, err error) {
	return c.deleteCursors(ctx, s.path())
}

// DeleteGroup is Unsubscribe for all queues. The default group is [DefaultGroup].
func (c *Client) DeleteGroup(ctx context.Context, name string) (cursors int, err error) {
	if name == "" {
		return 0, fmt.Errorf("%w: the group name is empty", ErrBadRequest)
	}
	return c.deleteCursors(ctx, api("consumer-groups", name))
}

func (c *Client) deleteCursors(ctx context.Context, path string) (int, error) {
	var out wire.GroupDeleted
	err := c.decode(ctx, http.MethodDelete, path, nil, nil, &out)
	return out.Partitions, err
}

// Pause stops the deliveries to a group for d, rounded up to seconds, or until
// [Client.Resume] if d is 0. Its workers can still ack what they hold.
func (c *Client) Pause(ctx context.Context, s Subscription, d time.Duration) (PauseState, error) {
	body, err := pauseBody(d)
	if err != nil {
		return PauseState{}, err
	}
	return post[PauseState](ctx, c, true, s.path("pause"), body)
}

func pauseBody(d time.Duration) (map[string]int, error) {
	if d < 0 {
		return nil, fmt.Errorf("%w: the length of a pause must not be negative", ErrBadRequest)
	}
	body := map[string]int{}
	if d > 0 {
		body["seconds"] = wholeSeconds(d)
	}
	return body, nil
}

// Resume ends a pause. Resuming a group that is not paused is not an error.
func (c *Client) Resume(ctx context.Context, s Subscription) (PauseState, error) {
	return post[PauseState](ctx, c, true, s.path("resume"), struct{}{})
}

// Skip is a request to move a group past the next message of one partition.
type Skip struct {
	Subscription
	Partition  string
	Offset     *int64 // if set, the skip fails unless the next message has this offset
	DeadLetter bool   // keep the message as a dead letter
	DryRun     bool   // only report the message
}

// Skip moves a group past one message.
func (c *Client) Skip(ctx context.Context, s Skip) (Skipped, error) {
	body := wire.SkipRequest{DeadLetter: s.DeadLetter, Offset: s.Offset, DryRun: s.DryRun}
	return post[Skipped](ctx, c, s.DryRun, s.path("partitions", s.Partition, "skip"), body)
}
