package kv

import (
	"cmp"
	"context"
	"sync/atomic"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Service is the key-value store. It is safe for concurrent use.
type Service struct {
	engine *engine.Engine
	state  *state.State

	sweepFrom state.Key // where Sweep continues; the state lock guards it

	reads, writes, lost, expired atomic.Uint64 // see Stats
}

func New(e *engine.Engine) *Service { return &Service{engine: e, state: e.State} }

// Outcome is the result of a call.
type Outcome struct {
	Results []Result // one for each operation
	// Lost is the index of the operation whose required precondition failed, or -1. Nothing has
	// changed then, and only that operation has a result (K16).
	Lost int
}

// Run carries out operations atomically, and returns once what they saw and did is durable.
func (svc *Service) Run(ctx context.Context, tenant queend.ID, ops []Op) (Outcome, error) {
	c, err := svc.NewCall(tenant, ops, false)
	if err != nil {
		return Outcome{}, err
	}
	if c.Bytes > 0 {
		release, err := svc.engine.Admission.Admit(ctx, c.Bytes)
		if err != nil {
			return Outcome{}, err
		}
		defer release()
	}
	lsn, err := c.run()
	if err != nil {
		return Outcome{}, err
	}
	return c.Finish(), svc.engine.Await(ctx, lsn)
}

// Batch sums up the calls of one commit batch (see broker.CommitBatch).
type Batch struct {
	Calls int
	bytes int64 // counted against the write budget until the batch ends
}

// RunInBatch is Run without any waiting, for an operation on a single key. For any other call, or if
// the write budget is used up, it returns ErrMustWait and changes nothing. The caller makes the batch
// durable.
func (svc *Service) RunInBatch(batch *Batch, tenant queend.ID, ops []Op) (Outcome, error) {
	if len(ops) != 1 || ops[0].Kind.readsMany() || svc.engine.Rates.Limited() {
		return Outcome{}, engine.ErrMustWait
	}
	c, err := svc.NewCall(tenant, ops, false)
	if err != nil {
		return Outcome{}, err
	}
	if c.Bytes > 0 && (svc.engine.Disk.Refusal() != nil || !svc.engine.Admission.Fits(batch.bytes+c.Bytes)) {
		return Outcome{}, engine.ErrMustWait
	}
	if _, err := c.run(); err != nil {
		return Outcome{}, err
	}
	batch.Calls++
	batch.bytes += c.Bytes
	return c.Finish(), nil
}

// CheckEnabled refuses a call while an operator has switched the store off. The caller holds the lock.
func (svc *Service) CheckEnabled() error {
	if svc.state.Switches.NoKV {
		return engine.Reject(engine.CodeKVDisabled, string(engine.CodeKVDisabled), "an operator has switched the key-value store off")
	}
	return nil
}

// Stats describe the store of all tenants. The counters begin at zero when the process starts.
type Stats struct {
	Rows            int   // including the rows of locks and streams, and expired rows not yet removed
	Bytes, MaxBytes int64 // the memory that the rows take, and its limit
	Reads, Writes   uint64
	Lost            uint64 // writes and checks that were not applied
	Expired         uint64 // rows that Sweep has removed
}

func (svc *Service) Stats() Stats {
	s := Stats{
		MaxBytes: svc.engine.Config.KVMaxBytes,
		Reads:    svc.reads.Load(), Writes: svc.writes.Load(), Lost: svc.lost.Load(), Expired: svc.expired.Load(),
	}
	svc.engine.Locked(func() { s.Rows, s.Bytes = svc.state.Rows.Len(), svc.state.Rows.Bytes })
	return s
}

// SetSwitches lets change edit the operator's switches, and returns them once they are durable.
func (svc *Service) SetSwitches(ctx context.Context, change func(*state.Switches)) (switches state.Switches, err error) {
	var lsn queend.LSN
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		switches = svc.state.Switches
		change(&switches)
		if switches != svc.state.Switches {
			rec.Add(&state.SwitchesSet{Switches: switches})
		}
		lsn = svc.engine.Commit(rec)
	})
	return switches, cmp.Or(err, svc.engine.Await(ctx, lsn))
}
