package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/test/harness"
)

func TestWorkflowsOutlastKillsOfTheBroker(t *testing.T) {
	b := harness.ForTest(t, tight...)
	b.KeepPort = true
	assert.NilError(t, b.Start())
	runWorkflows(t, []string{b.URL}, func() {
		assert.Assert(t, b.Running(), "the broker has exited by itself")
		b.Kill()
		assert.NilError(t, b.Start())
	})
}

func TestWorkflowsOutlastKillsOfTheLeader(t *testing.T) {
	c := harness.ClusterForTest(t, tight...)
	assert.NilError(t, c.Start())
	var urls []string
	for _, b := range c.Members {
		urls = append(urls, b.URL)
	}
	runWorkflows(t, urls, func() {
		assert.NilError(t, c.AwaitHealthy())
		leader, err := c.Leader()
		assert.NilError(t, err)
		leader.Kill()
		_, err = c.Leader()
		assert.NilError(t, err)
		assert.NilError(t, leader.Spawn())
	})
	assert.NilError(t, c.AwaitHealthy())
	assert.NilError(t, c.AwaitEqualDigests())
}

const (
	workflowsAtOnce = 100
	workerProcesses = 2
)

// workflowCampaign starts orders, approves them and collects their results, while workers and brokers are killed.
type workflowCampaign struct {
	t      *testing.T
	urls   []string
	dir    string
	client *client.Client

	results        []string // by order
	started, ended atomic.Int64
}

// runWorkflows kills two workers and a broker in turn, at even distances in the progress of the workflows.
func runWorkflows(t *testing.T, urls []string, killBroker func()) {
	orders, rng := setting(t, "WORKFLOWS", 600), rand.New(rand.NewPCG(uint64(firstSeed(t)), 0))
	c := newWorkflowCampaign(t, urls, orders)
	var killWorker [workerProcesses]func()
	for i := range killWorker {
		killWorker[i] = c.startWorker()
	}
	ctx, stop := context.WithCancel(t.Context())
	var customers sync.WaitGroup
	defer customers.Wait()
	defer stop()
	for range workflowsAtOnce {
		customers.Go(func() { c.placeOrders(ctx) })
	}
	kills := 3 * max(orders/400, 3)
	for n := range kills {
		c.awaitEnded((orders - workflowsAtOnce) * (n + 1) / (kills + 1))
		time.Sleep(time.Duration(rng.IntN(50)) * time.Millisecond)
		if n%3 == 1 {
			killBroker()
			continue
		}
		i := rng.IntN(workerProcesses)
		killWorker[i]()
		killWorker[i] = c.startWorker()
	}
	c.awaitEnded(orders)
	c.audit()
	t.Logf("%d kills of a worker, and %d of a broker", kills-kills/3, kills/3)
}

func newWorkflowCampaign(t *testing.T, urls []string, orders int) *workflowCampaign {
	c := &workflowCampaign{t: t, urls: urls, dir: t.TempDir(), results: make([]string, orders)}
	var err error
	c.client, err = client.Open(client.Config{URLs: urls})
	assert.NilError(t, err)
	assert.NilError(t, os.WriteFile(c.ledgerPath(), nil, 0o600))
	options := map[string]any{"retryLimit": 100, "maxDeliveries": 0, "redeliveryDelayMs": 0, "redeliveryDelayMaxMs": 0}
	for _, queue := range []string{orderTask.Queue, parcelTask.Queue, unservedQueue} {
		_, err := c.client.Configure(t.Context(), client.QueueConfig{Queue: queue, Preset: "jobs", Options: options})
		assert.NilError(t, err)
	}
	return c
}

func (c *workflowCampaign) ledgerPath() string { return filepath.Join(c.dir, "ledger") }

