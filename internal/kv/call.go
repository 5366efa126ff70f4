package kv

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Call is a list of operations that has passed all checks which need no state. It is an engine.Rider.
type Call struct {
	Bytes int64 // an estimate of the bytes that the call adds to the store; 0 if it only reads and deletes

	svc    *Service
	tenant queend.ID
	steps  []step // in the order in which they run (K17)
	out    Outcome
	budget int // bytes of values that may still be read
}

// step is an operation with what was prepared for it outside the lock.
type step struct {
	*Op
	index     int
	value     Sealed
	increment *increment
}

// ReasonLost is the reason of a transaction that a required precondition has rolled back.
const ReasonLost = "kv_precondition"

// errLost is the rollback of a call whose required precondition has failed.
var errLost = &engine.Rollback{Reason: ReasonLost, Text: "QKV a required precondition failed; transaction rolled back"}

// NewCall checks operations, counts them against the tenant's rate, and encrypts their values.
func (svc *Service) NewCall(tenant queend.ID, ops []Op, inTransaction bool) (*Call, error) {
	c := &Call{svc: svc, tenant: tenant}
	if err := c.check(ops, inTransaction); err != nil {
		return nil, err
	}
	rate := engine.RateRead
	for i := range c.steps {
		s := &c.steps[i]
		if err := c.prepare(s); err != nil {
			return nil, InOperation(s.index, err)
		}
		if s.Kind.Stores() || s.Kind == Delete {
			rate = engine.RateWrite
		}
	}
	if inTransaction && rate == engine.RateWrite {
		rate = engine.RateTxnWrite
	}
	return c, svc.engine.Rates.Allow(tenant, rate)
}

// InOperation adds the place of an operation to the detail of a rejection.
func InOperation(index int, err error) error {
	if r, ok := errors.AsType[*engine.Rejection](err); ok {
		return engine.Reject(r.Code, r.Reason, "operation %d: %s", index, r.Detail)
	}
	return err
}

// Limits returns how many operations a call may have, and how many keys they may name.
func (svc *Service) Limits(inTransaction bool) (ops, keys int) {
	if inTransaction {
		return min(svc.engine.Config.KVMaxOps, maxOpsInTransaction), min(svc.engine.Config.KVMaxKeys,
			maxKeysInTransaction)
	}
	return svc.engine.Config.KVMaxOps, svc.engine.Config.KVMaxKeys
}

// check validates the operations, and makes the steps.
func (c *Call) check(ops []Op, inTransaction bool) error {
	maxOps, maxKeys := c.svc.Limits(inTransaction)
	if len(ops) > maxOps {
		return Invalid("kv_too_many_ops", "a call may have %d operations", maxOps)
	}
	c.steps = make([]step, len(ops))
	keys := 0
	for i := range ops {
		named, err := ops[i].check(c.svc.engine.Config.KVMaxValueBytes, inTransaction)
		if err != nil {
			return InOperation(i, err)
		}
		keys, c.steps[i] = keys+named, step{Op: &ops[i], index: i}
	}
	if keys > maxKeys {
		return Invalid("kv_too_many_keys", "a call may name %d keys; getPrefix counts as its limit", maxKeys)
	}
	slices.SortStableFunc(c.steps, compareSteps)
	var last *step // the previous write or check
	for i := range c.steps {
		if s := &c.steps[i]; !s.Kind.Reads() {
			if last != nil && compareSteps(*last, *s) == 0 {
				return Invalid("kv_duplicate_key_in_call", "operations %d and %d write or check the same key", last.index, s.index)
			}
			last = s
		}
	}
	return nil
}

// compareSteps orders operations on one key by that key, and puts the others last (K17).
func compareSteps(a, b step) int {
	switch x, y := a.Kind.readsMany(), b.Kind.readsMany(); {
	case x && y:
		return 0
	case x:
		return 1
	case y:
		return -1
	}
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Key, b.Key))
}

func (c *Call) prepare(s *step) (err error) {
	switch s.Kind {
	case Put, PutIfAbsent:
		s.value, err = c.svc.Seal(s.Value)
	case Incr:
		s.increment, err = newIncrement(s.Op)
	default:
		return nil
	}
	c.Bytes += int64(len(s.Namespace) + len(s.Key) + len(s.value.Value) + 64)
	return err
}

func (c *Call) key(namespace, name string) state.Key {
	return state.Key{Tenant: c.tenant, Space: namespace, Name: name}
}

// Plan adds the changes to the record of a transaction.
func (c *Call) Plan(rec *state.Record) (ready bool, err error) {
	w := c.svc.NewWriter(rec)
	if err := c.plan(w); err != nil {
		return true, err
	}
	return true, cmp.Or(w.Check(), w.checkMemory())
}

