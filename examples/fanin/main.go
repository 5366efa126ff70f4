// Fanin binds each book of the queue "books" after its pages have been rendered as jobs of their own.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"queend/client"
)

type book struct {
	Title string
	Pages int
}

var (
	bind   = client.Task[book]{Queue: "books", Name: "bind"}
	render = client.Task[int]{Queue: "books", Name: "render"}
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Open(client.Config{URLs: os.Args[1:], Token: os.Getenv("QUEEND_TOKEN")})
	if err != nil {
		log.Fatal(err)
	}
	options := client.ConsumeOptions{Concurrency: 8, Lease: 2 * time.Second}
	if err := c.Work(ctx, options, bind.Handle(bindBook), render.Handle(renderPage)); err != nil {
		log.Fatal(err)
	}
}

func renderPage(ctx context.Context, _ client.Message, number int) error {
	fmt.Println("rendered page", number)
	return client.SetResult(ctx, fmt.Sprint("page-", number))
}

func bindBook(ctx context.Context, _ client.Message, b book) error {
	var items []client.Item
	for number := range b.Pages {
		items = append(items, render.Item(number+1))
	}
	pages, err := client.Children[string](ctx, "render", items)
	if err != nil {
		return err // client.ErrSuspended until all pages have ended
	}
	bound, err := client.Step(ctx, "bind", func(context.Context, string) (string, error) {
		return b.Title + ": " + strings.Join(pages, " "), nil
	})
	if err != nil {
		return err
	}
	return client.SetResult(ctx, bound)
}
