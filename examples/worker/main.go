// Worker pushes one job, and then runs jobs until it is stopped.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"queend/client"
)

type Mail struct{ To string }

var welcome = client.Task[Mail]{Queue: "emails", Name: "welcome", Retries: new(3), Timeout: time.Minute}

func sendWelcome(ctx context.Context, m client.Message, mail Mail) error {
	_, err := fmt.Println("welcome,", mail.To)
	return err // nil completes the job, and an error fails it
}

func work(ctx context.Context, c *client.Client) error {
	return c.Work(ctx, client.ConsumeOptions{Concurrency: 32}, welcome.Handle(sendWelcome))
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Open(client.Config{URLs: os.Args[1:], Token: os.Getenv("QUEEND_TOKEN")})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := c.Enqueue(ctx, welcome.Item(Mail{To: "ann"})); err != nil {
		log.Fatal(err)
	}
	if err := work(ctx, c); err != nil {
		log.Fatal(err)
	}
}
