package broker

import (
	"context"
	"fmt"
	"testing"

	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

func TestALargePushKeepsTheOrderOfItsAnswersAndOfEachPartition(t *testing.T) {
	r := newRig(t)
	const count, partitions = 3 * produce.PartItems, 700
	var items []produce.PushItem
	for i := range count {
		items = append(items, produce.PushItem{
			Queue: fmt.Sprint("q", i%2), Partition: fmt.Sprint("p", i%partitions), TxnID: fmt.Append(nil, i), Payload: fmt.Append(nil, i),
		})
	}
	items = append(items, items[5], items[produce.PartItems+5]) // again, far from the first ones
	results, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
	r.must(err)
	next := map[string]int64{}
	for i, res := range results[:count] {
		key := items[i].Queue + "/" + items[i].Partition
		if res.Status != produce.PushQueued || string(res.TxnID) != fmt.Sprint(i) || int64(res.Offset) != next[key] {
			t.Fatalf("item %d: %+v, want offset %d", i, res, next[key])
		}
		next[key]++
	}
	for _, res := range results[count:] {
		if res.Status != produce.PushDuplicate {
			t.Errorf("a repeated id was %v", res.Status)
		}
	}
	if got := r.b.Engine.State.Totals.PushRequests; got != 1 {
		t.Errorf("one push counts as %d", got)
	}
}

func TestPinnedPopsThatLeftHoldNoNames(t *testing.T) {
	r := newRig(t)
	r.push("a")
	r.pop(1)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	const pops = 10
	for i := range pops {
		go func() {
			_, err := r.b.Consumer.Pop(ctx, consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Pinned: true, Partition: fmt.Sprint("p", i/2), Wait: true})
			done <- err
		}()
	}
	names := func() (n int) {
		r.b.Engine.Locked(func() {
			for _, g := range r.b.Engine.State.Groups {
				n += len(delivery.Of(g).Pinned)
			}
		})
		return n
	}
	r.parked(pops)
	if n := names(); n != pops/2 {
		t.Errorf("the parked pops hold %d names, want %d", n, pops/2)
	}
	cancel()
	for range pops {
		r.must(<-done)
	}
	if n := names(); n != 0 {
		t.Errorf("%d names are left", n)
	}
}
