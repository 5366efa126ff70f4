package driver

import (
	"cmp"
	"context"
	"errors"
	"log"
	"slices"
	"strconv"
	"time"

	"queend/client"
)

type queendRow = row[client.Message, client.JobRef]

func connectQueend(ctx context.Context, addr string) (library[client.Message, client.JobRef], error) {
	c, err := client.Open(client.Config{URLs: []string{"http://" + addr}})
	onError := func(err error) {
		if !errors.Is(err, client.ErrDeadLetter) {
			log.Print(err) // the checks find out whether a job has suffered
		}
	}
	return library[client.Message, client.JobRef]{
		setup: "the package client with its defaults",
		rows:  func(r Round) []queendRow { return queendRows(ctx, c, r) },
		work: func(ctx context.Context, r Round, concurrency int, handle handler[client.Message]) error {
			options := client.ConsumeOptions{Concurrency: concurrency, OnError: onError}
			working, stop := context.WithCancel(context.WithoutCancel(ctx))
			defer stop()
			context.AfterFunc(ctx, func() {
				awaitAcks(working, c, r.Queue)
				stop()
			})
			return c.Work(working, options, client.Task[payload]{Queue: r.Queue}.Handle(handle))
		},
	}, err
}

// awaitAcks waits until no job is running. A worker that stops would hand back the jobs that have just failed.
func awaitAcks(ctx context.Context, c *client.Client, queue string) {
	for {
		time.Sleep(10 * time.Millisecond)
		page, err := c.ListJobs(ctx, client.JobQuery{Queue: queue, State: client.JobRunning, Limit: 1})
		if err != nil || len(page.Jobs) == 0 {
			return // after an error, the checks find out whether an ack is missing
		}
	}
}

// queendRows returns the calls of the Go client that River has too.
func queendRows(ctx context.Context, c *client.Client, r Round) []queendRow {
	type ref = client.JobRef
	task := client.Task[payload]{Queue: r.Queue}
	withID := func(queue string, data payload) client.Item {
		item := client.Task[payload]{Queue: queue}.Item(data)
		item.TransactionID = r.key(data.N)
		return item
	}
	push := func(n int) (ref, error) { return c.Enqueue(ctx, task.Item(r.data(n))) }
	pushDelayed := func(n int) (ref, error) {
		item := task.Item(r.data(n))
		item.DelayMs = time.Hour.Milliseconds()
		return c.Enqueue(ctx, item)
	}
	giveUp := func(context.Context, client.Message, payload) error { return client.ErrDeadLetter }
	change := func(call func(context.Context, ref) (client.Job, error)) func(int, ref) (ref, error) {
		return func(_ int, job ref) (ref, error) {
			_, err := call(ctx, job)
			return job, err
		}
	}
	is := func(state client.JobState) func(int, ref) error {
		return func(_ int, job ref) error {
			found, err := c.Job(ctx, job)
			return expect(found.State, state, err)
		}
	}
	waiting, completed, cancelled := is(client.JobWaiting), is(client.JobCompleted), is(client.JobCancelled)
	follows := func(n int) error { return waiting(n, ref{Queue: r.Next, ID: r.key(n)}) }

	return []queendRow{
		{name: "push", check: waiting, call: func(n int, _ ref) (ref, error) { return push(n) }},
		{name: "push-id", check: waiting,
			call: func(n int, _ ref) (ref, error) { return c.Enqueue(ctx, withID(r.Queue, r.data(n))) }},
		{name: "push-delayed", check: is(client.JobScheduled),
			call: func(n int, _ ref) (ref, error) { return pushDelayed(n) }},
		{name: "push-many", check: waiting, call: func(n int, _ ref) (ref, error) {
			items := make([]client.Item, r.Batch)
			for i := range items {
				items[i] = task.Item(r.data(n*r.Batch + i))
			}
			pushed, err := c.Push(ctx, items)
			if err != nil {
				return ref{}, err
			}
			return ref{Queue: r.Queue, ID: pushed[n%r.Batch].TransactionID}, nil
		}},
		{name: "work", before: push, check: completed,
			work: func(context.Context, client.Message, payload) error { return nil }},
		{name: "work-result", before: push,
			work: func(ctx context.Context, _ client.Message, data payload) error {
				return client.SetResult(ctx, data.N)
			},
			check: func(n int, job ref) error {
				found, err := c.Job(ctx, job)
				return expect(string(found.Result), strconv.Itoa(n), err)
			}},
		{name: "work-follow-up", before: push,
			work: func(ctx context.Context, _ client.Message, data payload) error {
				_, err := client.Complete(ctx, client.Transaction{Items: []client.Item{withID(r.Next, data)}})
				return err
			},
			check: func(n int, job ref) error { return cmp.Or(completed(n, job), follows(n)) }},
		{name: "work-progress", before: push,
			work: func(ctx context.Context, _ client.Message, _ payload) error {
				return threeSteps(func(step int) error { return client.SetProgress(ctx, step) })
			},
			check: func(_ int, job ref) error {
				found, err := c.Job(ctx, job)
				return expect(string(found.Progress), "3", err)
			}},
		{name: "work-log", before: push,
			work: func(ctx context.Context, _ client.Message, data payload) error {
				client.Log(ctx, r.key(data.N))
				return nil
			},
			check: func(n int, job ref) error {
				job.WithHistory = true
				found, err := c.Job(ctx, job)
				return expect(slices.ContainsFunc(found.History, func(a client.JobAttempt) bool {
					return len(a.Log) == 1 && a.Log[0].Line == r.key(n)
				}), true, err)
			}},
		{name: "work-fail", before: push, work: giveUp, check: is(client.JobFailed)},
		{name: "status", before: push, call: func(n int, job ref) (ref, error) { return job, waiting(n, job) }},
		{name: "list", before: push, call: func(_ int, job ref) (ref, error) {
			page, err := c.ListJobs(ctx, client.JobQuery{Queue: r.Queue, State: client.JobWaiting, Limit: r.Batch})
			return job, expect(len(page.Jobs), r.Batch, err)
		}},
		{name: "counts", before: push, call: func(_ int, job ref) (ref, error) {
			page, err := c.ListJobs(ctx, client.JobQuery{Queue: r.Queue, Counts: true})
			return job, expect(page.Counts[client.JobWaiting], int64(r.Sample), err)
		}},
		{name: "cancel", before: push, call: change(c.CancelJob), check: cancelled},
		{name: "cancel-delayed", before: pushDelayed, call: change(c.CancelJob), check: cancelled},
		{name: "promote", before: pushDelayed, call: change(c.RetryJob), check: waiting},
		{name: "retry", before: push, given: giveUp, call: change(c.RetryJob), check: waiting},
		{name: "delete", before: push, given: giveUp,
			call: func(_ int, job ref) (ref, error) { return job, c.DeleteJob(ctx, job) },
			check: func(_ int, job ref) error {
				found, err := c.Job(ctx, job)
				return expect(found.DeadLetterID, "", err)
			}},
		{name: "transaction",
			call: func(n int, _ ref) (ref, error) {
				items := []client.Item{withID(r.Queue, r.data(n)), withID(r.Next, r.data(n))}
				_, err := c.Commit(ctx, client.Transaction{Items: items})
				return ref{Queue: r.Queue, ID: r.key(n)}, err
			},
			check: func(n int, job ref) error { return cmp.Or(waiting(n, job), follows(n)) }},
	}
}
