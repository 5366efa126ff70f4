package ephemeral

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strconv"

	"queend"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/state"
)

// Declarations and the switch are rows of the key-value store, in namespaces that clients cannot name. They need
// no more than its data format, and a version without ephemeral queues keeps and ignores them. All belong to the
// default tenant, so that Load can find them.
//
//	namespace            key                    value
//	\0ephemeral          tenant id, queue name  the Options as declared
//	\0ephemeral-switch   "off"                  none
//
// A row and its copy in the service change in one hold of the state lock, so they change in the same order.
var (
	declarations = state.Key{Tenant: state.DefaultTenant, Space: "\x00ephemeral"}
	offRow       = state.Key{Tenant: state.DefaultTenant, Space: "\x00ephemeral-switch", Name: "off"}
)

var errDisabled = engine.Refuse(engine.CodeEphemeralDisabled, "ephemeral queues are switched off")

func declarationKey(tenant queend.ID, name string) state.Key {
	k := declarations
	k.Name = tenant.String() + name
	return k
}

// Load begins a run: it creates the declared queues and reads the switch. A member of a cluster calls it when it
// begins to lead. Every declared queue is created, even if the limits have been lowered since.
func (svc *Service) Load() {
	var rows state.View[state.Row]
	svc.engine.Locked(func() {
		rows = svc.engine.State.Rows.Frozen()
		svc.run = strconv.FormatUint(svc.engine.Config.Rand.Uint64(), 16)
	})
	svc.mu.Lock()
	defer svc.mu.Unlock()
	_, svc.off = rows.Get(offRow)
	idBytes := len(queend.ID{}.String())
	for row := range rows.WithPrefix(declarations, "") {
		var options Options
		tenant, err := queend.ParseID(row.Name[:min(idBytes, len(row.Name))])
		if err = cmp.Or(err, json.Unmarshal([]byte(row.Value), &options)); err != nil {
			svc.engine.Config.Log.Error("the declaration of an ephemeral queue cannot be read", "key", row.Name, "error", err)
			continue
		}
		q := svc.create(queueKey(tenant, row.Name[idBytes:]))
		q.declared, q.options = true, options.inForce(svc.limits)
		svc.yield(1)
	}
}

// Configure declares a queue or replaces its declaration (E15), and returns when that is durable. The queue keeps its
// messages, and lower bounds apply from the next push.
func (svc *Service) Configure(ctx context.Context, tenant queend.ID, name string, options Options) error {
	if err := cmp.Or(checkName("queue", name), options.check()); err != nil {
		return err
	}
	value, err := json.Marshal(options)
	if err != nil {
		return err
	}
	key := queueKey(tenant, name)
	defer svc.wakeLines(key) // their window may have changed (E14)
	return svc.change(ctx, func(w *kv.Writer) error {
		w.Set(declarationKey(tenant, name), kv.Sealed{Value: string(value)}, state.Never)
		return svc.engine.Disk.Refusal()
	}, func() error { return svc.applyDeclaration(key, options) })
}

func (svc *Service) applyDeclaration(key string, options Options) error {
	if svc.off {
		return errDisabled
	}
	q, err := svc.open(key)
	if err != nil {
		return err
	}
	q.declared, q.options = true, options.inForce(svc.limits)
	svc.used(q, svc.now())
	return nil
}

// Delete removes a queue and its declaration, and ends its waiting pops (E17).
func (svc *Service) Delete(ctx context.Context, tenant queend.ID, name string) (deleted, declared bool, err error) {
	if err := checkName("queue", name); err != nil {
		return false, false, err
	}
	var q *queue
	err = svc.change(ctx, func(w *kv.Writer) error {
		declared = w.Delete(declarationKey(tenant, name))
		return nil
	}, func() error {
		if q, deleted = svc.queues.Get(queueKey(tenant, name)); deleted {
			svc.remove(q)
		}
		return nil
	})
	if deleted {
		svc.mu.Lock()
		defer svc.mu.Unlock()
		svc.wakeRemoved(q)
	}
	return deleted || declared, declared, err
}

// Reset drops the messages and leases of a queue, and returns the number of those messages (E17).
func (svc *Service) Reset(tenant queend.ID, name string) (dropped int64, err error) {
	if err := checkName("queue", name); err != nil {
		return 0, err
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if q, found := svc.queues.Get(queueKey(tenant, name)); found {
		dropped = q.length()
		q.reset()
		svc.used(q, svc.now())
	}
	return dropped, nil
}

// Enabled returns the switch. It may be ahead of the disk, so the caller confirms it.
func (svc *Service) Enabled() bool {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return !svc.off
}

// SetEnabled sets the switch, and returns when that is durable. Switching off ends the waiting pops.
func (svc *Service) SetEnabled(ctx context.Context, enabled bool) error {
	err := svc.change(ctx, func(w *kv.Writer) error {
		if enabled {
			w.Delete(offRow)
		} else {
			w.Extend(offRow, kv.Sealed{Value: "null"}, state.Never) // a full store must not disable the switch
		}
		return nil
	}, func() error {
		svc.off = !enabled
		return nil
	})
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.wakeIfClosed()
	return err
}

// change commits the rows that plan writes and calls apply under the service's lock, or after an error of either
// does nothing. It returns when the rows are durable.
func (svc *Service) change(ctx context.Context, plan func(*kv.Writer) error, apply func() error) (err error) {
	e := svc.engine
	e.Locked(func() {
		rec := e.Begin()
		w := svc.rows.NewWriter(rec)
		if err = cmp.Or(plan(w), w.Check()); err != nil {
			return
		}
		svc.mu.Lock()
		defer svc.mu.Unlock()
		if err = apply(); err == nil {
			e.Commit(rec)
		}
	})
	if full, ok := errors.AsType[*engine.Rejection](err); ok {
		return engine.Refuse(engine.CodeStorageFull, full.Detail)
	}
	return cmp.Or(err, e.AwaitAll(ctx))
}
