package client

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"queend/api/wire"
)

// FlowPolicy limits the deliveries of a group on a queue, and shares them among keys. The key of a partition
// is its name up to the first KeySeparator. A zero field means no limit, or the default.
type FlowPolicy struct {
	KeySeparator string    `json:"keySeparator,omitempty"` // empty makes each partition a key
	Concurrency  int64     `json:"concurrency,omitempty"`  // jobs and ordered partitions with a live lease
	Rate         Rate      `json:"rate,omitzero"`
	PerKey       KeyLimits `json:"perKey,omitzero"`
}

// Rate allows Messages in PerSeconds on average, and up to Burst at once.
type Rate struct {
	Messages   int64 `json:"messages"`
	PerSeconds int64 `json:"perSeconds,omitempty"` // the default is 1
	Burst      int64 `json:"burst,omitempty"`      // the default is one second's worth
}

// KeyLimits are the limits and the share of one key.
type KeyLimits struct {
	Concurrency int64 `json:"concurrency,omitempty"`
	Rate        Rate  `json:"rate,omitzero"`
	Weight      int64 `json:"weight,omitempty"`
}

// KeyOverride replaces the PerKey of a policy for one key. Its zero fields come from PerKey.
type KeyOverride struct {
	KeyLimits
	Lifted []string `json:"lifted,omitempty"` // the limits that the key is free of: "concurrency" or "rate"
}

// body returns o as requests have it, in which null lifts a limit.
func (o KeyOverride) body() map[string]any {
	body := map[string]any{}
	if o.Concurrency != 0 {
		body["concurrency"] = o.Concurrency
	}
	if o.Rate != (Rate{}) {
		body["rate"] = o.Rate
	}
	if o.Weight != 0 {
		body["weight"] = o.Weight
	}
	for _, limit := range o.Lifted {
		body[limit] = nil
	}
	return body
}

// ImportedFlowKey is the override and the pause of a key in an [Import].
type ImportedFlowKey struct {
	Group    string       `json:"consumerGroup"`
	Key      string       `json:"key"`
	Override *KeyOverride `json:"-"` // nil keeps the one that the key has
	Paused   bool         `json:"paused,omitempty"`
	Seconds  int64        `json:"seconds,omitempty"` // of the pause; 0 means until a resume
}

// MarshalJSON adds the override in the form that requests have.
func (k ImportedFlowKey) MarshalJSON() ([]byte, error) {
	type plain ImportedFlowKey
	out := struct {
		plain
		Override map[string]any `json:"override,omitzero"`
	}{plain: plain(k)}
	if k.Override != nil {
		out.Override = k.Override.body()
	}
	return json.Marshal(out)
}

// Flow is a flow policy with its use at one moment.
type Flow struct {
	FlowPolicy
	Leased   *int64   `json:"leased,omitempty"` // jobs and ordered partitions with a live lease
	Tokens   *int64   `json:"tokens,omitempty"` // nil without a Rate
	Warnings []string `json:"warnings,omitempty"`
}

// Exists reports whether the group has a policy. One without any limit still makes the keys take turns.
func (f *Flow) Exists() bool { return f.Leased != nil }

// Flow returns the flow policy of a group. It is no error if there is none.
func (c *Client) Flow(ctx context.Context, s Subscription) (Flow, error) {
	return get[Flow](ctx, c, s.path("flow"), nil)
}

// SetFlow replaces the flow policy of a group, and keeps its overrides and pauses. The queue must exist, but
// the group need not.
func (c *Client) SetFlow(ctx context.Context, s Subscription, policy FlowPolicy) (out Flow, err error) {
	err = c.exchange(ctx, true, http.MethodPut, s.path("flow"), policy, &out)
	return out, err
}

// DeleteFlow removes a flow policy with its overrides and pauses, and reports whether there was one.
func (c *Client) DeleteFlow(ctx context.Context, s Subscription) (existed bool, err error) {
	var out wire.FlowDeleted
	err = c.decode(ctx, http.MethodDelete, s.path("flow"), nil, nil, &out)
	return out.Existed, err
}

// FlowGroups returns a page of the groups that have a policy on a queue, and the after of the next page or "".
func (c *Client) FlowGroups(ctx context.Context, queue, after string) (groups []string, next string, err error) {
	var out wire.FlowGroups
	err = c.Get(ctx, api("resources", "queues", queue, "flows"), queryOf(map[string]string{"after": after}), &out)
	return out.Groups, wire.OrZero(out.Next), err
}

// FlowKey is one key of a flow policy at one moment.
type FlowKey struct {
	Key      string       `json:"key"`
	Ready    int64        `json:"ready"` // jobs and ordered partitions that wait for a worker or a limit
	Leased   int64        `json:"leased"`
	Tokens   *int64       `json:"tokens,omitempty"` // nil without a rate
	HeldBy   string       `json:"heldBy,omitempty"` // "key_paused", "rate_limited" or "concurrency_limited"
	Until    string       `json:"until,omitempty"`  // when that ends by itself
	Override *KeyOverride `json:"override,omitempty"`
}

// FlowKeyQuery selects a page of the keys of a policy.
type FlowKeyQuery struct {
	Subscription
	After *string // the Next of the previous page; a pointer, because the empty key is a key too
	Limit int     // the default is 100, and the maximum 1,000
}

// FlowKeyPage is one page of keys.
type FlowKeyPage struct {
	Keys []FlowKey
	Next *string // nil on the last page
}

// FlowKeys lists the keys that are active or have an override or a pause, by name. Like the methods that change
// a key, it fails with the code no_flow_policy if the group has no policy.
func (c *Client) FlowKeys(ctx context.Context, q FlowKeyQuery) (FlowKeyPage, error) {
	query := queryOf(map[string]string{"limit": numberText(q.Limit)})
	if q.After != nil {
		query.Set("after", *q.After)
	}
	return get[FlowKeyPage](ctx, c, q.path("flow", "keys"), query)
}

// OverrideKey replaces the override of a key.
func (c *Client) OverrideKey(ctx context.Context, s Subscription, key string, o KeyOverride) (out FlowKey, err error) {
	err = c.exchange(ctx, true, http.MethodPut, s.path("flow", "keys", key), o.body(), &out)
	return out, err
}

// RemoveOverride gives a key the limits of the policy again. A pause stays.
func (c *Client) RemoveOverride(ctx context.Context, s Subscription, key string) (out FlowKey, err error) {
	err = c.exchange(ctx, true, http.MethodDelete, s.path("flow", "keys", key), nil, &out)
	return out, err
}

// PauseKey stops the deliveries of one key for d, rounded up to seconds, or until [Client.ResumeKey] if d is 0.
// It never shortens an earlier pause.
func (c *Client) PauseKey(ctx context.Context, s Subscription, key string, d time.Duration) (FlowKey, error) {
	body, err := pauseBody(d)
	if err != nil {
		return FlowKey{}, err
	}
	return post[FlowKey](ctx, c, true, s.path("flow", "keys", key, "pause"), body)
}

// ResumeKey ends the pause of a key. Resuming a key that is not paused is not an error.
func (c *Client) ResumeKey(ctx context.Context, s Subscription, key string) (FlowKey, error) {
	return post[FlowKey](ctx, c, true, s.path("flow", "keys", key, "resume"), struct{}{})
}
