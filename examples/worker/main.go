// Worker prints the messages of the queue "orders" until it is stopped.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"queend/client"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Open(client.Config{URLs: os.Args[1:], Token: os.Getenv("QUEEND_TOKEN")})
	if err != nil {
		log.Fatal(err)
	}
	options := client.ConsumeOptions{Queue: "orders", Group: "printer", Mode: "all"}
	err = c.Consume(ctx, options, func(ctx context.Context, m client.Message) error {
		_, err := fmt.Printf("%s: %s\n", m.Partition, m.Data)
		return err // nil completes the message, and an error fails it
	})
	if err != nil {
		log.Fatal(err)
	}
}
