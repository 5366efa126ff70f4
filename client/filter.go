package client

import (
	"cmp"
	"context"
)

// JSONText is a JSON value as text. Unlike a json.RawMessage, it keeps a struct comparable.
type JSONText string

// UnmarshalJSON implements json.Unmarshaler.
func (t *JSONText) UnmarshalJSON(value []byte) error {
	if string(value) != "null" {
		*t = JSONText(value)
	}
	return nil
}

// MarshalJSON implements json.Marshaler.
func (t JSONText) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(t, "null")), nil }

// SetFilter replaces the filter of a group, which then applies to all messages that the group has not examined yet.
// It fails with [ErrNotFound] if the group has no filter on the queue. Pops that still send the old one are rejected.
func (c *Client) SetFilter(ctx context.Context, s Subscription, where string) error {
	path := api("consumer-groups", cmp.Or(s.Group, DefaultGroup), "subscription")
	_, err := post[struct{}](ctx, c, true, path, map[string]string{"queue": s.Queue, "where": where})
	return err
}
