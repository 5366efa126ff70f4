package stream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"

	"queend"
	"queend/internal/engine"
	"queend/internal/kv"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// The limits of a cycle, which is planned in one hold of the lock. They are generous because a
// runner closes all ripe windows of a partition in one cycle, and cannot split it.
const (
	MaxItems      = 100_000 // the most state operations, and the most pushes; the decoder enforces it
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
	p := &rowPlan{svc: svc, Cycle: c, scope: engine.ScopeOf(ctx), tenant: tenant, partition: partition}
	p.fault = cmp.Or(c.checkLimits(whole.PushBytes()), c.Refused)
	if c.Ack == nil {
		p.flush = flush{content: c.hash(), pushes: len(c.Pushes) > 0}
	}
	if malformed != nil {
		p.fault = "partition_id is not a UUID"
	}
	if p.fault != "" {
		whole.Pushes = nil // it need not wait for the write budget
	} else if err := p.seal(); err != nil {
		return consume.CycleOutcome{}, err
	}
	whole.Rows, whole.RowBytes = p, p.bytes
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

// hash tells cycles apart by the keys that they change and the results that they push. The order
// does not count, because the Go SDK takes it from a map. The result is never 0.
func (c *Cycle) hash() (sum uint64) {
	for _, op := range c.Ops {
		sum += xxhash.Sum64String(op.Key)
	}
	for i := range c.Pushes {
		it := &c.Pushes[i]
		sum += xxhash.Sum64(it.Payload) * (xxhash.Sum64String(it.Partition) | 1)
	}
	return max(sum, 1)
}

// rowPlan plans the state operations of a cycle. It is a consume.CycleRows.
type rowPlan struct {
	*Cycle
	svc       *Service
	scope     queend.Scope
	tenant    queend.ID
	partition queend.ID
	fault     string      // an error found before the lock was taken, which refuses the cycle
	values    []kv.Sealed // one for each operation
	bytes     int64       // the size of the keys and values that are written

	// What the last call of Plan has found.
	query             *storedQuery
	flush             flush
	deletesMissingRow bool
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

// Plan looks the query up in the same hold of the lock, so that a reset cannot come between.
func (p *rowPlan) Plan(rec *state.Record) (err error) {
	p.query, err = useQuery(p.scope, p.svc.state.Rows.View, p.tenant, p.Query)
	switch {
	case err != nil:
		return err
	case p.query == nil:
		return &engine.Rollback{Text: "query_id names no registered query"}
	case p.fault != "":
		return &engine.Rollback{Text: p.fault}
	}
	w := p.svc.rows.NewWriter(rec)
	w.Reserve(len(p.Ops), p.bytes)
	p.write(w)
	err = w.Check()
	if full, ok := errors.AsType[*engine.Rejection](err); ok {
		err = &engine.Rollback{Text: full.Detail}
	}
	return err
}

func (p *rowPlan) write(w *kv.Writer) {
	partition := partitionKey(p.tenant, p.query.Generation, p.partition)
	p.flush.changed, p.deletesMissingRow = 0, false
	for i, op := range p.Ops {
		key := within(partition, op.Key)
		if op.Value != nil {
			w.Set(key, p.values[i], state.Never)
			continue
		}
		if p.Ack == nil && (p.flush.pushes || isWindow(op.Key)) {
			stored, _ := p.svc.state.Rows.Get(key)
			p.flush.changed = max(p.flush.changed, stored.Updated)
		}
		if !w.Delete(key) {
			p.deletesMissingRow = true
		}
	}
	if p.bytes > 0 && p.svc.vanished(p.tenant, p.partition) {
		w.Set(markerKey(partition), kv.Sealed{Value: "null"}, state.Never)
	}
}

// isWindow reports whether a key is one under which the SDKs keep a window or a session (ST52).
func isWindow(key string) bool { return strings.Contains(key, "\x1f") }

// Yields reports whether a flush must be skipped, because it may be stale or race with another cycle (ST57).
func (p *rowPlan) Yields(leased bool) bool {
	mayBeStale := false
	if p.flush.changed != 0 || p.deletesMissingRow {
		mayBeStale = !p.svc.reads.admit(&p.query.Query, p.partition, p.flush, p.svc.engine.Now()) &&
			p.flush.changed != 0
	}
	return mayBeStale || p.flush.pushes && (leased || p.deletesMissingRow)
}

// Acked notes that a runner has shown its group, and forgets the state read that the main loop made for this cycle.
func (p *rowPlan) Acked(lease *state.Inflight) {
	p.svc.announceSource(p.tenant, p.query)
	if lease != nil {
		s := source{p.query.ID, p.partition}
		p.svc.reads.put(s, p.svc.reads.get(s).withoutMainLoop(lease.Claimed))
	}
}
