package load

import (
	"context"
	"sync/atomic"
	"time"
)

// An order is a new partition that gets all its messages in one push and is never written again.
const (
	OrderMessages = 2
	OrdersPerPush = 500
)

// orderWait is short because the load stands still until the last consumer has stopped waiting.
const orderWait = 50 * time.Millisecond

// HashedNameDigits is the number of digits in the name of a partition with Shape.HashedNames.
const HashedNameDigits = 16

// PutHashedName writes those digits. No two partitions have the same.
func PutHashedName(dst []byte, partition uint32) {
	putHex(dst[:HashedNameDigits], mix(uint64(partition)))
}

// PushOrders pushes n new orders, rounded up to whole pushes.
func (b *Fixture) PushOrders(ctx context.Context, n int) error {
	feeders, pace, err := b.connectOrders(ctx, n)
	if err != nil {
		return err
	}
	defer CloseFeeders(feeders)
	return b.Run(ctx, feeders, pace, nil)
}

// FinishOrders is PushOrders with consumers. rate is in messages a second; 0 means unlimited.
func (b *Fixture) FinishOrders(ctx context.Context, n int, rate float64) (Metrics, error) {
	feeders, pace, err := b.connectOrders(ctx, n)
	if err != nil {
		return nil, err
	}
	defer CloseFeeders(feeders)
	pace.Rate = rate
	return b.MeasureBoth(ctx, feeders, pace, b.Shape.Consumption(orderWait))
}

// Orders returns the number of acknowledged orders, as long as nothing else has been pushed.
func (b *Fixture) Orders() int { return int(b.Total / OrderMessages) }

// connectOrders makes room for n further partitions, and returns feeders and a pace that write each once.
func (b *Fixture) connectOrders(ctx context.Context, n int) ([]*Feeder, Pace, error) {
	n = max(1, (n+OrdersPerPush-1)/OrdersPerPush) * OrdersPerPush
	missing := max(0, b.Shape.Partitions+int(b.orders.Load())+n-len(b.Sent))
	b.Sent = append(b.Sent, make([]uint32, missing)...)
	b.Checker.next = append(b.Checker.next, make([]atomic.Uint32, missing)...)
	connections := b.Shape.Connections
	flow := Flow{Batch: OrdersPerPush * OrderMessages, Connections: connections, Partitions: connections}
	feeders, err := b.Connect(ctx, flow)
	for _, d := range feeders {
		d.orders = true
	}
	return feeders, Pace{Messages: int64(n) * OrderMessages}, err
}

// nextOrders pushes orders whose partitions follow those of the shape and of all earlier orders.
func (d *Feeder) nextOrders(at int64) error {
	b := d.fixture
	first := uint32(b.Shape.Partitions) + b.orders.Add(OrdersPerPush) - OrdersPerPush
	for i := range d.items {
		d.items[i] = Slot{first + uint32(i/OrderMessages), uint32(i % OrderMessages)}
	}
	err := d.Producer.Push(d.items, at)
	if err != nil {
		return err
	}
	for _, s := range d.items {
		b.Sent[s.Partition]++
	}
	d.countPush()
	return nil
}
