package timer

import (
	"bytes"
	"cmp"
	"context"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// Info is a pending timer as a client sees it. Its times are wall times in microseconds.
type Info struct {
	Queue, Key, Partition string
	DeliverAt             int64
	TxnID                 []byte
	MessageID             queend.ID
	Payload               []byte // as stored (T18); nil in a page
	Encrypted             bool   // by the broker or the client
	Follow, Wakes         bool
	Headers               []byte
	Producer              *string
	Cron, TimeZone        string
	Attempts              int64
	LastError             string
	CreatedAt, UpdatedAt  int64
	Options               produce.MessageOptions
}

func (svc *Service) info(t *stored) Info {
	b, clock := &t.body, &svc.state.Clock
	info := Info{
		Queue: t.Space, Key: t.Name, Partition: b.Partition, DeliverAt: clock.DeliverAt(&t.Timer), TxnID: bytes.Clone(b.TxnID), MessageID: b.ID,
		Encrypted: b.Encrypted || b.ClientEncrypted, Headers: bytes.Clone(b.Headers), Producer: producerOf(b), Cron: b.Cron, TimeZone: b.Zone,
		Attempts: t.Attempts, LastError: t.LastError, CreatedAt: clock.Wall(t.Created), UpdatedAt: clock.Wall(cmp.Or(b.Time, t.Created)),
		Options: produce.OptionsOf(&b.Message), Follow: b.Follows, Wakes: t.Wakes,
	}
	if t.err != nil {
		info.LastError = t.err.Error()
	}
	return info
}

// keyOf returns the key of a timer. ok is false if no timer can have it, or begin with it.
func keyOf(tenant queend.ID, queue, name string) (key state.Key, ok bool) {
	ok = queue != "" && !strings.Contains(queue, "\x00") && len(queue)+len(name) <= state.MaxRowKey
	return state.Key{Tenant: tenant, Space: queue, Name: name}, ok
}

// find returns a pending timer. The caller holds the lock.
func (svc *Service) find(tenant queend.ID, queue, name string) (t state.Timer, found bool) {
	if key, ok := keyOf(tenant, queue, name); ok {
		t, found = svc.state.Timers.Get(key)
	}
	return t, found
}

// Peek returns a pending timer with its payload, or nil.
func (svc *Service) Peek(ctx context.Context, tenant queend.ID, queue, key string) (*Info, error) {
	t, err := svc.read(tenant, queue, key)
	if err != nil {
		return nil, err
	}
	if t == nil {
		return nil, svc.engine.AwaitAll(ctx)
	}
	info := svc.info(t)
	info.Payload = t.body.Payload
	return &info, svc.engine.AwaitAll(ctx)
}

// read returns a pending timer with its body, or nil. The caller must not hold the lock.
func (svc *Service) read(tenant queend.ID, queue, key string) (*stored, error) {
	for {
		var timer state.Timer
		var found bool
		svc.engine.Locked(func() { timer, found = svc.find(tenant, queue, key) })
		if !found {
			return nil, nil
		}
		t := &svc.readBodies(engine.Request, []state.Timer{timer})[0]
		if t.err == nil {
			return t, nil
		}
		svc.engine.Locked(func() { found = svc.unchanged(t) })
		if found {
			return nil, t.err
		}
	}
}

// Count returns how many timers of a queue have keys that begin with a prefix.
func (svc *Service) Count(ctx context.Context, tenant queend.ID, queue, prefix string) (n int, err error) {
	if key, ok := keyOf(tenant, queue, prefix); ok {
		svc.engine.Locked(func() { n = svc.state.Timers.Count(key) })
	}
	return n, svc.engine.AwaitAll(ctx)
}

// QueueSummary sums up the timers of a queue, which need not exist.
type QueueSummary struct {
	Queue         string
	Timers        int
	NextDeliverAt int64 // of the timer that fires next; in wall time
	Encrypts      bool  // see State.Encrypts
}

// Queues lists the queues that have timers and are in the scope of ctx, in byte order.
func (svc *Service) Queues(ctx context.Context, tenant queend.ID) ([]QueueSummary, error) {
	var all []QueueSummary
	scope := engine.ScopeOf(ctx)
	for queue := range svc.frozen().Spaces(tenant) {
		if ctx.Err() != nil {
			return nil, engine.ErrReadDeadline
		}
		if !scope.Allows(queue) {
			continue
		}
		svc.engine.Locked(func() {
			for _, next := range svc.state.TimersByFiring(state.QueueKey{Tenant: tenant, Name: queue}) {
				n := svc.state.Timers.Count(state.Key{Tenant: tenant, Space: queue})
				all = append(all, QueueSummary{queue, n, svc.state.Clock.DeliverAt(&next), svc.state.Encrypts(tenant, queue)})
				break
			}
		})
	}
	return all, svc.engine.AwaitAll(ctx)
}

// Decrypt replaces an encrypted payload with the one that a consumer would receive. It leaves
// the timer as it is if no key decrypts the payload.
func (svc *Service) Decrypt(t *Info) {
	if !t.Encrypted {
		return
	}
	if payload, decrypted := svc.engine.Keys.Decrypt(t.Payload); decrypted {
		t.Payload, t.Encrypted = payload, false
	}
}
