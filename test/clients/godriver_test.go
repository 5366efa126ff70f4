package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"queend/client"
)

// goDriver is the driver of the Go client. It is the test program itself, started with goDriverFlag.
type goDriver struct {
	test    string
	client  *client.Client
	stop    context.CancelFunc
	stopped chan error

	mu      sync.Mutex
	reports []string
}

const goDriverFlag = "-drive"

func driveGo(test string) {
	d := &goDriver{test: test, stopped: make(chan error, 1)}
	urls := strings.Split(os.Getenv("QUEEND_URL"), ",")
	c, err := client.Open(client.Config{URLs: urls, Attempts: 20, OnWarning: d.report})
	if err != nil {
		log.Fatal(err)
	}
	d.client = c
	for last := (answer{}); ; {
		last, err = d.do(context.Background(), ask[command](test+"/next", last))
		if err != nil {
			last.Error = err.Error()
		}
	}
}

func ask[T any](url string, request any) (response T) {
	body, err := json.Marshal(request)
	if err != nil {
		log.Fatal(err)
	}
	reply, err := http.Post(url, "application/json", bytes.NewReader(body))
	if err == nil {
		err = errors.Join(json.NewDecoder(reply.Body).Decode(&response), reply.Body.Close())
	}
	if err != nil {
		log.Fatal(err)
	}
	return response
}

func (d *goDriver) report(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reports = append(d.reports, text)
}

func (d *goDriver) do(ctx context.Context, c command) (a answer, err error) {
	ref, dead := client.JobRef{Queue: c.Queue, Group: c.Group, ID: c.ID}, client.Filter{Queue: c.Queue}
	switch c.Do {
	case "declare":
		config := client.QueueConfig{Queue: c.Queue, Options: c.Options, Merge: true}
		if c.Jobs {
			config.Preset = "jobs"
		}
		_, err = d.client.Configure(ctx, config)
	case "push":
		var pushed []client.Pushed
		pushed, err = d.client.Push(ctx, c.items())
		for _, one := range pushed {
			a.IDs = append(a.IDs, one.TransactionID)
		}
	case "enqueue":
		for _, item := range c.items() {
			pushed, err := d.client.Enqueue(ctx, item)
			if err != nil {
				return a, err
			}
			a.Duplicates = append(a.Duplicates, pushed.Duplicate)
		}
	case "history":
		return d.history(ctx, ref)
	case "find":
		var found client.FoundJobs
		found, err = d.client.FindJobs(ctx, c.ID)
		for _, job := range found.Jobs {
			a.Texts = append(a.Texts, fmt.Sprint(job.Queue, " ", job.Partition, " ", job.State))
		}
	case "timer":
		_, err = d.client.ApplyTimers(ctx, c.timer())
	case "transaction":
		t := client.Transaction{KV: count, Timers: []client.TimerOp{c.timer()}}
		c.MS = 0
		t.Items = c.items()
		_, err = d.client.Commit(ctx, t)
	case "result":
		return d.result(ctx, ref)
	case "results":
		err = d.results(ctx, ref, c.IDs)
	case "cancel":
		_, err = d.client.CancelJob(ctx, ref)
	case "retry":
		_, err = d.client.RetryJob(ctx, ref)
	case "delete":
		err = d.client.DeleteJob(ctx, ref)
	case "list":
		return d.list(ctx, client.JobQuery{Queue: c.Queue, Group: c.Group, State: client.JobState(c.State)})
	case "deadLetters":
		var page client.DeadLetters
		page, err = d.client.DeadLetters(ctx, dead, 1000, 0)
		for _, letter := range page.Messages {
			a.IDs = append(a.IDs, letter.JobID())
		}
	case "retryDeadLetters":
		_, err = d.client.ReplayMany(ctx, client.BulkReplay{Filter: dead, OnlyGroup: true})
	case "deleteDeadLetters":
		_, err = d.client.Purge(ctx, dead)
	case "lock":
		err = d.client.WithLock(ctx, client.Lock{Name: c.ID, TTL: time.Duration(c.TTLSeconds) * time.Second}, d.locked)
	case "work":
		ctx, d.stop = context.WithCancel(ctx)
		go func() { d.stopped <- d.work(ctx, c) }()
	case "stop":
		d.stop()
		err = <-d.stopped
	case "ended":
		err = <-d.stopped
	case "reports":
		d.mu.Lock()
		defer d.mu.Unlock()
		a.Texts = slices.Clone(d.reports)
	default:
		err = fmt.Errorf("unknown command %q", c.Do)
	}
	return a, err
}

func (c command) items() (items []client.Item) {
	for _, payload := range c.Payloads {
		item := client.Item{Queue: c.Queue, Payload: fmt.Append(nil, payload)}
		if c.Jobs {
			item = client.Task[int]{Queue: c.Queue, Name: c.Name}.Item(payload)
		}
		item.Partition, item.Headers, item.Priority, item.TTLSeconds = c.Partition, c.Headers, c.Priority, c.TTLSeconds
		item.TransactionID, item.DelayMs, item.Replace = c.JobID, int64(c.MS), c.Replace
		items = append(items, item)
	}
	return items
}

func (c command) timer() client.TimerOp { return c.items()[0].Timer(c.ID) }

// history has a text for each attempt, and after it one for each line of its log.
func (d *goDriver) history(ctx context.Context, ref client.JobRef) (a answer, err error) {
	ref.WithHistory = true
	job, err := d.client.Job(ctx, ref)
	for _, attempt := range job.History {
		a.Texts = append(a.Texts, fmt.Sprint(attempt.Attempt, " ", attempt.Outcome, " ", attempt.Error != ""))
		for _, entry := range attempt.Log {
			a.Texts = append(a.Texts, entry.Line)
		}
	}
	return a, err
}

