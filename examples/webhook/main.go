// Webhook posts the messages of the queue "webhooks" to the URL in its first argument, and waits
// whenever that answers 429. The other arguments are the URLs of the broker.
package main

import (
	"bytes"
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"queend/client"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: webhook TARGET_URL BROKER_URL...")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Open(client.Config{
		URLs: os.Args[2:], Token: os.Getenv("QUEEND_TOKEN"), OnWarning: func(warning string) { log.Print(warning) },
	})
	if err != nil {
		log.Fatal(err)
	}
	options := client.ConsumeOptions{Queue: "webhooks", Group: "sender", Mode: "all"}
	err = c.Consume(ctx, options, func(ctx context.Context, m client.Message) error {
		return post(ctx, os.Args[1], m.Data)
	})
	if err != nil {
		log.Fatal(err)
	}
}

func post(ctx context.Context, url string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultTransport.RoundTrip(req) // an http.Client would follow a 301 with a GET
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // only the status matters
	return outcome(resp)
}

func outcome(resp *http.Response) error {
	switch {
	case resp.StatusCode/100 == 2:
		return nil
	case resp.StatusCode == http.StatusTooManyRequests:
		seconds, err := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 32)
		if err != nil {
			seconds = 5 // the header is missing, or is a date
		}
		return client.RetryAfter(time.Duration(seconds)*time.Second, errors.New(resp.Status))
	default:
		return errors.New(resp.Status) // charges the retry budget
	}
}
