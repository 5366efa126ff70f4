package broker

import (
	"context"

	"queend"
	"queend/internal/kv"
	"queend/internal/queue/consume"
	"queend/internal/timer"
)

// Riders are what a transaction does besides its pushes and acks (X3).
type Riders struct {
	KV        []kv.Op
	Timers    []timer.Op
	Positions []consume.Position
}

// RiderResults are the results of Riders. A position has none, because it cannot fail alone. After a
// rollback there is at most the result of the operation that KV.Lost names.
type RiderResults struct {
	KV     kv.Outcome
	Timers []timer.Result
}

// TransactionWith is Transaction with riders, which commit in the same record. An invalid rider gets
// a *Rejection.
func (b *Broker) TransactionWith(ctx context.Context, tenant queend.ID, producer *string, ops []consume.TxnOp, requiredLeases []string, riders Riders) (out consume.TxnOutcome, results RiderResults, err error) {
	results.KV.Lost = -1
	planned := consume.Riders{Positions: riders.Positions}
	var rows *kv.Call
	if len(riders.KV) > 0 {
		if rows, err = b.KV.NewCall(tenant, riders.KV, true); err != nil {
			return out, results, err
		}
		planned.Add(rows, rows.Bytes)
	}
	var timers *timer.Call
	if len(riders.Timers) > 0 {
		if timers, err = b.Timers.NewCall(tenant, producer, riders.Timers, true); err != nil {
			return out, results, err
		}
		planned.Add(timers, timers.Bytes)
	}
	if out, err = b.Consumer.Transaction(ctx, tenant, producer, ops, requiredLeases, planned); err != nil {
		return out, results, err
	}
	if rows != nil && (out.Success || out.Reason == kv.ReasonLost) {
		results.KV = rows.Finish()
	}
	if timers != nil && out.Success {
		results.Timers = timers.Finish()
	}
	return out, results, nil
}
