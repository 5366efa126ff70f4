package upgrade

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

const jobRetries = 2

// jobBook is what the clients of the queue "jobs" were told. The broker is up whenever they run, so it is exact.
type jobBook struct {
	c    *client
	mu   sync.Mutex
	jobs []*job // by their transaction ids
}

type job struct {
	failures     int // that it will have; with more than jobRetries it becomes a dead letter
	deliveries   int
	held, isDone bool
}

// push adds jobs, and repeats an older one.
func (b *jobBook) push(n int) error {
	b.mu.Lock()
	var items []object
	repeated := len(b.jobs) / 2
	for range n {
		items = append(items, item("jobs", strconv.Itoa(len(b.jobs))))
		b.jobs = append(b.jobs, &job{failures: len(b.jobs) % (jobRetries + 2)})
	}
	b.mu.Unlock()
	var results []pushResult
	err := b.c.try("POST /api/v1/push", object{"items": append(items, item("jobs", strconv.Itoa(repeated)))}, &results)
	if err == nil && results[n].Status != "duplicate" {
		return fmt.Errorf("job %d was pushed again, and is %s", repeated, results[n].Status)
	}
	return err
}

type heldJob struct {
	message
	*job
}

func (b *jobBook) pop(n int) (held []heldJob, err error) {
	var got batch
	if err := b.c.try(fmt.Sprint("GET /api/v1/pop/queue/jobs?leaseSeconds=3600&batch=", n), nil, &got); err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range got.Messages {
		i, err := strconv.Atoi(m.TransactionID)
		if err != nil {
			return nil, err
		}
		j := b.jobs[i]
		if j.held || j.isDone || m.DeliveryAttempt != j.deliveries+1 {
			return nil, fmt.Errorf("job %d is %+v, and is delivered with attempt %d", i, *j, m.DeliveryAttempt)
		}
		j.held, j.deliveries = true, m.DeliveryAttempt
		held = append(held, heldJob{m, j})
	}
	return held, nil
}

// settle fails a job without a delay, or completes it once it has had its failures.
func (b *jobBook) settle(h heldJob) error {
	b.mu.Lock()
	fails, body := h.deliveries <= h.failures, h.ack("completed")
	dies := fails && h.deliveries > jobRetries
	h.held, h.isDone = false, dies || !fails
	b.mu.Unlock()
	if fails {
		body["status"], body["delayMs"] = "failed", 0
	}
	type result struct{ Success, Noop, DLQ bool }
	var got [1]result
	err := b.c.try("POST /api/v1/ack", body, &got)
	if err == nil && got[0] != (result{Success: true, DLQ: dies}) {
		return fmt.Errorf("the ack %v of attempt %d gets %+v", body, h.DeliveryAttempt, got[0])
	}
	return err
}

// drain settles some jobs and then all deliverable ones, and returns how many are not done.
func (b *jobBook) drain(held []heldJob) (left int) {
	for more := true; more; more = len(held) > 0 {
		for _, h := range held {
			assert.NilError(b.c.t, b.settle(h))
		}
		var err error
		held, err = b.pop(64)
		assert.NilError(b.c.t, err)
	}
	for _, j := range b.jobs {
		if !j.isDone {
			left++
		}
	}
	return left
}

type jobProducer struct{ *jobBook }

func (p jobProducer) step() (bool, error) { return true, p.push(2) }
func (p jobProducer) check()              {}

// jobWorker always holds some jobs, so that leases span every change.
type jobWorker struct {
	*jobBook
	held []heldJob
}

func (w *jobWorker) step() (acknowledged bool, err error) {
	more, err := w.pop(3)
	for w.held = append(w.held, more...); err == nil && len(w.held) > 4; w.held = w.held[1:] {
		acknowledged, err = true, w.settle(w.held[0])
	}
	return acknowledged, err
}

func (w *jobWorker) check() { w.drain(w.held) }

func TestP11_ALoadedQueueOfAReleaseIsSwitchedToParallelDelivery(t *testing.T) {
	t.Parallel()
	n := &node{Broker: harness.ForTest(t, settings...), release: release3, t: t}
	n.KeepPort, n.end = true, n.Kill
	n.start(release3.program(t))
	book := &jobBook{c: newClient(t, n.Broker)}
	configure := func(args ...string) {
		run(t, n.Broker, 0, "", append([]string{"queue", "configure", "jobs"}, args...)...)
	}
	configure("-create", "-jobs", "spreadPartitions=40", fmt.Sprint("retryLimit=", jobRetries))
	assert.NilError(t, book.push(400))
	l := &load{t: t, workers: []worker{jobProducer{book}, &jobWorker{jobBook: book}, &jobWorker{jobBook: book}}}
	l.during(func() {})

	// These jobs block their partitions: half with a lease, and half with a retry delay.
	slow, err := book.pop(10)
	assert.NilError(t, err)
	assert.Equal(t, len(slow), 10)
	running, delayed := slow[:5], slow[5:]
	for _, h := range delayed {
		body := h.ack("failed")
		body["delayMs"] = 3600_000
		h.isDone = book.c.ack(body)
	}
	delayed = slices.DeleteFunc(delayed, func(h heldJob) bool { return h.isDone })
	assert.Assert(t, len(delayed) > 0)

	n.switchTo(current)
	l.during(func() { configure("delivery=parallel") })
	n.switchTo(current)
	l.check()
	assert.Equal(t, book.drain(nil), len(running)+len(delayed), "no job may wait for another")
	assert.Equal(t, book.drain(running), len(delayed))
	for _, h := range delayed {
		h.held = false
	}
	configure("redeliveryDelayMs=0") // which ends the delays (A2)
	assert.Equal(t, book.drain(nil), 0)
	stop(t, n.Broker)
	checkRefusal(t, n.Broker, release3.program(t), "format")
}

func TestP10_ThePresetSpreadsUntilTheClusterIsUpgraded(t *testing.T) {
	t.Parallel()
	members := harness.ClusterOfProgram(t, release3.program(t), settings...)
	assert.NilError(t, members.Start())
	restart := func(program string) {
		members.Stop()
		for _, b := range members.Members {
			b.Program = program
		}
		assert.NilError(t, members.Start())
	}
	restart(current)
	first := members.Members[0]
	c := newClient(t, first)
	usePreset := func(queue string) {
		c.must("POST /api/v1/configure", object{"queue": queue + ".http", "preset": "jobs"}, nil)
		run(t, first, 0, "", "queue", "configure", queue+".command", "-create", "-jobs")
	}
	checkDelivery := func(queue string, parallel bool) {
		for _, name := range []string{queue + ".http", queue + ".command"} {
			c.push(name, "a", "b")
			one, other := c.pop(name, "batch=1", "a")[0], c.pop(name, "batch=1", "b")[0]
			assert.Equal(t, one.Partition == other.Partition, parallel, name)
		}
	}

	err := c.try("POST /api/v1/configure", object{"queue": "refused", "options": object{"delivery": "parallel"}}, nil)
	assert.ErrorContains(t, err, `"cluster_version"`)
	usePreset("before")
	restart(release3.program(t))
	checkDelivery("before", false)

	restart(current)
	await(t, "the cluster is upgraded", func() bool { // it is refused until the leader has heard from all
		code, _, err := first.Command("cluster", "upgrade")
		return code == 0 && err == nil
	})
	usePreset("after")
	checkDelivery("after", true)
}