// startWorker starts a process, and returns the function that ends it with SIGKILL.
func (c *workflowCampaign) startWorker() (kill func()) {
	cmd := exec.Command(os.Args[0], append([]string{workerFlag, c.ledgerPath()}, c.urls...)...)
	var output bytes.Buffer
	cmd.Stderr = &output
	_, err := cmd.StdinPipe()
	assert.NilError(c.t, err)
	assert.NilError(c.t, cmd.Start())
	kill = sync.OnceFunc(func() {
		err := errors.Join(cmd.Process.Kill(), cmd.Wait())
		assert.Check(c.t, !cmd.ProcessState.Exited(), "a worker has exited by itself: %v", err)
		if c.t.Failed() {
			c.t.Logf("log of a worker:\n%s", output.Bytes()[max(output.Len()-2000, 0):])
		}
	})
	c.t.Cleanup(kill)
	return kill
}

// awaitEnded fails if no workflow ends for a long time, as when the last ones wait for ever.
func (c *workflowCampaign) awaitEnded(goal int) {
	for ended := c.ended.Load(); ended < int64(goal); ended = c.ended.Load() {
		what := fmt.Sprintf("another workflow ends after %d of %d", ended, len(c.results))
		harness.Await(c.t, patience, 2*time.Millisecond, what, func() bool { return c.ended.Load() > ended })
	}
}

func (c *workflowCampaign) placeOrders(ctx context.Context) {
	for order := int(c.started.Add(1) - 1); order < len(c.results); order = int(c.started.Add(1) - 1) {
		if err := c.placeOrder(ctx, order); err != nil {
			c.t.Errorf("order %d: %v%s", order, err, c.describe(order))
			return
		}
		c.ended.Add(1)
	}
}

func approvalOf(order int) string { return fmt.Sprint("approval-", order) }

func refOfOrder(order int) client.JobRef {
	return client.JobRef{Queue: orderTask.Queue, ID: fmt.Sprint(order)}
}

func (c *workflowCampaign) placeOrder(ctx context.Context, order int) error {
	item, ref := orderTask.Item(order), refOfOrder(order)
	item.TransactionID = ref.ID
	err := persist(ctx, func() error {
		_, err := c.client.Enqueue(ctx, item)
		return err
	})
	if err != nil {
		return err
	}
	time.Sleep(time.Duration(order%3) * 30 * time.Millisecond) // so the event comes before the wait, or after it
	err = persist(ctx, func() error {
		_, err := c.client.SendEvent(ctx, ref, client.JobEvent{Name: "approved", Value: approvalOf(order), ID: ref.ID})
		return err
	})
	refusal, isRefused := errors.AsType[*client.Error](err)
	hasEnded := isRefused && refusal.Status == http.StatusConflict // with the event of an attempt that got no response
	if err != nil && !hasEnded {
		return err
	}
	job, err := c.client.WaitForJob(ctx, ref)
	if err != nil || job.State != client.JobCompleted {
		return errors.Join(err, fmt.Errorf("it has not completed: %s %s", job.State, job.Error))
	}
	return json.Unmarshal(job.Result, &c.results[order])
}

// persist repeats a call for longer than the client does, until a broker has carried it out or refused it.
func persist(ctx context.Context, call func() error) error {
	for {
		err := call()
		refusal, isRefused := errors.AsType[*client.Error](err)
		isFinal := isRefused && refusal.Status < http.StatusInternalServerError
		if err == nil || isFinal || ctx.Err() != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// describe returns the journal of an order that has failed.
func (c *workflowCampaign) describe(order int) (text string) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	journal, err := c.client.Journal(ctx, refOfOrder(order))
	if err != nil {
		return "\n" + err.Error()
	}
	for _, x := range journal.Entries {
		text += fmt.Sprintf("\n%s %s %s %s", x.Kind, x.Name, x.ID, x.State)
	}
	return text
}

// audit checks each result against the ledger.
func (c *workflowCampaign) audit() {
	ledger := readStepLedger(c.t, c.ledgerPath())
	for order, result := range c.results {
		assert.NilError(c.t, ledger.checkOrder(order, result))
	}
	steps, repeated := ledger.counts()
	c.t.Logf("%d workflows have the right results; %d of %d steps were interrupted and repeated",
		len(c.results), repeated, steps)
	assert.Assert(c.t, repeated > 0, "no kill has interrupted a step")
}
