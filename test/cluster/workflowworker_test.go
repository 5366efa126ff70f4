package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"queend/client"
)

// workerFlag makes the test's program a worker. The path of the ledger and the URLs of the brokers follow it.
const workerFlag = "-workflow-worker"

// A workflow is an order, whose payload is its number. Its children are parcels.
var (
	orderTask  = client.Task[int]{Queue: "orders"}
	parcelTask = client.Task[parcel]{Queue: "parcels"}
)

// unservedQueue has no worker, so its jobs expire.
const unservedQueue = "unserved"

type parcel struct {
	Name string
	Fate client.JobState
}

// parcelsOf returns the children of an order. The last one ends in each way in turn.
func parcelsOf(order int) []parcel {
	fates := []client.JobState{
		client.JobFailed, client.JobCancelled, client.JobExpired, client.JobCompleted, client.JobCompleted,
	}
	return []parcel{
		{fmt.Sprint(order, "a"), client.JobCompleted}, {fmt.Sprint(order, "b"), client.JobCompleted},
		{fmt.Sprint(order, "c"), fates[order%len(fates)]},
	}
}

// workflowWorker is a process that the campaign kills.
type workflowWorker struct {
	client *client.Client
	ledger *os.File
}

// runWorkflowWorker works until its standard input ends, which it does with the test.
func runWorkflowWorker(ledgerPath string, urls []string) error {
	ledger, err := os.OpenFile(ledgerPath, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	c, err := client.Open(client.Config{URLs: urls})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go func() {
		_, err := io.Copy(io.Discard, os.Stdin)
		cancel(err)
	}()
	w := &workflowWorker{c, ledger}
	options := client.ConsumeOptions{Concurrency: 32, Lease: 2 * time.Second}
	return c.Work(ctx, options, orderTask.Handle(w.fulfil), parcelTask.Handle(w.pack))
}

// step has the effect of a line in the ledger. Its value differs between all its executions.
func (w *workflowWorker) step(ctx context.Context, m client.Message, name string) (string, error) {
	value, err := client.Step(ctx, name, func(_ context.Context, key string) (string, error) {
		x := execution{Step: name, Key: key, Offset: m.Offset, Attempt: m.Attempt, Value: fmt.Sprint(rand.Uint64())}
		if err := json.NewEncoder(w.ledger).Encode(x); err != nil { // one write, which a kill does not undo
			return "", err
		}
		time.Sleep(rand.N(10 * time.Millisecond)) // so that kills come between the effect and its record
		return x.Value, nil
	})
	if err != nil {
		return "", err
	}
	return value, json.NewEncoder(w.ledger).Encode(execution{Step: name, Value: value, Returned: true})
}

// fulfil returns the values of all its steps, of its event and of its children as its result.
func (w *workflowWorker) fulfil(ctx context.Context, m client.Message, order int) error {
	charge, err := w.step(ctx, m, fmt.Sprint("charge ", order))
	if err != nil {
		return err
	}
	approval, _, err := client.Event[string](ctx, "approved", client.EventOptions{})
	if err != nil {
		return err
	}
	labels, err := awaitParcels(ctx, order)
	if err != nil {
		return err
	}
	if err := client.Sleep(ctx, "settle", 20*time.Millisecond); err != nil {
		return err
	}
	review, err := w.step(ctx, m, fmt.Sprint("review ", order))
	if err != nil {
		return err
	}
	return client.SetResult(ctx, strings.Join([]string{charge, approval, strings.Join(labels, " "), review}, " "))
}

// awaitParcels returns the result of each child, or its state if it has none.
func awaitParcels(ctx context.Context, order int) ([]string, error) {
	var items []client.Item
	for _, p := range parcelsOf(order) {
		item := parcelTask.Item(p)
		if p.Fate == client.JobExpired {
			item.Queue, item.TTLSeconds = unservedQueue, 1
		}
		items = append(items, item)
	}
	labels, err := client.Children[string](ctx, "pack", items)
	failed, hasFailed := errors.AsType[*client.ChildFailed](err)
	if !hasFailed {
		return labels, err
	}
	labels = make([]string, len(failed.Outcomes))
	for i, outcome := range failed.Outcomes {
		if outcome.State != client.JobCompleted {
			labels[i] = string(outcome.State)
		} else if err := json.Unmarshal(outcome.Result, &labels[i]); err != nil {
			return nil, err
		}
	}
	return labels, nil
}

func (w *workflowWorker) pack(ctx context.Context, m client.Message, p parcel) error {
	label, err := w.step(ctx, m, "label "+p.Name)
	switch {
	case err != nil:
		return err
	case p.Fate == client.JobFailed:
		return client.ErrDeadLetter
	case p.Fate == client.JobCancelled:
		if _, err := w.client.CancelJob(ctx, client.JobRef{Queue: m.Queue, ID: m.JobID()}); err != nil {
			return err
		}
		return client.Sleep(ctx, "until the cancel", 24*time.Hour)
	}
	return client.SetResult(ctx, label)
}
