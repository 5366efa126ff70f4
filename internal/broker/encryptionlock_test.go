package broker

import (
	"bytes"
	"context"
	"testing"
	"time"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// readerFunc is an io.Reader.
type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// The first encryption of a process reads its iv, and that read tries to take the state lock.
func TestPayloadsAreEncryptedOutsideTheStateLock(t *testing.T) {
	ctx, item := context.Background(), produce.PushItem{Queue: "q", Payload: []byte(`"secret"`)}
	for name, store := range map[string]func(b *Broker) error{
		"push": func(b *Broker) error {
			_, err := b.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
			return err
		},
		"push in parts": func(b *Broker) error {
			_, err := b.Producer.PushMany(ctx, state.DefaultTenant, nil, []produce.PushItem{item})
			return err
		},
		"fast path": func(b *Broker) error {
			turn := b.BeginCommitBatch()
			if _, err := turn.PushInto(nil, state.DefaultTenant, nil, []produce.PushItem{item}); err != nil {
				return err
			}
			return turn.End()
		},
		"transaction": func(b *Broker) error {
			_, err := b.Consumer.Transaction(ctx, state.DefaultTenant, nil, []consume.TxnOp{{Push: &item}}, nil,
				consume.Riders{})
			return err
		},
		"import": func(b *Broker) error {
			_, err := b.Admin.Import(ctx, admin.Import{Tenant: state.DefaultTenant, Queue: "q", Letters: []admin.ImportLetter{{Payload: item.Payload}}})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			var r *rig
			lockWasFree := false
			r = newRig(t, func(c *engine.Config) {
				c.EncryptionKey = bytes.Repeat([]byte{1}, 32)
				c.IV = readerFunc(func(iv []byte) (int, error) {
					locked := make(chan struct{})
					go r.b.Engine.Locked(func() { close(locked) })
					select {
					case <-locked:
						lockWasFree = true
					case <-time.After(5 * time.Second):
					}
					return len(iv), nil
				})
			})
			r.options(func(o *state.Options) { o.EncryptionEnabled = true })
			if r.must(store(r.b)); !lockWasFree {
				t.Error("the payload was encrypted under the lock, or not at all")
			}
		})
	}
}
