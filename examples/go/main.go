// This program runs the order pipeline that examples/README.md describes.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"queend/client"
)

type order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Cents    int    `json:"cents"`
}

var orders = []order{{"o1", "ada", 1200}, {"o2", "ada", -1}, {"o3", "ada", 500}, {"o4", "bob", 700}}

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, urls []string) error {
	c, err := client.Open(client.Config{URLs: urls})
	if err != nil {
		return err
	}
	for _, o := range orders {
		if err := push(ctx, c, "orders", o.ID, o); err != nil {
			return err
		}
	}

	// A real worker runs until it gets a signal. This one stops after the last order.
	billing, stop := context.WithCancel(ctx)
	defer stop()
	left := len(orders)
	options := client.ConsumeOptions{Queue: "orders", Group: "billing", Mode: "all"}
	return c.Consume(billing, options, func(ctx context.Context, m client.Message) error {
		var o order
		if err := json.Unmarshal(m.Data, &o); err != nil {
			return fmt.Errorf("%w: %w", client.ErrDeadLetter, err)
		}
		if o.Cents <= 0 {
			fmt.Println("rejected", o.ID)
			left--
			return fmt.Errorf("%w: invalid amount", client.ErrDeadLetter)
		}
		// The receipt's id derives from the order, so a redelivery creates no second receipt.
		if err := push(ctx, c, "receipts", "receipt-"+o.ID, o); err != nil {
			return err
		}
		fmt.Println("billed", o.ID)
		if left--; left == 0 {
			stop()
		}
		return nil
	})
}

// push stores o in the partition of its customer, which keeps each customer's orders in order.
func push(ctx context.Context, c *client.Client, queue, id string, o order) error {
	payload, err := json.Marshal(o)
	if err != nil {
		return err
	}
	pushed, err := c.Push(ctx, []client.Item{{Queue: queue, Partition: o.Customer, TransactionID: id, Payload: payload}})
	if err == nil && pushed[0].Status == "failed" {
		err = fmt.Errorf("push of %s: %s", id, pushed[0].Error)
	}
	return err
}