// Load does nothing, because all rows are in memory.
func (c *Call) Load() error { return nil }

// plan runs every step but those of GetPrefix.
func (c *Call) plan(w *Writer) error {
	c.out, c.budget = Outcome{Results: make([]Result, len(c.steps)), Lost: -1}, readBudget
	if err := c.svc.CheckEnabled(); err != nil {
		return err
	}
	if c.Bytes > 0 {
		w.Reserve(len(c.steps), c.Bytes)
	}
	for i := range c.steps {
		s := &c.steps[i]
		res, err := c.planStep(w, s)
		if err == nil {
			err = cmp.Or(c.svc.checkKeys(res.Row), c.svc.checkKeys(res.Rows...))
		}
		if err != nil {
			return err
		}
		c.out.Results[s.index] = res
		if s.Required && res.Reason != "" {
			c.out.Lost = s.index
			return errLost
		}
	}
	return nil
}

// run commits the call in a record of its own, and returns the LSN that its answer must wait for.
func (c *Call) run() (lsn queend.LSN, err error) {
	var after snapshot
	scans := slices.ContainsFunc(c.steps, func(s step) bool { return s.Kind == GetPrefix })
	writes := slices.ContainsFunc(c.steps, func(s step) bool { return !s.Kind.Reads() })
	if scans && writes {
		if err := c.tryScans(); err != nil {
			return 0, err
		}
	}
	c.svc.engine.Locked(func() {
		w := c.svc.NewWriter(c.svc.engine.Begin())
		if err = c.plan(w); err == errLost {
			w.Discard()
		} else if err != nil {
			return
		}
		lsn, err = w.Commit()
		if scans {
			after = c.svc.snapshot(w.Now())
		}
	})
	if err != nil || c.out.Lost >= 0 || !scans {
		return lsn, err
	}
	if err := c.scan(&after, writes); err != nil {
		return 0, err
	}
	return after.lsnOfAnswer(), nil
}

// scan runs the steps of GetPrefix. After a write it is too late for a refusal, so a page ends before a row that no key
// decrypts.
func (c *Call) scan(rows *snapshot, hasWritten bool) error {
	for _, s := range c.steps {
		if s.Kind != GetPrefix {
			continue
		}
		q := Listing{Namespace: s.Namespace, Prefix: s.Key, After: s.After, Limit: s.Limit, KeysOnly: s.KeysOnly}
		page := rows.page(c.tenant, q, &c.budget)
		for i, row := range page.Rows {
			if err := c.svc.checkKeys(row); err != nil && !hasWritten {
				return err
			} else if err != nil {
				page.Rows, page.Truncated = page.Rows[:i], true
				break
			}
		}
		c.out.Results[s.index].Page = page
	}
	return nil
}

// tryScans finds a missing key before the call writes. The scans that count run after its commit, when it is too late
// for a refusal.
func (c *Call) tryScans() error {
	var before snapshot
	c.svc.engine.Locked(func() { before = c.svc.snapshot(c.svc.engine.Now()) })
	c.out, c.budget = Outcome{Results: make([]Result, len(c.steps))}, readBudget
	return c.scan(&before, false)
}

// Finish returns the outcome of a call that has committed or lost, with its values decrypted. It runs
// without the lock.
func (c *Call) Finish() Outcome {
	for _, s := range c.steps {
		if c.out.Lost >= 0 && c.out.Lost != s.index {
			c.out.Results[s.index] = Result{}
			continue
		}
		res := &c.out.Results[s.index]
		c.svc.unseal(&res.Row)
		for i := range res.Rows {
			c.svc.unseal(&res.Rows[i])
		}
		switch {
		case res.Reason != "":
			c.svc.lost.Add(1)
		case s.Kind.Reads() || s.Kind == Check:
			c.svc.reads.Add(1)
		default:
			c.svc.writes.Add(1)
		}
	}
	return c.out
}

const heldValue = "a value of the key-value store"

// checkKeys refuses to show rows that no key decrypts, because a client would take an envelope for the value (R101).
func (svc *Service) checkKeys(rows ...state.Row) error {
	for i := range rows {
		if rows[i].Encrypted && !svc.engine.Keys.CanDecrypt([]byte(rows[i].Value)) {
			return svc.engine.KeyRefusal(heldValue)
		}
	}
	return nil
}

// unseal decrypts the value of a row that has passed checkKeys.
func (svc *Service) unseal(row *state.Row) {
	row.Value, _ = svc.Plain(row)
	row.Encrypted = false
}
