// Fanin works on the jobs of the queue "pages", and pushes a job to "books" once all pages of a book are done.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"queend/client"
)

// page is the payload of a job.
type page struct {
	Book   string `json:"book"`
	Number int    `json:"number"`
	Of     int    `json:"of"`
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Open(client.Config{URLs: os.Args[1:], Token: os.Getenv("QUEEND_TOKEN")})
	if err != nil {
		log.Fatal(err)
	}
	options := client.ConsumeOptions{Queue: "pages", Concurrency: 8, Lease: 2 * time.Second}
	err = c.Consume(ctx, options, func(ctx context.Context, m client.Message) error {
		var p page
		if err := json.Unmarshal(m.Data, &p); err != nil {
			return fmt.Errorf("%w: %w", client.ErrDeadLetter, err)
		}
		fmt.Println("rendered page", p.Number, "of", p.Book)
		return finishPage(ctx, p)
	})
	if err != nil {
		log.Fatal(err)
	}
}

func finishPage(ctx context.Context, p page) error {
	const week = 7 * 24 * 3600
	step := client.Transaction{KV: []client.KVOp{
		{Op: client.KVPutIfAbsent, Namespace: "pages-done", Key: fmt.Sprint(p.Book, "/", p.Number),
			Value: []byte("true"), TTLSeconds: week, Required: true},
		{Op: client.KVIncr, Namespace: "page-counts", Key: p.Book,
			Delta: "1", Max: json.Number(fmt.Sprint(p.Of - 1)), TTLSeconds: week, Required: true},
	}}
	_, err := client.Complete(ctx, step)
	if refused(err, "limit") { // at most one page is missing
		step.KV[1].Max = json.Number(fmt.Sprint(p.Of))
		step.Items = []client.Item{{Queue: "books", TransactionID: p.Book, Payload: []byte("{}")}}
		_, err = client.Complete(ctx, step)
	}
	if refused(err, "exists") || refused(err, "limit") { // this page was counted before
		return nil
	}
	return err
}

func refused(err error, reason string) bool {
	var failure *client.PreconditionError
	return errors.As(err, &failure) && failure.Reason == reason
}
