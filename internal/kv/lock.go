package kv

import (
	"context"
	"strconv"
	"sync/atomic"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// The code in lock*.go has locks and semaphores. They have no state of their own: a permit is a row of the
// key-value store, its lifetime is the row's expiry, and its fencing token is the row's version. The
// rules L1 to L12 are in docs/rules/kv-rules.md.

// LockNamespace holds the permits. Their keys are described by LockKey.
const LockNamespace = "queen-locks"

// LockKey returns the key of the row that holds one slot of a lock.
func LockKey(name string, slot int64) string { return name + "#" + strconv.FormatInt(slot, 10) }

// Locks grants permits. It is safe for concurrent use.
type Locks struct {
	engine *engine.Engine
	state  *state.State
	rows   *Service

	acquired, refused, lost atomic.Uint64 // see Stats
}

func NewLocks(e *engine.Engine, rows *Service) *Locks {
	return &Locks{engine: e, state: e.State, rows: rows}
}

// Run carries out operations in one record, and returns their results once it is durable.
func (svc *Locks) Run(ctx context.Context, tenant queend.ID, ops []LockOp) ([]LockResult, error) {
	release, err := svc.admit(ctx, tenant, ops)
	if err != nil {
		return nil, err
	}
	defer release()
	var results []LockResult
	var lsn queend.LSN
	svc.engine.Locked(func() { results, lsn, err = svc.commit(tenant, ops) })
	if err != nil {
		return nil, err
	}
	if err := svc.engine.Await(ctx, lsn); err != nil {
		return nil, err
	}
	for i := range results {
		svc.count(ops[i].Kind, &results[i])
		if svc.engine.Outlasted(results[i].expires) {
			return nil, engine.ErrLeaseOutlasted
		}
	}
	return results, nil
}

// permitBytes estimates a permit's size in a record.
const permitBytes = 512

// admit checks operations, and reserves write budget for them. A release needs none, so it works on a
// full disk too.
func (svc *Locks) admit(ctx context.Context, tenant queend.ID, ops []LockOp) (release func(), err error) {
	if err := checkAll(ops); err != nil {
		return nil, err
	}
	rate, size := engine.RateRead, int64(0)
	for _, op := range ops {
		if op.Kind != LockGet {
			rate = engine.RateWrite
		}
		if op.Kind.grants() {
			size += permitBytes
		}
	}
	if err := svc.engine.Rates.Allow(tenant, rate); err != nil || size == 0 {
		return func() {}, err
	}
	return svc.engine.Admission.Admit(ctx, size)
}

func (svc *Locks) commit(tenant queend.ID, ops []LockOp) (results []LockResult, lsn queend.LSN, err error) {
	if err := svc.rows.CheckEnabled(); err != nil {
		return nil, 0, err
	}
	p := plan{rows: svc.rows, Writer: svc.rows.NewWriter(svc.engine.Begin()), tenant: tenant}
	results = make([]LockResult, len(ops))
	for i := range ops {
		if results[i], err = p.decide(&ops[i]); err != nil {
			return nil, 0, err
		}
	}
	lsn, err = p.Commit()
	return results, lsn, err
}

func (svc *Locks) count(kind LockKind, res *LockResult) {
	switch {
	case kind == LockGet || res.Already:
	case kind == LockAcquire && res.OK:
		svc.acquired.Add(1)
	case kind == LockAcquire:
		svc.refused.Add(1)
	case !res.OK:
		svc.lost.Add(1)
	}
}

// LockStats count operations since the process has started.
type LockStats struct {
	Acquired uint64 // permits that were granted
	Refused  uint64 // acquires that found every slot held
	Lost     uint64 // renewals and releases of permits that the caller no longer had
}

func (svc *Locks) Stats() LockStats {
	return LockStats{svc.acquired.Load(), svc.refused.Load(), svc.lost.Load()}
}

// moveStep is how many permits MovePermits examines in one hold of the lock.
const moveStep = 512

// MovePermits delays the expiry of every permit that was live at since, and keeps its token. A new
// leader of a cluster does that before it steps its clock, as for leases, so that a permit may end
// late but never early (CL15).
func (svc *Locks) MovePermits(since, by int64) {
	for from, more := (state.Key{Space: LockNamespace}), true; more; {
		svc.engine.LockedFor(engine.TaskReplica, func() { from, more = svc.moveSome(from, since, by) })
	}
}

// moveSome moves permits, beginning at a key, and returns where to continue.
func (svc *Locks) moveSome(from state.Key, since, by int64) (next state.Key, more bool) {
	rec, seen := svc.engine.Begin(), 0
	defer svc.engine.Commit(rec)
	for row := range svc.state.Rows.From(from) {
		switch {
		case row.Space < LockNamespace:
			return state.Key{Tenant: row.Tenant, Space: LockNamespace}, true
		case row.Space > LockNamespace:
			return state.Key{Tenant: row.Tenant, Space: "\xff"}, true // after all of its namespaces
		case seen == moveStep:
			return row.Key, true
		}
		seen++
		if row.Live(since) && row.Expires != state.Never {
			row.Expires += by
			rec.Add(&state.RowSet{Row: row})
		}
	}
	return next, false
}
