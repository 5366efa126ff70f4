// Export is a web service whose requests start, watch and cancel long jobs, together with their worker. Its
// arguments are the address to listen on and the URL of the broker.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"queend/client"
)

const queue, group = "downloads", "exporter"

var exports = client.Task[string]{Queue: queue, Name: "export"}

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: export 127.0.0.1:8080 http://localhost:6632")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Open(client.Config{URLs: os.Args[2:], Token: os.Getenv("QUEEND_TOKEN")})
	if err != nil {
		log.Fatal(err)
	}
	server := http.Server{Addr: os.Args[1], Handler: routes(c), ReadHeaderTimeout: 10 * time.Second}
	go func() { log.Fatal(server.ListenAndServe()) }()
	if err := c.Work(ctx, client.ConsumeOptions{Group: group, Concurrency: 8}, exports.Handle(export)); err != nil {
		log.Fatal(err)
	}
}

// respond shows the user a job, without the names of workers and their errors.
func respond(w http.ResponseWriter, job client.Job, err error) {
	switch {
	case errors.Is(err, client.ErrNotFound):
		http.Error(w, "no such export", http.StatusNotFound)
	case err != nil:
		log.Print(err)
		http.Error(w, "try again later", http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Type", "application/json")
		shown := map[string]any{"id": job.ID, "state": job.State, "progress": job.Progress, "result": job.Result}
		if err := json.NewEncoder(w).Encode(shown); err != nil {
			log.Print(err)
		}
	}
}

// writeRows stands for the real work.
func writeRows(ctx context.Context, report string) error {
	select {
	case <-time.After(200 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func routes(c *client.Client) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /exports", func(w http.ResponseWriter, r *http.Request) {
		ref, err := c.Enqueue(r.Context(), exports.Item("sales"))
		respond(w, client.Job{ID: ref.ID, State: client.JobWaiting}, err)
	})
	mux.HandleFunc("GET /exports/{id}", func(w http.ResponseWriter, r *http.Request) {
		job, err := c.Job(r.Context(), client.JobRef{Queue: queue, Group: group, ID: r.PathValue("id")})
		respond(w, job, err)
	})
	mux.HandleFunc("DELETE /exports/{id}", func(w http.ResponseWriter, r *http.Request) {
		job, err := c.CancelJob(r.Context(), client.JobRef{Queue: queue, Group: group, ID: r.PathValue("id")})
		respond(w, job, err)
	})
	return mux
}

func export(ctx context.Context, m client.Message, report string) error {
	for percent := 10; percent <= 100; percent += 10 {
		if err := writeRows(ctx, report); err != nil { // a cancel ends ctx
			return err
		}
		if err := client.SetProgress(ctx, map[string]int{"percent": percent}); err != nil {
			log.Print(err) // no reason to fail the job
		}
	}
	return client.SetResult(ctx, map[string]string{"url": "/files/" + m.JobID() + ".csv"})
}
