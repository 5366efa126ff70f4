package broker

import (
	"context"
	"iter"

	"queend"
	"queend/internal/engine"
	"queend/internal/ephemeral"
)

// The requests and results of ephemeral queues (docs/rules/ephemeral-rules.md).
type (
	EphemeralConfig  = engine.EphemeralConfig
	EphemeralOptions = ephemeral.Options
	EphemeralPolicy  = ephemeral.Policy
	EphemeralPush    = ephemeral.PushRequest
	EphemeralPop     = ephemeral.PopRequest
	EphemeralMessage = ephemeral.Message
	EphemeralAcks    = ephemeral.AckRequest
	EphemeralAck     = ephemeral.Ack
	EphemeralOutcome = ephemeral.Outcome
	EphemeralQueue   = ephemeral.Listed
	EphemeralDepth   = ephemeral.Depth
	EphemeralStats   = ephemeral.Stats
)

// EphemeralPoll is a pop that never blocks.
type EphemeralPoll interface {
	// Next makes one attempt. If done is false, onWake will be called later.
	Next() (messages []EphemeralMessage, done bool, err error)
	// Leave ends a pop that is not done.
	Leave()
}

// ephemeralOf returns the service. No field or method of Broker has its type, because each importer would then
// compile its B-trees again (see internal/state/tree.go).
func ephemeralOf(b *Broker) *ephemeral.Service { return b.ephemeral.(*ephemeral.Service) }

// PushEphemeral stores all messages or none. Like AckEphemeral, it never waits on a single node.
func (b *Broker) PushEphemeral(ctx context.Context, req *EphemeralPush) error {
	return ephemeralOf(b).Push(ctx, req)
}

// PopEphemeral returns up to a batch of messages, or none when its wait has ended.
func (b *Broker) PopEphemeral(ctx context.Context, req *EphemeralPop) ([]EphemeralMessage, error) {
	return ephemeralOf(b).Pop(ctx, req)
}

// BeginEphemeralPop begins a pop that never blocks. onWake is called when its Next should be called again, on any
// goroutine and with locks held. A member of a cluster returns ErrMustWait.
func (b *Broker) BeginEphemeralPop(req *EphemeralPop, onWake func()) (EphemeralPoll, error) {
	poll, err := ephemeralOf(b).BeginPop(req, onWake)
	if err != nil {
		return nil, err
	}
	return poll, nil
}

// GiveBackEphemeral undoes the leases of a pop whose response could not be sent.
func (b *Broker) GiveBackEphemeral(req *EphemeralPop, messages []EphemeralMessage) {
	ephemeralOf(b).GiveBack(req, messages)
}

// AckEphemeral returns one outcome for each ack, in order.
func (b *Broker) AckEphemeral(ctx context.Context, req *EphemeralAcks) ([]EphemeralOutcome, error) {
	return ephemeralOf(b).Ack(ctx, req)
}

// ConfigureEphemeral declares a queue, or replaces its declaration.
func (b *Broker) ConfigureEphemeral(ctx context.Context, tenant queend.ID, queue string, o EphemeralOptions) error {
	return ephemeralOf(b).Configure(ctx, tenant, queue, o)
}

// ResetEphemeral drops the messages and leases of a queue.
func (b *Broker) ResetEphemeral(tenant queend.ID, queue string) (dropped int64, err error) {
	return ephemeralOf(b).Reset(tenant, queue)
}

// DeleteEphemeral removes a queue. It reports whether there was one, and whether that was declared.
func (b *Broker) DeleteEphemeral(ctx context.Context, tenant queend.ID, queue string) (deleted, declared bool, err error) {
	return ephemeralOf(b).Delete(ctx, tenant, queue)
}

// EphemeralQueues yields the queues in the scope of ctx whose names sort after a name.
func (b *Broker) EphemeralQueues(ctx context.Context, tenant queend.ID, after string) iter.Seq[EphemeralQueue] {
	return ephemeralOf(b).Queues(tenant, engine.ScopeOf(ctx), after)
}

// EphemeralDepth describes a queue, as a group sees it unless that is "".
func (b *Broker) EphemeralDepth(ctx context.Context, tenant queend.ID, queue, group string) (*EphemeralDepth, error) {
	return ephemeralOf(b).Depth(ctx, tenant, queue, group)
}

// EphemeralEnabled returns the switch of ephemeral queues.
func (b *Broker) EphemeralEnabled(ctx context.Context) (bool, error) {
	enabled := ephemeralOf(b).Enabled()
	return enabled, b.Confirm(ctx)
}

// SetEphemeralEnabled sets that switch.
func (b *Broker) SetEphemeralEnabled(ctx context.Context, enabled bool) error {
	return ephemeralOf(b).SetEnabled(ctx, enabled)
}

// EphemeralStats describes the ephemeral queues of all tenants.
func (b *Broker) EphemeralStats() EphemeralStats { return ephemeralOf(b).Stats() }
