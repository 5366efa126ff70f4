package linear

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/shortcut"
)

// tolerable accepts timeouts and overload, which deliberately canceled calls may report.
func tolerable(err error) bool {
	var refusal *engine.Refusal
	return errors.As(err, &refusal) && (refusal.Code == engine.CodeTimeout || refusal.Code == engine.CodeOverloaded)
}

// client pushes, pops and settles until the run is over.
func (x *stress) client(rng *rand.Rand) {
	for !x.stop.Load() && !x.Failed() {
		queue := queueName(exactQueue, rng.IntN(x.queues))
		if rng.IntN(3) == 0 {
			queue = queueName(wildQueue, rng.IntN(x.queues))
		}
		var err error
		if rng.IntN(5) < 2 {
			err = x.push(rng, queue)
		} else {
			err = x.consume(rng, queue)
		}
		if err != nil {
			x.Error(err)
			return
		}
	}
}

// push stores some messages in one to three partitions.
func (x *stress) push(rng *rand.Rand, queue string) error {
	var items []produce.PushItem
	for range 1 + rng.IntN(3) {
		part := fmt.Sprint("p", rng.IntN(x.parts))
		for range 1 + rng.IntN(6) {
			id := x.ledger.newID()
			items = append(items, produce.PushItem{
				Queue: queue, Partition: part, TxnID: []byte(id), Payload: []byte(`"` + id + strings.Repeat("x", rng.IntN(300)) + `"`),
			})
		}
	}
	if rng.IntN(8) == 0 {
		return x.pushInTxn(queue, items)
	}
	said, err := x.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
	if tolerable(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("push: %w", err)
	}
	for i, s := range said {
		if s.Status != produce.PushQueued {
			return fmt.Errorf("push of a new id: %+v", s)
		}
		if isExact(queue) {
			x.ledger.stored(string(items[i].TxnID), groupKey{queue, items[i].Partition, ""}, int64(s.Offset))
		}
	}
	return nil
}

func (x *stress) pushInTxn(queue string, items []produce.PushItem) error {
	var ops []consume.TxnOp
	for i := range items {
		ops = append(ops, consume.TxnOp{Push: &items[i]})
	}
	out, err := x.b.Consumer.Transaction(context.Background(), state.DefaultTenant, nil, ops, nil, consume.Riders{})
	if tolerable(err) {
		return nil
	} else if err != nil || !out.Success {
		return fmt.Errorf("transaction: %+v %w", out, err)
	}
	for i := range items {
		if isExact(queue) {
			x.ledger.stored(string(items[i].TxnID), groupKey{queue, items[i].Partition, ""}, -1)
		}
	}
	return nil
}

// consume pops and settles. Long polls are sometimes canceled; the others must respond in time.
func (x *stress) consume(rng *rand.Rand, queue string) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	req := consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: queue, Group: stressGroups[rng.IntN(len(stressGroups))], Mode: "all",
		Batch: 1 + rng.IntN(12), Partitions: 1 + rng.IntN(4), LeaseSeconds: 1 + rng.Int64N(2),
		Wait: rng.IntN(2) == 0, TimeoutMS: 200 + rng.Int64N(3000),
	}
	if rng.IntN(4) == 0 {
		req.Pinned, req.Partition = true, fmt.Sprint("p", rng.IntN(x.parts))
	}
	req.AutoAck = rng.IntN(10) == 0
	cancelled := req.Wait && !req.AutoAck && rng.IntN(4) == 0
	if cancelled {
		timer := time.AfterFunc(time.Duration(rng.Int64N(int64(30*time.Millisecond)))>>(6*rng.IntN(2)), cancel)
		defer timer.Stop()
	}
	asked := x.cfg.Now()
	res, err := x.b.Consumer.Pop(ctx, req)
	if cancelled && (err == nil || tolerable(err)) {
		x.breaks.Add(1)
	}
	if tolerable(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("pop: %w", err)
	}
	if len(res.Messages) == 0 {
		x.empties.Add(1)
		if req.Wait && !cancelled && x.cfg.Now()-asked > (req.TimeoutMS*1000+patience.Microseconds()) {
			return fmt.Errorf("a pop with a time-out of %d ms took %d us", req.TimeoutMS, x.cfg.Now()-asked)
		}
		return nil
	}
	x.pops.Add(1)
	if err := x.ledger.delivered(res, &req, asked, x.cfg.Now()); err != nil {
		return err
	}
	if req.AutoAck {
		return nil
	}
	if rng.IntN(20) == 0 {
		x.ledger.ending(res)
		x.b.Consumer.GiveBack(context.Background(), res)
		return nil
	}
	return x.settle(rng, res)
}