func (d *goDriver) result(ctx context.Context, ref client.JobRef) (a answer, err error) {
	job, err := d.client.WaitForJob(ctx, ref)
	a.State = string(job.State)
	if len(job.Result) > 0 {
		a.Result = json.RawMessage(job.Result)
	}
	return a, err
}

func (d *goDriver) results(ctx context.Context, ref client.JobRef, ids []string) error {
	failures := make([]error, len(ids))
	var waits sync.WaitGroup
	for i, id := range ids {
		waits.Go(func() {
			_, failures[i] = d.client.WaitForJob(ctx, client.JobRef{Queue: ref.Queue, Group: ref.Group, ID: id})
		})
	}
	waits.Wait()
	return errors.Join(failures...)
}

func (d *goDriver) list(ctx context.Context, q client.JobQuery) (a answer, _ error) {
	for job, err := range d.client.AllJobs(ctx, q) {
		if err != nil {
			return a, err
		}
		a.IDs = append(a.IDs, job.ID)
	}
	return a, nil
}

func (d *goDriver) work(ctx context.Context, c command) error {
	o := client.ConsumeOptions{Group: c.Group, Concurrency: c.Concurrency}
	o.Lease, o.OnError = time.Duration(c.LeaseSeconds)*time.Second, func(err error) { d.report(err.Error()) }
	if !c.Jobs {
		o.Queue, o.Mode = c.Queue, "all"
		return d.client.Consume(ctx, o, func(ctx context.Context, m client.Message) error {
			return d.handle(ctx, m, json.RawMessage(m.Data))
		})
	}
	if c.Names == nil {
		c.Names = []named{{}}
	}
	var handlers []client.TaskHandler
	for _, n := range c.Names {
		timeout := time.Duration(n.TimeoutMS) * time.Millisecond
		task := client.Task[any]{Queue: c.Queue, Name: n.Name, Retries: n.Retries, Timeout: timeout}
		handlers = append(handlers, task.Handle(d.handle))
	}
	return d.client.Work(ctx, o, handlers...)
}

var count = []client.KVOp{{Op: client.KVIncr, Namespace: "steps", Key: "count", Delta: "1", Forever: true}}

func (d *goDriver) handle(ctx context.Context, m client.Message, payload any) error {
	ctx = client.LeaseContext(ctx)
	q := question{ID: m.JobID(), Name: m.Name(), Text: fmt.Sprintf("%s", payload)}
	if err := json.Unmarshal(m.Data, &q.Data); err != nil {
		return err
	}
	for {
		a := ask[action](d.test+"/job", q)
		for _, line := range a.Lines {
			client.Log(ctx, line)
		}
		switch a.Do {
		case "log":
			q.Note = "ok"
		case "fail":
			return errors.New("declined")
		case "failWithCause":
			return fmt.Errorf("declined: %w", errors.New("no funds"))
		case "later":
			return client.RetryAfter(time.Duration(a.MS)*time.Millisecond, errors.New("busy"))
		case "dead":
			return fmt.Errorf("hopeless: %w", client.ErrDeadLetter)
		case "progress":
			q.Note = noteOf(client.SetProgress(ctx, a.Value))
		case "await":
			<-ctx.Done()
			q.Note = noteOf(context.Cause(ctx))
		case "step", "follow", "cancelTimer":
			_, err := client.Complete(ctx, a.step(&m))
			q.Note = noteOf(err)
		case "returnNaN":
			return client.SetResult(ctx, math.NaN())
		default:
			if a.Value == nil {
				return nil
			}
			return client.SetResult(ctx, a.Value)
		}
	}
}

func (a action) step(m *client.Message) client.Transaction {
	id := m.TransactionID
	items := []client.Item{{Queue: a.To, TransactionID: a.ID, Payload: m.Data, Replace: a.Replace}}
	switch a.Do {
	case "follow":
		return client.Transaction{Items: items}
	case "cancelTimer":
		return client.Transaction{Timers: []client.TimerOp{{Cancel: true, Queue: a.To, Key: a.ID}}}
	}
	timer := client.TimerOp{Queue: a.To, Key: id, TransactionID: id, Payload: m.Data, Delay: time.Hour}
	return client.Transaction{Items: items, KV: count, Timers: []client.TimerOp{timer}}
}

// locked is the block under a lock. It takes the guard only once, so that must outlast the renewals.
func (d *goDriver) locked(ctx context.Context, p client.Permit) error {
	q, guard := question{ID: p.Name}, []client.KVOp{p.Guard()}
	for {
		switch a := ask[action](d.test+"/job", q); a.Do {
		case "await":
			<-ctx.Done()
			q.Note = noteOf(context.Cause(ctx))
		case "guarded":
			items := []client.Item{{Queue: a.To, Payload: []byte("0")}}
			_, err := d.client.Commit(ctx, client.Transaction{KV: guard, Items: items})
			q.Note = noteOf(err)
		default:
			return nil
		}
	}
}

func noteOf(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, client.ErrJobCancelled):
		return "cancelled"
	case errors.Is(err, client.ErrJobTimedOut):
		return "timeout"
	case errors.Is(err, client.ErrLeaseLost), errors.Is(err, client.ErrPermitLost):
		return "lost"
	}
	return err.Error()
}
