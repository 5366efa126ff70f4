package fuzz

import (
	"fmt"
	"slices"

	"queend/internal/kv"
	"queend/internal/state"
)

// kvSpace is the namespace of all rows but permits.
const kvSpace = "app"

// kvItem is an operation on one key. Expect is "" or a reference for model.version.
type kvItem struct {
	Kind               kv.Kind
	Key, Value, Expect string
	TTL                int64
	Required, Bounded  bool
	Guard              bool // Key names a lock, whose first slot is checked
}

func (m *model) kvRequests(items []kvItem) (ops []kv.Op) {
	for _, it := range items {
		op := kv.Op{Kind: it.Kind, Namespace: kvSpace, Key: it.Key, Value: it.Value, TTLSeconds: it.TTL, Required: it.Required, Delta: "1"}
		if it.Guard {
			op.Namespace, op.Key = kv.LockNamespace, kv.LockKey(it.Key, 0)
		}
		if it.Expect != "" {
			op.Expect = ptr(m.version(mKey{op.Namespace, op.Key}, it.Expect))
		}
		if it.Bounded {
			op.Max = itoa(counterMax)
		}
		ops = append(ops, op)
	}
	return ops
}

// kvOp is a call of the key-value store.
type kvOp struct{ Items []kvItem }

func (o kvOp) run(h *harness) error {
	ops := h.m.kvRequests(o.Items)
	got, err := h.b.KV.Run(h.ctx, state.DefaultTenant, ops)
	if err != nil {
		return fmt.Errorf("kv: %w", err)
	}
	return h.m.settleKV(h.m.planKV(ops, h.m.timestamp()), got)
}

// lockOp is one operation on a lock. Token is a reference for model.version.
type lockOp struct {
	Kind               kv.LockKind
	Name, Owner, Token string
	TTL, Limit, Slot   int64
}

func (o lockOp) key(slot int64) mKey { return mKey{kv.LockNamespace, kv.LockKey(o.Name, slot)} }

func (o lockOp) owns(permit mRow) bool { return o.Owner != "" && o.Owner == permit.owner }

func (o lockOp) run(h *harness) error {
	m := h.m
	req := kv.LockOp{Kind: o.Kind, Name: o.Name, TTLSeconds: o.TTL, Limit: o.Limit, Slot: o.Slot, Token: m.version(o.key(o.Slot), o.Token)}
	if o.Owner != "" {
		req.Owner = &o.Owner
	}
	results, err := h.b.Locks.Run(h.ctx, state.DefaultTenant, []kv.LockOp{req})
	if err != nil {
		return fmt.Errorf("lock: %w", err)
	}
	got, want := results[0], o.decide(m, req.Token)
	if got.OK != want.OK || got.Already != want.Already || got.Slot != want.Slot || want.Already && got.Token != want.Token {
		return fmt.Errorf("%s: %+v, want %+v", o.Kind, got, want)
	}
	if want.OK && !want.Already && o.Kind != kv.LockRelease {
		return m.settleVersion(o.key(want.Slot), got.Token)
	}
	return nil
}

// decide applies the operation to the model. A slot has one permit, so it never has two holders.
func (o lockOp) decide(m *model, token int64) kv.LockResult {
	now := m.timestamp()
	if o.Kind == kv.LockAcquire {
		return o.acquire(m, now)
	}
	switch held := m.rows.live(o.key(o.Slot), now); {
	case o.Kind == kv.LockRenew && (held.version == token || o.owns(held)):
		m.rows[o.key(o.Slot)] = &mRow{owner: held.owner, expires: expiry(now, o.TTL)}
	case o.Kind == kv.LockRelease && held.version == token:
		delete(m.rows, o.key(o.Slot))
	default:
		return kv.LockResult{Slot: o.Slot}
	}
	return kv.LockResult{OK: true, Slot: o.Slot}
}

func (o lockOp) acquire(m *model, now int64) kv.LockResult {
	for slot := range o.Limit {
		if held := m.rows.live(o.key(slot), now); o.owns(held) {
			return kv.LockResult{OK: true, Already: true, Slot: slot, Token: held.version}
		}
	}
	for slot := range o.Limit {
		if m.rows.live(o.key(slot), now).version == 0 {
			m.rows[o.key(slot)] = &mRow{owner: o.Owner, expires: expiry(now, o.TTL)}
			return kv.LockResult{OK: true, Slot: slot}
		}
	}
	return kv.LockResult{}
}

// verifyRows compares the live rows and permits.
func (h *harness) verifyRows() error {
	var got []state.Row
	for _, space := range []string{kvSpace, kv.LockNamespace} {
		page, _, err := h.b.KV.List(h.ctx, state.DefaultTenant, kv.Listing{Namespace: space, Limit: 1000})
		if err != nil {
			return err
		}
		got = append(got, page.Rows...)
	}
	live := slices.DeleteFunc(sortedKeys(h.m.rows), func(k mKey) bool { return h.m.rows.live(k, h.m.clock()).version == 0 })
	if len(got) != len(live) {
		return fmt.Errorf("rows %+v, want %v", got, live)
	}
	for i, k := range live {
		if k.space == kv.LockNamespace {
			got[i].Value = "" // the model has only the owner
		}
		if want := h.m.rows[k]; (mKey{got[i].Space, got[i].Name}) != k || !want.matches(&got[i]) {
			return fmt.Errorf("row %+v, want %v %+v", got[i], k, *want)
		}
	}
	return nil
}
