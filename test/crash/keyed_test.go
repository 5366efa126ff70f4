//go:build linux

package crash

import (
	"context"
	"fmt"

	"queend/internal/broker"
	"queend/internal/kv"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/stream"
	"queend/internal/timer"
)

// Everything that a call in this file stores has the call's Name
// as its key, transaction id or partition, so the checker can look for each part on its own.

const (
	keySpace    = "app"
	timedQueue  = "timed" // it does not deduplicate, which would hide a second firing
	sinkQueue   = "sink"
	sourceQueue = "source"
	distant     = 86400 // seconds that no test reaches
)

// keyedCalls returns one call of each kind. name makes their names unique.
func keyedCalls(name string) []call {
	return []call{
		{Op: "no-dedup"},
		{Op: "put", Name: name + "-put"},
		{Op: "acquire", Name: name + "-lock"},
		{Op: "timer", Name: name + "-now"},
		{Op: "timer", Name: name + "-cancelled", N: distant},
		{Op: "delayed", Name: name + "-delayed", N: 3},
		{Op: "riders", Name: name + "-riders", N: 5},
		{Op: "cycle", Name: name + "-cycle"},
		{Op: "recurring", Name: name + "-recurring"},
		{Op: "cancel", Name: name + "-cancelled"},
		{Op: "put-and-delete", Name: name + "-deleted"}, // only the counter remembers the last version
	}
}

func (w *worker) keyed() bool {
	for _, c := range keyedCalls(w.id()) {
		if _, ok := w.try(c); !ok {
			return false
		}
	}
	return true
}

// compactTimers makes a compaction move the body of a timer, and then remove the old copy.
func (s *session) compactTimers(name string) {
	s.do(call{Op: "timer", Name: name, N: distant})
	s.do(call{Op: "waste", N: distant})
	for range 2 {
		s.advance(6)
		s.do(call{Op: "maintain"})
	}
}

// waste leaves the body of a cancelled timer behind, which is large enough to start a compaction.
func (r *rig) waste(ctx context.Context, c *call) error {
	op := timer.Op{
		Queue: "wasted", Key: "k", TxnID: []byte("k"), Payload: []byte(largePayload("")[:16<<10]), Delay: c.N * state.Second,
	}
	if _, err := r.b.Timers.Apply(ctx, state.DefaultTenant, nil, []timer.Op{op}); err != nil {
		return err
	}
	_, err := r.b.Timers.Cancel(ctx, state.DefaultTenant, op.Queue, op.Key, nil)
	return err
}

func (c *call) putOp() []kv.Op {
	return []kv.Op{{Kind: kv.Put, Namespace: keySpace, Key: c.Name, Value: payload(c.Name)}}
}

func (c *call) timerOp() []timer.Op {
	op := timer.Op{
		Cancel: c.Op == "cancel", Queue: timedQueue, Partition: "p", Key: c.Name, TxnID: []byte(c.Name),
		Payload: []byte(payload(c.Name)), Delay: c.N * state.Second,
	}
	if c.Op == "recurring" {
		op.Cron = "* * * * *"
	}
	return []timer.Op{op}
}

// keyed carries out a call of keyedCalls. It sets out.N to the version of the row that it writes.
func (r *rig) keyed(ctx context.Context, c *call, out *reply) (err error) {
	tenant := state.DefaultTenant
	switch c.Op {
	case "no-dedup":
		_, err = r.b.Admin.Configure(ctx, admin.Configure{Tenant: tenant, Queue: timedQueue, Settings: []state.Setting{{Name: "dedupWindowSeconds"}}})
	case "put", "put-and-delete":
		got, err := r.b.KV.Run(ctx, tenant, c.putOp())
		if err != nil {
			return err
		}
		if out.N = got.Results[0].Row.Version; c.Op == "put-and-delete" {
			_, err = r.b.KV.Run(ctx, tenant, []kv.Op{{Kind: kv.Delete, Namespace: keySpace, Key: c.Name}})
		}
		return err
	case "acquire":
		got, err := r.b.Locks.Run(ctx, tenant, []kv.LockOp{{Kind: kv.LockAcquire, Name: c.Name, TTLSeconds: distant, Limit: 1}})
		if err != nil {
			return err
		}
		out.N = got[0].Token
	case "timer", "recurring", "cancel":
		_, err = r.b.Timers.Apply(ctx, tenant, nil, c.timerOp())
	case "delayed":
		items := pushItems([]item{{timedQueue, "p", c.Name}})
		items[0].Delay = &produce.Delay{Micros: c.N * state.Second}
		_, err = r.b.Producer.Push(ctx, nil, tenant, nil, items)
	case "riders":
		err = r.riders(ctx, c, out)
	case "waste":
		err = r.waste(ctx, c)
	case "set-back":
		err = r.setBack(ctx, c)
	case "cycle":
		err = r.cycle(ctx, c)
	default:
		err = r.intervene(ctx, c)
	}
	return err
}

func (r *rig) riders(ctx context.Context, c *call, out *reply) error {
	push := consume.TxnOp{Push: &pushItems([]item{{sinkQueue, "p", c.Name}})[0]}
	got, results, err := r.b.TransactionWith(ctx, state.DefaultTenant, nil, []consume.TxnOp{push}, nil, broker.Riders{
		KV: c.putOp(), Timers: c.timerOp(),
		Positions: []consume.Position{{Queue: sinkQueue, Partition: c.Name, Group: "g", Offset: 1, Metadata: c.Name}},
	})
	if err == nil && !got.Success {
		out.Refused = got.Reason + ": " + got.Error
	} else if err == nil {
		out.N = results.KV.Results[0].Row.Version
	}
	return err
}

// streamQuery registers the query, unless it exists, and returns its id.
func (r *rig) streamQuery(ctx context.Context) (string, error) {
	got, err := r.b.Streams.Register(ctx, state.DefaultTenant, stream.Registration{Name: "query", Source: sourceQueue, ConfigHash: "h"})
	return got.ID.String(), err
}

// cycle pushes a message to a new partition, and consumes it in a cycle with state and output.
func (r *rig) cycle(ctx context.Context, c *call) error {
	tenant := state.DefaultTenant
	query, err := r.streamQuery(ctx)
	if err != nil {
		return err
	}
	if _, err := r.b.Producer.Push(ctx, nil, tenant, nil,
		pushItems([]item{{sourceQueue, c.Name, c.Name}})); err != nil {
		return err
	}
	res, err := r.b.Consumer.Pop(ctx, consume.PopRequest{Tenant: tenant, Queue: sourceQueue, Partition: c.Name, Pinned: true, Group: "g", Mode: "all"})
	if err != nil || len(res.Messages) == 0 {
		return fmt.Errorf("the cycle has no input (error: %w)", err)
	}
	got, err := r.b.Streams.Cycle(ctx, tenant, nil, &stream.Cycle{
		Address: stream.Address{Query: query, Partition: res.Messages[0].PartitionUUID.String()}, Group: "g",
		Ops:    []stream.Op{{Key: c.Name, Value: []byte(payload(c.Name))}},
		Pushes: pushItems([]item{{sinkQueue, "p", c.Name}}),
		Ack:    &consume.CycleAck{TxnID: []byte(c.Name), Lease: res.LeaseID.String()},
	})
	if err == nil && got.Status != consume.CycleCommitted {
		err = fmt.Errorf("the cycle has status %d: %s", got.Status, got.Error)
	}
	return err
}
