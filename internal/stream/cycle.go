package stream

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"queend"
	"queend/internal/consume"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/produce"
	"queend/internal/state"
)

// The limits of a cycle, which is planned in one hold of the lock. They are generous because a
// runner closes all ripe windows of a partition in one cycle, and cannot split it.
const (
	MaxItems      = 100_000 // state operations, and pushes; the decoder enforces it
	MaxKeyBytes   = 8 << 10
	maxCycleBytes = 64 << 20
)

// Op changes one state row.
type Op struct {
	Key   string
	Value []byte // JSON; nil deletes the row
}

// Cycle is a request to change state, push and ack atomically.
type Cycle struct {
	Address
	Group  string // "" is the default group
	Ops    []Op
	Pushes []produce.PushItem
	Ack    *consume.CycleAck // nil: none
	// Refused is the fault of a malformed operation or item, or "". Ops and Pushes end before it.
	Refused string
}

// Cycle applies a cycle (see consume.Service.Cycle). The caller has checked its partition and
// sinks against the scope.
func (svc *Service) Cycle(ctx context.Context, tenant queend.ID, producer *string, c *Cycle) (consume.CycleOutcome, error) {
	partition, malformed := queend.ParseID(c.Partition)
	whole := &consume.Cycle{Tenant: tenant, Producer: producer, Partition: partition, Group: c.Group, Pushes: c.Pushes, Ack: c.Ack}
	p := &rowPlan{svc: svc, Cycle: c, tenant: tenant, partition: partition, fault: cmp.Or(c.checkLimits(whole.PushBytes()), c.Refused)}
	if malformed != nil {
		p.fault = "partition_id is not a UUID"
	}
	if p.fault != "" {
		whole.Pushes = nil // it need not wait for the write budget
	} else if err := p.seal(); err != nil {
		return consume.CycleOutcome{}, err
	}
	whole.RowBytes = p.bytes
	whole.PlanRows = func(rec *state.Record) (bool, error) { return p.plan(ctx, rec) }
	out, err := svc.consumer.Cycle(ctx, whole)
	switch out.Status {
	case consume.CycleCommitted:
		svc.committed.Add(1)
	case consume.CycleRefused:
		svc.refused.Add(1)
	case consume.CycleSkipped, consume.CycleRepeated:
		svc.skipped.Add(1)
	}
	return out, err
}

// checkLimits returns the limit that the cycle exceeds, or "".
func (c *Cycle) checkLimits(pushBytes int64) string {
	size := pushBytes
	for i, op := range c.Ops {
		if len(op.Key) > MaxKeyBytes {
			return fmt.Sprintf("state_ops[%d]: key is longer than %d bytes", i, MaxKeyBytes)
		}
		size += int64(len(op.Key) + len(op.Value))
	}
	if size > maxCycleBytes {
		return fmt.Sprintf("too large: the keys, values and messages of a cycle may have %d MiB together", maxCycleBytes>>20)
	}
	return ""
}

// rowPlan plans the state operations of a cycle.
type rowPlan struct {
	*Cycle
	svc       *Service
	tenant    queend.ID
	partition queend.ID
	fault     string      // found before the lock was taken; it refuses the cycle
	values    []kv.Sealed // one for each operation
	bytes     int64       // of the upserts
}

// seal prepares the values outside the lock.
func (p *rowPlan) seal() (err error) {
	p.values = make([]kv.Sealed, len(p.Ops))
	for i, op := range p.Ops {
		if op.Value == nil {
			continue
		}
		if p.values[i], err = p.svc.rows.Seal(string(op.Value)); err != nil {
			return err
		}
		p.bytes += int64(len(op.Key) + len(p.values[i].Value))
	}
	return nil
}

// plan adds the operations to a record. It looks the query up in the same hold of the lock, so that
// a reset cannot come between.
func (p *rowPlan) plan(ctx context.Context, rec *state.Record) (deletesMissingRow bool, err error) {
	q, err := useQuery(ctx, p.svc.State.Rows.View, p.tenant, p.Query)
	switch {
	case err != nil:
		return false, err
	case q == nil:
		return false, &engine.Rollback{Text: "query_id names no registered query"}
	case p.fault != "":
		return false, &engine.Rollback{Text: p.fault}
	}
	w, partition := p.svc.rows.NewWriter(rec), partitionKey(p.tenant, q.Generation, p.partition)
	w.Reserve(len(p.Ops), p.bytes)
	for i, op := range p.Ops {
		if op.Value != nil {
			w.Set(within(partition, op.Key), p.values[i], state.Never)
		} else if !w.Delete(within(partition, op.Key)) {
			deletesMissingRow = true
		}
	}
	err = w.Check()
	if full := (*engine.Rejection)(nil); errors.As(err, &full) {
		err = &engine.Rollback{Text: full.Detail}
	}
	return deletesMissingRow, err
}
