package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"queend/bench/internal/load"
	"queend/client"
)

// clientName is queend under a load that the Go client carries, where the other systems get prepared requests.
const clientName = "queend-client"

// queendClient shares one client among all producers and consumers, as an application would.
type queendClient struct {
	*Queend
	client *client.Client
}

func newQueendClient(w *Factory, dir string, s load.Shape) (load.System, error) {
	q, err := makeQueend(w, dir, s)
	return &queendClient{Queend: q}, err
}

func (q *queendClient) Promise() string { return "through the Go client; " + q.Queend.Promise() }

func (q *queendClient) Open(ctx context.Context, partitions int) error {
	addr, err := q.process.Target.Wait(ctx)
	if err != nil {
		return err
	}
	if q.client, err = client.Open(client.Config{URLs: []string{"http://" + addr}}); err != nil {
		return err
	}
	return q.Queend.Open(ctx, partitions)
}

func (q *queendClient) Producer(ctx context.Context, batch int) (load.Producer, error) {
	items := make([]client.Item, batch)
	for i := range items {
		items[i] = client.Item{Queue: q.queue, Payload: bytes.Clone(q.payload)}
	}
	return &clientProducer{ctx, q.client, items}, nil
}

// clientProducer lets the client choose random transaction ids.
type clientProducer struct {
	ctx    context.Context
	client *client.Client
	items  []client.Item
}

func (p *clientProducer) Close() {}

func (p *clientProducer) Push(slots []load.Slot, at int64) error {
	for i, s := range slots {
		p.items[i].Partition = load.PartitionName(int(s.Partition))
		load.FillPayload(p.items[i].Payload, s, at)
	}
	results, err := p.client.Push(p.ctx, p.items[:len(slots)])
	for _, r := range results {
		if r.Status != "queued" {
			return fmt.Errorf("a pushed message is %s", r.Status)
		}
	}
	return err
}

func (q *queendClient) Consumer(ctx context.Context, _ int, how load.Consumption) (load.Consumer, error) {
	ctx, stop := context.WithCancel(ctx)
	pop := client.Pop{
		Queue: q.queue, Group: loadGroup, Mode: "all", Batch: how.Batch, Partitions: how.TakeFrom, Wait: how.Wait,
	}
	return &clientConsumer{ctx: ctx, stop: stop, client: q.client, pop: pop}, nil
}

// clientConsumer sends its next pop without waiting for the response to its ack.
type clientConsumer struct {
	ctx    context.Context
	stop   context.CancelFunc
	client *client.Client
	pop    client.Pop
	acked  chan error // gets the result of the ack in flight; nil if there is none
}

func (c *clientConsumer) Close() { c.stop() }

func (c *clientConsumer) Take(in *load.Intake) error {
	began := in.Clock.Now()
	messages, err := c.client.Pop(c.ctx, c.pop)
	if len(messages) > 0 {
		in.Arrived(began)
	}
	err = errors.Join(err, c.Settle())
	if err != nil || len(messages) == 0 {
		return err
	}
	acks := make([]client.Ack, len(messages))
	for i := range messages {
		if err := in.Message(messages[i].Data); err != nil {
			return err
		}
		acks[i] = messages[i].Ack(loadGroup, client.AckCompleted)
	}
	in.Flush()
	acked := make(chan error, 1)
	c.acked = acked
	go func() {
		_, err := c.client.AckBatch(c.ctx, acks)
		acked <- err
	}()
	return nil
}

// Settle waits for the response to the ack in flight.
func (c *clientConsumer) Settle() (err error) {
	if c.acked != nil {
		err, c.acked = <-c.acked, nil
	}
	return err
}
