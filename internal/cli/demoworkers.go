package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"time"

	"queend/client"
)

// group is a consumer group with its workers.
type group struct {
	queue, name string
	workers     int
	perSecond   float64                    // what the workers can process together
	causes      []func(*order) client.Item // what they push for each message
	autoAck     bool
}

// groups are in the order in which an order passes through them.
var groups = []*group{
	{queue: "orders", name: "billing", workers: 2, perSecond: 20, causes: []func(*order) client.Item{payment}},
	{queue: "orders", name: "fulfilment", workers: 3, perSecond: 20, causes: []func(*order) client.Item{shipment, reservation}},
	{queue: "orders", name: "analytics", workers: 1, perSecond: 50, autoAck: true},
	{queue: "payments", name: "ledger", workers: 2, perSecond: 20, causes: []func(*order) client.Item{receipt}},
	{queue: "shipments", name: "tracking", workers: 1, perSecond: 20, causes: []func(*order) client.Item{webhook}},
	{queue: "emails", name: "mailer", workers: 2, perSecond: 5},
	{queue: "webhooks", name: "dispatcher", workers: 2, perSecond: 20},
	{queue: "inventory", name: "restock", workers: 1, perSecond: 50, autoAck: true},
	{queue: "inventory", name: "search-index", workers: 1, perSecond: 50, autoAck: true},
	{queue: resizing.Queue, name: resizing.Group, workers: 3, perSecond: 10},
}

const (
	stuckError    = `create shipping label: 422 Unprocessable Entity: shipTo.postalCode must not be empty`
	stuckRetryMs  = 15_000
	tracedEvery   = 250 // orders
	popPartitions = 64  // more than any ordered queue has
)

// batch is the result of a pop.
type batch struct {
	group    *group
	messages []client.Message
}

// work passes the messages through all groups at once.
func (s *shop) work(ctx context.Context, step time.Duration) (err error) {
	for _, g := range groups {
		err = errors.Join(err, s.claim(ctx, g, step), s.finish(ctx))
	}
	return err
}

// claim lets a worker of a group pop as much as the group can process in a step.
func (s *shop) claim(ctx context.Context, g *group, step time.Duration) error {
	if g.name == s.absent {
		return nil
	}
	worker, size := fmt.Sprint(g.name, "-", 1+s.random.IntN(g.workers)), int(g.perSecond*step.Seconds()+1)
	if g.autoAck { // it never looks at the messages, and decoding them would slow the past down
		_, err := s.client.Call(ctx, "GET", "/api/v1/pop/queue/"+g.queue, url.Values{
			"consumerGroup": {g.name}, "subscriptionMode": {"all"}, "worker": {worker},
			"batch": {fmt.Sprint(size)}, "partitions": {fmt.Sprint(popPartitions)}, "autoAck": {"true"},
		}, nil)
		return err
	}
	messages, err := s.client.Pop(ctx, client.Pop{Queue: g.queue, Group: g.name, Mode: "all", Worker: worker, Batch: size, Partitions: popPartitions})
	if len(messages) > 0 {
		s.held = append(s.held, batch{g, messages})
	}
	return err
}

// finish processes the batches that the workers hold.
func (s *shop) finish(ctx context.Context) (err error) {
	for _, b := range s.held {
		err = errors.Join(err, s.process(ctx, b))
	}
	s.held = nil
	return err
}

// process pushes what the messages of a batch cause, and then acks them. A message that is delivered
// again causes nothing new, because the broker recognizes the transaction ids.
func (s *shop) process(ctx context.Context, b batch) error {
	var acks []client.Ack
	var caused []client.Item
	failed := map[string]bool{} // by partition; the messages behind a failed one must wait
	for _, m := range b.messages {
		if failed[m.Partition] {
			continue
		}
		// A message that is no order is one that the user has pushed, and just succeeds.
		var o order
		isOrder := b.group.causes != nil && json.Unmarshal(m.Data, &o) == nil && o.ID != 0
		ack := m.Ack(b.group.name, client.AckCompleted)
		ack.Error = s.doomed[m.TransactionID]
		if b.group.name == "fulfilment" && o.ShipTo != nil && o.ShipTo.PostalCode == "" {
			ack.Error, ack.DelayMs = stuckError, stuckRetryMs
		}
		if ack.Error != "" {
			ack.Status, failed[m.Partition] = client.AckFailed, true
		} else if isOrder {
			for _, cause := range b.group.causes {
				caused = append(caused, cause(&o))
				s.doom(&o, &caused[len(caused)-1])
			}
		}
		if isOrder && (o.number()%tracedEvery == 0 || ack.Error == stuckError) && m.Attempt <= 3 {
			if err := s.trace(ctx, &o, &ack); err != nil {
				return err
			}
		}
		acks = append(acks, ack)
	}
	if err := s.push(ctx, caused); err != nil {
		return err
	}
	// An ack is rejected if the user has ended its lease, and the message then simply comes again.
	_, err := s.client.Call(ctx, "POST", "/api/v1/ack/batch", nil, map[string]any{"consumerGroup": b.group.name, "acknowledgments": acks})
	return err
}

// trace records what a worker has done with a message, under the name of its order.
func (s *shop) trace(ctx context.Context, o *order, ack *client.Ack) error {
	event, data := "step", map[string]any{"text": ack.Group + " has processed the order", "durationMs": 12 + s.random.IntN(180)}
	if ack.Error != "" {
		event, data["text"] = "error", ack.Error
	}
	_, err := s.client.Call(ctx, "POST", "/api/v1/traces", nil, map[string]any{
		"transactionId": ack.TransactionID, "partitionId": ack.PartitionID, "consumerGroup": ack.Group,
		"eventType": event, "data": data, "traceNames": []string{fmt.Sprint("order-", o.number())},
	})
	return err
}