// settle acks the batch of a pop in one of many ways, or lets it expire.
func (x *stress) settle(rng *rand.Rand, res *consume.PopResult) error {
	ctx := context.Background()
	n := rng.IntN(60)
	if n == 0 {
		if _, _, err := shortcut.Extend(ctx, x.b.Consumer, state.DefaultTenant, res.LeaseID.String(), 1); err != nil {
			return fmt.Errorf("extend: %w", err)
		}
	}
	if n == 1 {
		return nil
	}
	x.ledger.ending(res)
	if n == 2 {
		_, err := x.b.Consumer.Release(ctx, state.DefaultTenant, res.LeaseID.String())
		return err
	}
	var items []consume.AckItem
	for i := range res.Messages {
		m := &res.Messages[i]
		it := consume.AckItem{
			TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: consume.Completed, DelayMS: -1,
		}
		if rng.IntN(15) == 0 {
			it.Signal = consume.Retry + consume.Signal(rng.IntN(2))
		}
		items = append(items, it)
	}
	said, err := x.b.Consumer.Ack(ctx, state.DefaultTenant, res.Group, items)
	if tolerable(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("ack: %w", err)
	}
	x.ledger.settled(res, items, said)
	return nil
}

// cancelStorm sends pops whose clients disconnect at once to a backlog that is mostly on disk.
// There are no pushes meanwhile, so a claim that a pop fails to undo would never be offered
// again (F21).
func (x *stress) cancelStorm() {
	x.Helper()
	ctx := context.Background()
	for i := range x.queues {
		for p := range x.parts {
			at := groupKey{queueName(exactQueue, i), fmt.Sprint("p", p), ""}
			for range 5 {
				id := x.ledger.newID()
				said, err := x.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{{
					Queue: at.queue, Partition: at.part, TxnID: []byte(id), Payload: []byte(`"` + strings.Repeat("x", 500) + `"`),
				}})
				x.must(err)
				x.ledger.stored(id, at, int64(said[0].Offset))
			}
		}
	}
	x.must(x.b.Maintain())
	for i := range 8 {
		x.crew.Go(func() {
			rng := random(x.seed, 2000+i)
			for range 150 {
				if err := x.leavingPop(rng); err != nil {
					x.Error(err)
					return
				}
			}
		})
	}
	x.crew.Wait()
}

// leavingPop sends a pop whose client disconnects, and releases any batch that it still got.
func (x *stress) leavingPop(rng *rand.Rand) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	timer := time.AfterFunc(time.Duration(rng.Int64N(int64(400*time.Microsecond))), cancel)
	defer timer.Stop()
	req := consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: queueName(exactQueue, rng.IntN(x.queues)), Group: stressGroups[rng.IntN(len(stressGroups))],
		Mode: "all", Batch: 1 + rng.IntN(12), Partitions: 1 + rng.IntN(8), LeaseSeconds: 1, Wait: rng.IntN(2) == 0, TimeoutMS: 1000,
	}
	asked := x.cfg.Now()
	res, err := x.b.Consumer.Pop(ctx, req)
	if tolerable(err) || err == nil && len(res.Messages) == 0 {
		x.breaks.Add(1)
		return nil
	} else if err != nil {
		return fmt.Errorf("pop: %w", err)
	}
	if err := x.ledger.delivered(res, &req, asked, x.cfg.Now()); err != nil {
		return err
	}
	x.ledger.ending(res)
	_, err = x.b.Consumer.Release(context.Background(), state.DefaultTenant, res.LeaseID.String())
	return err
}
