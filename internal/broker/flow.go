package broker

import (
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// Flow policies, which limit the deliveries of a group and share them among keys (docs/rules/flow-rules.md).
type (
	FlowTarget = admin.FlowTarget
	FlowPolicy = state.FlowPolicy
	FlowRate   = state.FlowRate
	KeyLimits  = state.KeyLimits
	FlowStatus = admin.FlowStatus
	FlowKey    = admin.FlowKey
)

// Lifted, as the Concurrency or the Rate.Messages of an override, frees a key from that limit of the policy.
const Lifted = state.Lifted

// EmptyLimited is the EmptyReason of a pop that found only partitions which a flow policy holds.
const EmptyLimited = consume.EmptyLimited

// The refusals of requests for the keys of a flow policy.
const (
	CodeNoFlowPolicy     = engine.CodeNoFlowPolicy
	CodeTooManyOverrides = engine.CodeTooManyOverrides
)

// SetFlow replaces the flow policy of a group on a queue. It does not register the group.
func (b *Broker) SetFlow(ctx context.Context, at FlowTarget, policy FlowPolicy) (FlowStatus, error) {
	return b.admin.SetFlow(ctx, at, policy)
}

// Flow returns the flow policy of a group on a queue.
func (b *Broker) Flow(ctx context.Context, at FlowTarget) (FlowStatus, error) {
	return b.admin.Flow(ctx, at)
}

// FlowGroups lists up to limit groups that have a policy on a queue, in the order of their names and after one.
func (b *Broker) FlowGroups(ctx context.Context, tenant queend.ID, queue, after string, limit int) (groups []string, more bool, err error) {
	return b.admin.FlowGroups(ctx, tenant, queue, after, limit)
}

// DeleteFlow removes a flow policy with its overrides and pauses.
func (b *Broker) DeleteFlow(ctx context.Context, at FlowTarget) (existed bool, err error) {
	return b.admin.DeleteFlow(ctx, at)
}

// OverrideKey replaces the override of a key. The zero value removes it.
func (b *Broker) OverrideKey(ctx context.Context, at FlowTarget, key string, override KeyLimits) (FlowKey, error) {
	return b.admin.OverrideKey(ctx, at, key, override)
}

// PauseKey stops the deliveries of a key for at least some seconds, or until ResumeKey if seconds is 0.
func (b *Broker) PauseKey(ctx context.Context, at FlowTarget, key string, seconds int64) (FlowKey, error) {
	return b.admin.PauseKey(ctx, at, key, seconds)
}

// ResumeKey ends the pause of a key.
func (b *Broker) ResumeKey(ctx context.Context, at FlowTarget, key string) (FlowKey, error) {
	return b.admin.ResumeKey(ctx, at, key)
}

// FlowKeys lists up to limit keys of a policy in the order of their names, beginning after one if that is not nil.
func (b *Broker) FlowKeys(ctx context.Context, at FlowTarget, after *string, limit int) (keys []FlowKey, more bool, err error) {
	return b.admin.FlowKeys(ctx, at, after, limit)
}
